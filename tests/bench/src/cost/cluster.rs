//! Runs the control service, the planner, the dispatcher and some agents in one thread, one change
//! at a time.

use super::agent::Agent;
use super::replicas::Replicas;
use super::{Change as Kind, Scope};
use crate::simulated::{founding, worker};
use anyhow::{Context, ensure};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tower::Layer;
use weft_core::entropy::Entropy;
use weft_core::planner::Planner;
use weft_manager::agents::access::AccessBroker;
use weft_manager::agents::dispatcher::{Dispatcher, DispatcherConfig, SessionTimings};
use weft_manager::agents::logs::LogBroker;
use weft_manager::agents::sessions::SessionRegistry;
use weft_manager::agents::trace::TraceBroker;
use weft_manager::api::{ControlService, Replica};
use weft_manager::auth::authz::{Authorize, AuthorizeLayer};
use weft_manager::consensus::propose::Proposer;
use weft_pki::tunnel::TunnelSecret;
use weft_proto::command::Change;
use weft_proto::object::{self, IngressNodes, Node, Task};
use weft_proto::task_state::TaskState;
use weft_proto::time::{Clock, SystemClock};
use weft_proto::wire::control_client::ControlClient;
use weft_proto::wire::control_server::ControlServer;
use weft_proto::{ServiceId, TaskId, wire};

/// Enough nodes and tasks that a scan of all of them shows.
const NODES: u16 = 200;
const NODES_PER_NETWORK: u16 = 10;
/// How many nodes serve published ports, where only the managers' work counts.
const INGRESS_NODES: usize = 3;
const FIRST_PORT: u32 = 10_000;
const SERVICES_PER_NETWORK: u32 = 5;
const REPLICAS: u32 = 10;
/// Timeout for a change to reach the agents, fifty times slower under callgrind.
const TIMEOUT: Duration = Duration::from_secs(120);

/// A cluster in which one service changes. The nodes of its first tasks have agents.
pub(super) struct Cluster {
    scope: Scope,
    /// The next port to publish.
    port: u32,
    replicas: Arc<Replicas>,
    control: ControlClient<Authorize<ControlServer<ControlService>>>,
    planner: Planner,
    planned: Option<u64>,
    agents: Vec<Agent>,
    service: ServiceId,
    spec: wire::ServiceSpec,
}

impl Cluster {
    pub(super) async fn start(scope: Scope) -> anyhow::Result<Cluster> {
        let (replicas, founding) = (Arc::new(Replicas::new()), founding()?);
        replicas.propose(founding.changes).await?;
        let nodes = if let Scope::Managers { nodes } = scope { nodes } else { NODES };
        let workers = (2..=nodes).map(|number| worker(&founding.manager, number, None));
        let mut workers = workers.collect::<Result<Vec<_>, _>>()?;
        if scope != Scope::All {
            choose_ingress_nodes(&replicas, &mut workers).await?;
        }
        replicas.propose(workers.into_iter().map(Change::create).collect()).await?;
        let control = ControlService::new(
            replicas.clone(),
            replicas.clone(),
            Arc::new(SystemClock),
            replicas.clone(),
            replicas.clone(),
            Replica::new(&replicas.store, &CancellationToken::new()),
        );
        let mut cluster = Cluster {
            scope,
            port: FIRST_PORT,
            replicas,
            control: ControlClient::new(AuthorizeLayer::local().layer(ControlServer::new(control))),
            planner: Planner::default(),
            planned: None,
            agents: Vec::new(),
            service: ServiceId::FIRST,
            spec: wire::ServiceSpec::default(),
        };
        for number in 0..nodes / NODES_PER_NETWORK {
            cluster.deploy(number).await?;
        }
        cluster.plan().await?;
        let view = cluster.replicas.store.view();
        cluster.replicas.propose(view.tasks().map(|task| running(task)).collect()).await?;
        let dispatcher = dispatcher(&cluster.replicas);
        for node in view.tasks_of_service(cluster.service).filter_map(|task| view.node(task.node?))
        {
            cluster.agents.push(Agent::connect(&dispatcher, founding.cluster, node).await?);
        }
        ensure!(cluster.agents.len() == usize::try_from(REPLICAS)?, "tasks were not placed");
        if scope != Scope::All {
            let has_agent = |node: &Node| {
                view.tasks_of_service(cluster.service).any(|task| task.node == Some(node.id))
            };
            for node in view.nodes().filter(|node| !has_agent(node)) {
                let mut agent = Agent::connect(&dispatcher, founding.cluster, node).await?;
                agent.skip_to(view.revision()).await?;
                tokio::spawn(async move { agent.skip_to(u64::MAX).await });
            }
        }
        cluster.settle().await?;
        Ok(cluster)
    }

    /// Creates a network and its services. The last of them is the one that changes.
    async fn deploy(&mut self, number: u16) -> anyhow::Result<()> {
        let network = format!("app-{number}");
        let spec = Some(wire::NetworkSpec { name: network.clone(), ..Default::default() });
        let request = wire::CreateNetworkRequest { spec, ..Default::default() };
        self.control.create_network(request).await?;
        for service in 0..SERVICES_PER_NETWORK {
            let attachment =
                wire::NetworkAttachment { network_id: network.clone(), ..Default::default() };
            self.spec = wire::ServiceSpec {
                name: format!("{network}-{service}"),
                task: Some(wire::TaskSpec {
                    command: ["sleep", "infinity"].map(String::from).into(),
                    env: (0..10).map(|n| format!("SETTING_{n}=some value")).collect(),
                    networks: vec![attachment],
                    ..Default::default()
                }),
                replicated: Some(wire::ReplicatedMode { replicas: REPLICAS }),
                ..Default::default()
            };
            if self.scope != Scope::All && service + 1 == SERVICES_PER_NETWORK {
                self.publish_next_port();
            }
            let spec = Some(self.spec.clone());
            let request = wire::CreateServiceRequest { spec, ..Default::default() };
            let created = self.control.create_service(request).await?.into_inner().service;
            self.service = created.context("no service")?.id.parse()?;
        }
        Ok(())
    }

    fn publish_next_port(&mut self) {
        let protocol = wire::Protocol::Tcp.into();
        let port = wire::Port { protocol, target: 80, published: self.port, ..Default::default() };
        self.spec.ports = vec![port];
        self.port += 1;
    }

    /// Makes one change, and follows it to the agents.
    pub(super) async fn make(&mut self, change: Kind) -> anyhow::Result<()> {
        let before = self.replicas.store.view();
        match change {
            Kind::Write => {
                let value = before.revision().to_string();
                self.spec.labels = vec![wire::Label { key: "turn".to_owned(), value }];
                self.update().await
            }
            Kind::Placement => {
                self.spec.replicated.get_or_insert_default().replicas += 1;
                let placed = self.tasks_in(TaskState::Assigned);
                self.update().await?;
                ensure!(self.tasks_in(TaskState::Assigned) == placed + 1, "no task was placed");
                Ok(())
            }
            Kind::Port => {
                self.publish_next_port();
                self.update().await
            }
            Kind::Endpoint => {
                let backends = self.backends();
                let mut tasks = before.tasks_of_service(self.service);
                let placed = tasks.find(|task| task.status.state == TaskState::Assigned);
                self.replicas.propose(vec![running(placed.context("no task to start")?)]).await?;
                self.settle().await?;
                let is_served = self.scope != Scope::All || self.backends() > backends;
                ensure!(is_served, "the virtual IP has no new backend");
                Ok(())
            }
        }
    }

    fn tasks_in(&self, state: TaskState) -> usize {
        let view = self.replicas.store.view();
        view.tasks_of_service(self.service).filter(|task| task.status.state == state).count()
    }

    /// Counts the backends that the tasks of the last agent have.
    fn backends(&self) -> usize {
        let tasks = self.agents.last().into_iter().flat_map(|last| last.networks.tasks.values());
        let vips = tasks.flatten().flat_map(|task| task.services.vips.shared.values());
        vips.map(|vip| vip.backends.len()).sum()
    }

    async fn update(&mut self) -> anyhow::Result<()> {
        let request = wire::UpdateServiceRequest {
            target: self.spec.name.clone(),
            spec: Some(self.spec.clone()),
            request_id: weft_proto::CommandId::from_entropy(self.replicas.bits()).into(),
            ..Default::default()
        };
        self.control.update_service(request).await?;
        self.settle().await
    }

    /// Plans until nothing changes, and waits until all agents have the result.
    async fn settle(&mut self) -> anyhow::Result<()> {
        self.plan().await?;
        let revision = self.replicas.store.view().revision();
        for agent in &mut self.agents {
            match self.scope {
                Scope::All => timeout(TIMEOUT, agent.reach(revision)).await??,
                Scope::Managers { .. } => timeout(TIMEOUT, agent.skip_to(revision)).await??,
            }
        }
        Ok(())
    }

    async fn plan(&mut self) -> anyhow::Result<()> {
        loop {
            let (store, now) = (&self.replicas.store, SystemClock.timestamp());
            let view = store.view();
            let since = self.planned.replace(view.revision());
            let changed = since.map(|since| store.changes_since(since)).transpose()?;
            let mut new_id = || TaskId::from_entropy(self.replicas.bits());
            let round = self.planner.round(&view, changed.as_deref(), now, &mut new_id);
            if round.changes.is_empty() {
                return Ok(());
            }
            self.replicas.propose(round.changes).await?;
        }
    }
}

/// Limits published ports to a few of the workers, as a large cluster does.
async fn choose_ingress_nodes(replicas: &Replicas, workers: &mut [Node]) -> anyhow::Result<()> {
    for node in &mut *workers {
        // Without one, a node counts as still joining.
        node.tunnel_key = Some(TunnelSecret::generate()?.public());
    }
    for node in workers.iter_mut().take(INGRESS_NODES) {
        node.spec.labels.insert("weft.ingress".to_owned(), "true".to_owned());
    }
    let view = replicas.store.view();
    let mut cluster = object::Cluster::clone(view.cluster().context("no cluster")?);
    cluster.settings.ingress_nodes = IngressNodes::Labeled;
    replicas.propose(vec![Change::update(cluster)]).await?;
    Ok(())
}

fn running(task: &Task) -> Change {
    let mut task = task.clone();
    task.status.state = TaskState::Running;
    Change::update(task)
}

/// Starts a dispatcher that sends every revision at once, and has no periodic work.
fn dispatcher(replicas: &Arc<Replicas>) -> Dispatcher {
    let (store, sessions) = (&replicas.store, Arc::<SessionRegistry>::default());
    let dispatcher = Dispatcher::new(DispatcherConfig {
        store: Arc::clone(store),
        proposer: replicas.clone(),
        clock: Arc::new(SystemClock),
        entropy: Arc::new(|| 1),
        logs: Arc::new(LogBroker::new(Arc::clone(store), Arc::clone(&sessions))),
        traces: TraceBroker::new(Arc::clone(&sessions)),
        access: AccessBroker::new(Arc::clone(&sessions)),
        sessions,
        shutdown: CancellationToken::new(),
        timings: SessionTimings {
            heartbeat: Duration::from_secs(3_600),
            hello: TIMEOUT,
            delta_interval: Duration::ZERO,
            progress: Duration::ZERO,
            ..SessionTimings::default()
        },
    });
    let running = dispatcher.clone();
    tokio::spawn(async move { running.run().await });
    dispatcher
}
