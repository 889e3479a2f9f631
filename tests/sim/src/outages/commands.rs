//! Runs the commands of an operator during outages.

use crate::cluster::Cluster;
use crate::manager::{RunningManager, node_id};
use crate::operator::as_root;
use crate::rng::SimRng;
use crate::worker::hostname;
use std::sync::atomic::{AtomicU64, Ordering};
use tonic::Status;
use weft_proto::wire;
use weft_proto::wire::control_server::Control;
use weft_proto::wire::membership_client::MembershipClient;

/// The service with data, which runs on the first worker.
const DATABASE: &str = "db";

/// A service that shares its network, and the one that runs in it.
pub(super) const OWNER: &str = "vpn";
pub(super) const JOINER: &str = "app";

#[derive(Debug)]
pub(super) struct Commands<'a> {
    cluster: &'a Cluster,
    /// The newest version of the database that was submitted.
    version: AtomicU64,
    rng: SimRng,
}

impl<'a> Commands<'a> {
    pub(super) fn new(cluster: &'a Cluster, rng: SimRng) -> Self {
        Commands { cluster, version: AtomicU64::new(1), rng }
    }

    /// Creates a database, a service without data that has a replica for each worker, and two that
    /// share a network.
    pub(super) async fn create_services(&self) -> Result<(), String> {
        let manager = self.leader()?;
        let [owner, joiner] = sharing_a_network();
        for spec in [service("web", 3, task(0)), self.database(1), owner, joiner] {
            let request = wire::CreateServiceRequest { spec: Some(spec), ..Default::default() };
            manager.control.create_service(as_root(request)).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Submits the next version of the database to some manager, which may fail.
    pub(super) async fn release(&self) {
        if let Some(manager) = self.rng.pick(&self.cluster.all_running()) {
            drop(self.release_at(manager).await);
        }
    }

    async fn release_at(&self, manager: &RunningManager) -> Result<(), String> {
        let request = wire::UpdateServiceRequest {
            target: DATABASE.to_owned(),
            spec: Some(self.database(self.version.fetch_add(1, Ordering::Relaxed) + 1)),
            ..Default::default()
        };
        manager.control.update_service(as_root(request)).await.map(drop).map_err(failed)
    }

    /// Asks some manager to demote this one. Returns whether that was accepted.
    pub(super) async fn demote(&self, number: usize) -> bool {
        let all = self.cluster.all_running();
        let Some(manager) = self.rng.pick(&all) else { return false };
        let request = wire::UpdateNodeRequest {
            target: node_id(self.cluster.places()[number]).to_string(),
            role: Some(wire::NodeRole::Worker.into()),
            ..Default::default()
        };
        manager.control.update_node(as_root(request)).await.is_ok()
    }

    /// Lets a manager leave. Returns whether the cluster has removed its node.
    pub(super) async fn leave(&self, number: usize) -> bool {
        let Some(manager) = self.cluster.running(number) else { return false };
        let place = manager.life.place;
        let mut client = MembershipClient::new(manager.life.channel(place));
        if client.depart(wire::DepartRequest::default()).await.is_ok() {
            self.cluster.retire(number).await;
            return true;
        }
        manager.store.view().node(node_id(place)).is_none()
    }

    /// Does what the problem of a node that is ahead of the state recommends.
    pub(super) async fn follow_advice(&self) -> Result<(), String> {
        let manager = self.leader()?;
        if !manager.store.view().nodes().any(|node| node.is_ahead()) {
            return Ok(());
        }
        let resume = wire::UpdateClusterRequest { resume: true, ..Default::default() };
        manager.control.update_cluster(as_root(resume)).await.map_err(failed)?;
        tokio::time::sleep(self.rng.millis(0, 10_000)).await;
        self.release_at(&manager).await?;
        for service in manager.store.view().services().filter(|service| service.stopped) {
            let target = service.id.to_string();
            let start = wire::StartServiceRequest { target, ..Default::default() };
            manager.control.start_service(as_root(start)).await.map_err(failed)?;
        }
        Ok(())
    }

    fn leader(&self) -> Result<RunningManager, String> {
        let leader = self.cluster.leader().and_then(|number| self.cluster.running(number));
        leader.ok_or_else(|| "there is no leader".to_owned())
    }

    fn database(&self, version: u64) -> wire::ServiceSpec {
        let host = self.cluster.workers().first().map(|worker| hostname(worker.lock().place));
        let data = wire::Mount {
            kind: wire::mount::Kind::Bind.into(),
            source: "/srv/db".to_owned(),
            target: "/data".to_owned(),
            ..Default::default()
        };
        let task = wire::TaskSpec {
            constraints: host.iter().map(|host| format!("node.hostname=={host}")).collect(),
            mounts: vec![data],
            ..task(version)
        };
        // Without rollbacks, nothing asks for an older version.
        let update = wire::UpdateConfig {
            parallelism: 1,
            order: wire::UpdateOrder::StopFirst.into(),
            failure_action: wire::FailureAction::Continue.into(),
            ..Default::default()
        };
        wire::ServiceSpec { update: Some(update), ..service(DATABASE, 1, task) }
    }
}

fn sharing_a_network() -> [wire::ServiceSpec; 2] {
    let with =
        |name, options| service(name, 1, wire::TaskSpec { options: Some(options), ..task(0) });
    let network_owner = Some(wire::NetworkOwner { service: OWNER.to_owned(), healthy: true });
    [
        with(OWNER, wire::ContainerOptions { shares_network: true, ..Default::default() }),
        with(JOINER, wire::ContainerOptions { network_owner, ..Default::default() }),
    ]
}

fn task(version: u64) -> wire::TaskSpec {
    wire::TaskSpec {
        runtime: wire::Runtime::Process.into(),
        command: vec!["serve".to_owned(), version.to_string()],
        ..Default::default()
    }
}

fn service(name: &str, replicas: u32, task: wire::TaskSpec) -> wire::ServiceSpec {
    wire::ServiceSpec {
        name: name.to_owned(),
        task: Some(task),
        replicated: Some(wire::ReplicatedMode { replicas }),
        ..Default::default()
    }
}

#[expect(clippy::needless_pass_by_value, reason = "for `map_err`")]
fn failed(status: Status) -> String {
    format!("a command has failed: {}", status.message())
}
