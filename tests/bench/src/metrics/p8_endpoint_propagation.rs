//! P8: measures how long an endpoint change takes to reach the kernel of the last node.
//!
//! The nodes are real daemons in namespaces. A port of a service is published, which changes how
//! every node handles connections, and starts no task. Time runs from the API response, when the
//! change is committed, until a manager knows that no node is behind. So it includes the nodes'
//! reports.

use crate::data_plane::TestCluster;
use crate::options::Options;
use crate::peers::connect;
use crate::report::{Better, Measurement, Report};
use crate::stats::quantile_of;
use anyhow::Context;
use std::time::Duration;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};
use tonic::transport::Channel;
use weft_proto::wire;
use weft_proto::wire::control_client::ControlClient;

const SERVICE: &str = "changed";
const MANAGERS: usize = 3;
/// Changes per round, since they are short.
const CHANGES: usize = 10;
/// Polling interval.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
const PORT: wire::Port = wire::Port {
    protocol: wire::Protocol::Tcp as i32,
    target: 8000,
    published: 8000,
    address: String::new(),
};

/// Measures on a dedicated cluster.
pub(crate) async fn run(options: &Options, report: &mut Report) -> anyhow::Result<()> {
    let workers = options.agents.saturating_sub(MANAGERS);
    let cluster = TestCluster::start(options, MANAGERS, workers)?;
    let create = ["service", "create", "--name", SERVICE, "--replicas", "2"];
    let args = [&create[..], &["--", "weft", "whoami"]].concat();
    block_in_place(|| cluster.first_manager().weft_ok(&args))?;
    let mut control = ControlClient::new(connect(&cluster.first_manager().socket()).await?);
    let mut latencies = Vec::new();
    for _ in 0..options.rounds * CHANGES {
        publish(&mut control, vec![PORT]).await?;
        let committed = Instant::now();
        while !is_everywhere(&mut control).await? {
            sleep(POLL_INTERVAL).await;
        }
        latencies.push(committed.elapsed().as_secs_f64() * 1e3);
        publish(&mut control, Vec::new()).await?;
    }
    let nodes = MANAGERS + workers;
    let p99 = vec![quantile_of(&latencies, 0.99)];
    let what = format!("endpoint change, until the last of {nodes} nodes has applied it");
    report.add(Measurement::new("P8", what, "ms", Better::Less, latencies));
    let measurement = Measurement::new("P8", "endpoint change, p99", "ms", Better::Less, p99);
    report.add(measurement.goal(200.0, 50.0));
    Ok(())
}

async fn publish(
    control: &mut ControlClient<Channel>,
    ports: Vec<wire::Port>,
) -> anyhow::Result<()> {
    let request = wire::ListServicesRequest {
        target: SERVICE.to_owned(),
        ..wire::ListServicesRequest::default()
    };
    let service = control
        .list_services(request)
        .await?
        .into_inner()
        .services
        .into_iter()
        .next()
        .and_then(|listing| listing.service);
    let spec = service.and_then(|service| service.spec).context("the service is gone")?;
    let request = wire::UpdateServiceRequest {
        target: SERVICE.to_owned(),
        spec: Some(wire::ServiceSpec { ports, ..spec }),
        ..wire::UpdateServiceRequest::default()
    };
    control.update_service(request).await?;
    Ok(())
}

async fn is_everywhere(control: &mut ControlClient<Channel>) -> anyhow::Result<bool> {
    let request = wire::GetProgrammedRequest {
        service: SERVICE.to_owned(),
        ..wire::GetProgrammedRequest::default()
    };
    let response = control.get_programmed(request).await?.into_inner();
    Ok(response.behind_node_ids.is_empty())
}
