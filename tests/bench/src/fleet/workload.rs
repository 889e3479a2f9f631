//! Defines and deploys the services of a simulated cluster: many small applications.

use crate::fleet::retry::{request_id, retried};
use anyhow::Context;
use futures::{StreamExt, TryStreamExt};
use std::fmt;
use tonic::transport::Channel;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;
use weft_rig::Host;

const REPLICAS: usize = 20;
const SERVICES_PER_NETWORK: usize = 3;
/// One in this many services publishes a port.
const PUBLISHING: usize = 30;
/// Applications that are deployed concurrently.
const AT_ONCE: usize = 8;

/// Name of the service that is changed. Agents watch for its endpoints and ports.
const PROBE: &str = "probe";
/// Lowest port that it publishes.
pub(crate) const PROBE_PORTS: u32 = 60_000;

/// Returns the slot in the name of a task of the probe service.
pub(super) fn probe_slot(name: &[u8]) -> Option<u32> {
    let slot = name.strip_prefix(PROBE.as_bytes())?.strip_prefix(b".")?;
    std::str::from_utf8(slot).ok()?.parse().ok()
}

/// The services for a number of nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Workload {
    pub(crate) nodes: usize,
    /// At least two: one is of the global service.
    pub(crate) tasks_per_node: usize,
}

impl Workload {
    /// Number of all tasks.
    pub(crate) fn tasks(self) -> usize {
        self.nodes * self.tasks_per_node
    }

    /// Replicas of each replicated service.
    fn replicas(self) -> Vec<usize> {
        let tasks = self.tasks() - self.nodes;
        (0..tasks).step_by(REPLICAS).map(|first| REPLICAS.min(tasks - first)).collect()
    }

    /// Creates all networks and services, and returns the spec of the probe service.
    pub(crate) async fn deploy(
        self,
        control: &ControlClient<Channel>,
    ) -> anyhow::Result<wire::ServiceSpec> {
        let global = wire::ServiceSpec {
            global: Some(wire::GlobalMode {}),
            ..service("monitor".to_owned(), Vec::new())
        };
        create_service(control, global).await?;
        let replicas = self.replicas();
        let applications = replicas.chunks(SERVICES_PER_NETWORK).enumerate();
        let deployed =
            applications.map(|(number, replicas)| application(control, number, replicas));
        let specs: Vec<_> = futures::stream::iter(deployed).buffered(AT_ONCE).try_collect().await?;
        specs.into_iter().flatten().next().context("no service was deployed")
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let services = self.replicas().len();
        write!(
            f,
            "{} tasks: {services} services of {REPLICAS} replicas on {} encrypted networks, {} of \
             them with a published port, and one global service without a network",
            self.tasks(),
            services.div_ceil(SERVICES_PER_NETWORK),
            (0..services).filter(|number| publishes(*number)).count(),
        )
    }
}

fn publishes(service: usize) -> bool {
    service % PUBLISHING == 1
}

/// Creates a network with its services.
async fn application(
    control: &ControlClient<Channel>,
    number: usize,
    replicas: &[usize],
) -> anyhow::Result<Vec<wire::ServiceSpec>> {
    let name = format!("app-{number}");
    let spec = wire::NetworkSpec { name, encrypted: true, ..wire::NetworkSpec::default() };
    let request = wire::CreateNetworkRequest { spec: Some(spec), request_id: request_id() };
    let call = async || control.clone().create_network(request.clone()).await;
    let network_id = retried(call).await?.into_inner().network.context("no network")?.id;
    let mut specs = Vec::new();
    for (number, replicas) in (number * SERVICES_PER_NETWORK..).zip(replicas) {
        let name = if number == 0 { PROBE.to_owned() } else { format!("service-{number}") };
        let network =
            wire::NetworkAttachment { network_id: network_id.clone(), ..Default::default() };
        let port = wire::Port {
            protocol: wire::Protocol::Tcp.into(),
            target: 8000,
            published: u32::try_from(10_000 + number / PUBLISHING)?,
            ..wire::Port::default()
        };
        let spec = wire::ServiceSpec {
            replicated: Some(wire::ReplicatedMode { replicas: u32::try_from(*replicas)? }),
            ports: publishes(number).then_some(port).into_iter().collect(),
            ..service(name, vec![network])
        };
        create_service(control, spec.clone()).await?;
        specs.push(spec);
    }
    Ok(specs)
}

fn service(name: String, networks: Vec<wire::NetworkAttachment>) -> wire::ServiceSpec {
    let task = wire::TaskSpec {
        runtime: wire::Runtime::Process.into(),
        command: vec!["sleep".to_owned(), "infinity".to_owned()],
        env: vec!["MODE=benchmark".to_owned()],
        networks,
        ..wire::TaskSpec::default()
    };
    wire::ServiceSpec { name, task: Some(task), ..wire::ServiceSpec::default() }
}

/// Returns a service without tasks.
pub(crate) fn idle_service(name: String) -> wire::ServiceSpec {
    let replicated = Some(wire::ReplicatedMode { replicas: 0 });
    wire::ServiceSpec { replicated, ..service(name, Vec::new()) }
}

/// Creates a service, with retries.
pub(crate) async fn create_service(
    control: &ControlClient<Channel>,
    spec: wire::ServiceSpec,
) -> anyhow::Result<()> {
    let request =
        wire::CreateServiceRequest { spec: Some(spec), request_id: request_id(), force: false };
    retried(async || control.clone().create_service(request.clone()).await).await?;
    Ok(())
}

/// Keeps tasks off real nodes. They are not drained, since agents would leave such a manager.
pub(crate) async fn pause(control: &ControlClient<Channel>, hosts: &[&Host]) -> anyhow::Result<()> {
    for host in hosts {
        let request = wire::UpdateNodeRequest {
            target: host.name().to_owned(),
            availability: Some(wire::Availability::Pause.into()),
            ..wire::UpdateNodeRequest::default()
        };
        retried(async || control.clone().update_node(request.clone()).await).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_services_have_the_requested_tasks_for_each_node() {
        for (nodes, tasks_per_node) in [(1, 2), (7, 50), (5_000, 30)] {
            let replicas = Workload { nodes, tasks_per_node }.replicas();
            assert_eq!(replicas.iter().sum::<usize>() + nodes, nodes * tasks_per_node);
        }
    }
}
