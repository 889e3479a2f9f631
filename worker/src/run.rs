//! Composes the worker: builds its components, connects them with channels, and shuts them down.

use crate::agent::{
    Agent, CertificateValidity, CompletedTasks, Conditions, Dial, DiskReport, Hello, Managers,
    Membership, Outbox, Renewal, keep_outbox, persist_assignments, watch_disk,
};
use crate::attachments::{Attachments, ManagerAccess, WithContainers};
use crate::cluster_images::ManagerImages;
use crate::db::Db;
use crate::health::{Health, MetricsPage};
use crate::metrics::{AgentMetrics, TaskMetrics, TrafficMetrics};
use crate::reconciler::{
    DRAIN_TIMEOUT, LISTEN_TIMEOUT, MachineStop, NETWORK_TIMEOUT, Reconciler, ReconcilerConfig,
    RoundCounts,
};
use crate::stats::{Sampler, SamplerConfig};
use crate::task::NodeFacts;
use crate::trace::KernelTracer;
use crate::volume_jobs::{JobRunner, JobSetting, ManagerCalls, MemoryDirs};
use crate::volumes::{NodeData, NodeDataConfig, VolumeLink};
use crate::{health, http_router, log_owners, reconciler};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::{JoinError, JoinSet};
use tokio_util::sync::CancellationToken;
use tracing::{error, info};
use weft_desired::{Desired, DesiredView, KeyTable};
use weft_pki::tunnel::TunnelSecret;
use weft_pki::{Expect, Keystore, LiveCredentials, LocalKey};
use weft_proto::NodeId;
use weft_proto::metrics::{OpenCount, Registration, Registry};
use weft_proto::object::{NodeCondition, NodeDescription, PeerPaths, VipBackend};
use weft_proto::time::Clock;
use weft_proto::wire::RouterReport;
use weft_runtime::Runtime;
use weft_runtime::companion::CompanionConfig;
use weft_runtime::engine::{ClusterImages, ImageLink, ImageSupport};
use weft_runtime::log::store::{LogStore, RecordKey};
use weft_worker_network::NetnsPaths;
use weft_worker_network::dataplane::Network;
use weft_worker_network::dns::NodeResolvers;
use weft_worker_network::peers::PeerHealth;

/// Capacity of the channel for status reports from the reconciler.
const REPORTS: usize = 256;

/// Directory of the node's volumes, below the state directory.
const VOLUMES_DIR: &str = "volumes";
/// Directory of the output of tasks, below the state directory.
const LOGS_DIR: &str = "logs";
/// File below the state directory that records which data the node has.
const DATA_LEDGER: &str = "data.json";
/// File below the state directory with the tasks that have completed.
const COMPLETED_TASKS: &str = "completed.json";
/// Directory with the history of resource usage, below the state directory.
const STATS_DIR: &str = "stats";

/// The configuration of a worker.
#[derive(Clone, Debug)]
pub struct WorkerConfig {
    /// The daemon's state directory; hidden from tasks.
    pub state_dir: PathBuf,
    /// The daemon's runtime directory, for sockets and namespaces; hidden from tasks.
    pub run_dir: PathBuf,
    /// The ID of this node.
    pub me: NodeId,
    /// Resources, platform and addresses of the node.
    pub description: NodeDescription,
    /// Address for VXLAN packets from other nodes.
    pub data_addr: IpAddr,
    /// The node's WireGuard key pair.
    pub tunnel_key: TunnelSecret,
    /// Receives the keys shared with other nodes, for the data plane.
    pub keys: watch::Sender<Arc<KeyTable>>,
    /// Addresses of managers to connect to first; others are learned from them.
    pub managers: Vec<SocketAddr>,
    /// On a manager: its own advertised address, which the agent prefers.
    pub own_manager: Option<SocketAddr>,
    /// The node's credentials. `None` on a locked manager: the worker then keeps its last
    /// assignments and connects to no manager.
    pub credentials: Option<Arc<LiveCredentials>>,
    /// Stores renewed credentials.
    pub keystore: Keystore,
    /// Encrypts the saved assignments.
    pub local_key: Option<LocalKey>,
    /// Number of repairs of network configuration that other programs deleted.
    pub repairs: watch::Receiver<u64>,
    /// Receives whether firewall rules that published ports need are missing.
    pub rules_missing: watch::Sender<bool>,
    /// Receives whether the kernel refuses to forward packets.
    pub forwarding_off: watch::Sender<bool>,
    /// True when the MTU between nodes is too small for IPv6 on overlay networks.
    pub ipv4_only: watch::Receiver<bool>,
    /// Whether this node runs container images.
    pub containers: watch::Receiver<ImageSupport>,
    /// Gives the runtime the managers' images, and their word on which ones may be removed.
    pub images: ImageLink,
    /// Follows the node's DNS resolvers.
    pub resolvers: NodeResolvers,
    /// Path of this binary; tasks see it as `weft`.
    pub program: Option<PathBuf>,
    /// Address of the health server; `None` disables it.
    pub health_addr: Option<SocketAddr>,
    /// Address of the metrics, which may be the same; `None` disables them.
    pub metrics_addr: Option<SocketAddr>,
    /// Registry of the daemon's metrics collectors.
    pub metrics: Registry,
    /// Shows the node's assignments to the daemon.
    pub assignments: DesiredView,
    /// Reachability of other nodes.
    pub peers: watch::Receiver<PeerHealth>,
    /// The paths to other nodes.
    pub paths: watch::Receiver<PeerPaths>,
    /// Receives the node's membership, as managers report it.
    pub membership: watch::Sender<Membership>,
    /// Requests a new certificate now: the node's role has changed.
    pub renew: Arc<Notify>,
    /// Stops all tasks before the machine shuts down.
    pub machine_stop: MachineStop,
    /// Receives the requests of standalone containers.
    pub attachments: Attachments,
    /// Provides the time.
    pub clock: Arc<dyn Clock>,
    /// Seed for random orders and jitter; different on every node and at every start.
    pub seed: u64,
}

/// Reasons why a worker exits unexpectedly.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// A component exited.
    #[error("the worker's {0} exited unexpectedly")]
    Ended(&'static str),
    /// A component panicked.
    #[error("a component of the worker panicked")]
    Panicked(#[source] JoinError),
}

fn node_facts(config: &WorkerConfig) -> NodeFacts {
    NodeFacts {
        id: config.me,
        hostname: config.description.hostname.clone(),
        volumes_dir: config.state_dir.join(VOLUMES_DIR),
        console_dir: config.run_dir.join(weft_proto::defaults::CONSOLE_DIR),
        hidden_dirs: vec![config.state_dir.clone(), config.run_dir.clone()],
        program: config.program.clone(),
    }
}

/// Runs the worker until `shutdown`. Tasks and networks outlive it: the next start adopts them. Without
/// an `http_router` no HTTP requests are routed.
pub async fn run(
    config: WorkerConfig,
    runtime: Arc<dyn Runtime>,
    network: impl Network,
    http_router: Option<CompanionConfig>,
    shutdown: CancellationToken,
) -> Result<(), RunError> {
    // Stops all components when this function returns, for whatever reason.
    let end = shutdown.child_token();
    let _guard = end.clone().drop_guard();

    let db = Db::new(&config.state_dir).sealed_with(config.local_key.clone());
    let mut known = load(&db);
    info!(
        node = %config.me, revision = known.revision, tasks = known.tasks.len(),
        "worker starts with its last assignments"
    );
    let saved = Arc::new(known.clone());
    let completed = CompletedTasks(config.state_dir.join(COMPLETED_TASKS));
    let unreported = completed.restore(&mut known);
    let (desired, desired_rx) = watch::channel(Arc::new(known));
    config.assignments.show(Some(desired_rx.clone()));
    let (reports, reports_rx) = mpsc::channel(REPORTS);
    let (outbox, outbox_rx) = watch::channel(unreported);
    let (applied, applied_rx) = watch::channel(0);

    let mut components = JoinSet::new();
    spawn(&mut components, "completed task writer", completed.follow(outbox_rx.clone()));
    let router_dir = http_router.as_ref().map(|router| router.dir.clone());
    let (by_kernel, router) = route_http(
        &mut components,
        http_router,
        (config.me, config.state_dir.as_path()),
        desired_rx.clone(),
        config.peers.clone(),
        applied,
        &end,
    );
    let (counts, sessions) = (RoundCounts::default(), OpenCount::default());
    let _metrics = register_metrics(
        &config,
        &runtime,
        desired_rx.clone(),
        applied_rx.clone(),
        &counts,
        &sessions,
    );
    let synced_sessions = OpenCount::default();
    serve_health(&mut components, &config, &applied_rx, &desired_rx, &synced_sessions, &end);
    let volumes = VolumeLink::default();
    let logs = keep_logs(&mut components, &config, &runtime, desired_rx.clone(), &end);
    let data = open_data(&config, &runtime, desired_rx.clone(), &volumes, &logs);
    spawn(&mut components, "volume sync", Arc::clone(&data).run(end.clone()));
    let disk = start_disk_watcher(&mut components, &config, &end);
    let channels =
        AgentChannels { desired, outbox: outbox_rx, applied: applied_rx, disk, router, router_dir };
    // Without an agent the desired state never changes; its channels must stay open.
    let idle_channels = match &config.credentials {
        None => Some(channels),
        Some(live) => {
            let (mut agent, renewal) =
                build_agent(&config, live, channels, desired_rx.clone(), &runtime, &volumes, &logs);
            (agent.sessions, agent.synced_sessions) = (sessions, synced_sessions.clone());
            let sampler = Arc::clone(&agent.sampler).run(desired_rx.clone(), end.clone());
            spawn(&mut components, "sampler", sampler);
            spawn(&mut components, "agent", agent.run(end.clone()));
            spawn(&mut components, "certificate renewal", renewal.run(end.clone()));
            let jobs = volume_jobs(&config, live, &data, &runtime, desired_rx.clone());
            let jobs = jobs.run(volumes.requests.subscribe(), end.clone());
            spawn(&mut components, "volume jobs", jobs);
            None
        }
    };
    let machine_stop = config.machine_stop.clone();
    let ended = machine_stop.watch(Arc::clone(&runtime), desired_rx.clone(), end.clone());
    spawn(&mut components, "machine shutdown watcher", ended);
    let network = with_containers(&config, network, desired_rx.clone());
    let reconciler = Reconciler::new(ReconcilerConfig {
        desired: desired_rx.clone(),
        node: node_facts(&config),
        resolv_conf: config.resolvers.subscribe(),
        runtime,
        data_guard: Some(data),
        logs: Some(logs),
        network,
        reports,
        applied: by_kernel,
        machine_stop: config.machine_stop,
        sessions: synced_sessions,
        counts,
        clock: config.clock,
        network_timeout: NETWORK_TIMEOUT,
        drain_timeout: DRAIN_TIMEOUT,
        listen_timeout: LISTEN_TIMEOUT,
    });

    let saver = persist_assignments(db, desired_rx.clone(), saved, end.clone());
    spawn(&mut components, "resolv.conf watcher", config.resolvers.follow(end.clone()));
    spawn(&mut components, "assignment writer", saver);
    spawn(&mut components, "outbox", keep_outbox(reports_rx, desired_rx, outbox));

    let outcome = tokio::select! {
        _ = reconciler.run(end.clone()) => Err(RunError::Ended("reconciler")),
        ended = components.join_next() => Err(early_exit(ended)),
    };
    // After a shutdown request, the components exit in any order.
    let requested = shutdown.is_cancelled();
    end.cancel();
    while components.join_next().await.is_some() {}
    drop(idle_channels);
    config.assignments.show(None);
    if requested { Ok(()) } else { outcome }
}

fn early_exit(component: Option<Result<&'static str, JoinError>>) -> RunError {
    match component {
        Some(Ok(name)) => RunError::Ended(name),
        Some(Err(error)) => RunError::Panicked(error),
        None => RunError::Ended("last component"),
    }
}

/// Lets standalone containers use the data plane too.
fn with_containers<N: Network>(
    config: &WorkerConfig,
    network: N,
    desired: watch::Receiver<Arc<Desired>>,
) -> WithContainers<N> {
    let dial = config.credentials.as_ref().map(dialer);
    let access = ManagerAccess { dial, own: config.own_manager };
    config.attachments.serve(network, NetnsPaths::below(&config.run_dir), desired, access)
}

fn dialer(live: &Arc<LiveCredentials>) -> Dial {
    let credentials = Arc::clone(live);
    Arc::new(move |addr| weft_pki::channel(addr, Arc::clone(&credentials), Expect::any_manager()))
}

fn open_data(
    config: &WorkerConfig,
    runtime: &Arc<dyn Runtime>,
    desired: watch::Receiver<Arc<Desired>>,
    link: &VolumeLink,
    logs: &Arc<LogStore>,
) -> Arc<NodeData> {
    Arc::new(NodeData::open(NodeDataConfig {
        node: config.me,
        hostname: config.description.hostname.clone(),
        dir: config.state_dir.join(VOLUMES_DIR),
        ledger: config.state_dir.join(DATA_LEDGER),
        runtime: Arc::clone(runtime),
        desired,
        link: link.clone(),
        logs: Some(Arc::clone(logs)),
        new_id: rand::random,
    }))
}

fn volume_jobs(
    config: &WorkerConfig,
    live: &Arc<LiveCredentials>,
    data: &Arc<NodeData>,
    runtime: &Arc<dyn Runtime>,
    desired: watch::Receiver<Arc<Desired>>,
) -> JobRunner {
    JobRunner::new(JobSetting {
        me: config.me,
        state_dir: config.state_dir.clone(),
        run_dir: config.run_dir.clone(),
        data: Arc::clone(data),
        runtime: Arc::clone(runtime),
        managers: ManagerCalls::new(dialer(live), desired, config.own_manager),
        clock: Arc::clone(&config.clock),
        memory: MemoryDirs::below(&config.run_dir),
        pausing: parking_lot::Mutex::default(),
    })
}

fn keep_logs(
    components: &mut JoinSet<&'static str>,
    config: &WorkerConfig,
    runtime: &Arc<dyn Runtime>,
    desired: watch::Receiver<Arc<Desired>>,
    end: &CancellationToken,
) -> Arc<LogStore> {
    let store = LogStore::open(
        config.state_dir.join(LOGS_DIR),
        Arc::clone(runtime),
        Arc::clone(&config.clock),
        config.local_key.clone().map(|key| Arc::new(LogKey(key)) as _),
    );
    let owners = log_owners::follow(Arc::clone(&store), desired);
    let (both, end) = (futures::future::join(owners, Arc::clone(&store).run()), end.clone());
    spawn(components, "log store", async move { _ = end.run_until_cancelled(both).await });
    store
}

#[derive(Debug)]
struct LogKey(LocalKey);

impl RecordKey for LogKey {
    fn seal(&self, plain: &[u8]) -> std::io::Result<Vec<u8>> {
        self.0.seal(LOGS_DIR.as_bytes(), plain).map_err(std::io::Error::other)
    }

    fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        self.0.open(LOGS_DIR.as_bytes(), sealed)
    }
}

/// Returns whether the disk of the state directory is nearly full.
fn start_disk_watcher(
    components: &mut JoinSet<&'static str>,
    config: &WorkerConfig,
    end: &CancellationToken,
) -> DiskReport {
    let (report, watcher) = watch_disk(config.state_dir.clone(), end.clone());
    spawn(components, "disk watcher", watcher);
    report
}

/// Gathers the conditions that the disk, the container engine and the kernel report.
fn conditions(config: &WorkerConfig, disk: &DiskReport) -> Conditions {
    let (disk, engine) = (disk.condition.clone(), config.containers.clone());
    let forwarding_off = config.forwarding_off.subscribe();
    Arc::new(move || {
        let mut all = engine.borrow().conditions.clone();
        all.extend(*disk.borrow());
        all.extend(forwarding_off.borrow().then_some(NodeCondition::ForwardingOff));
        all
    })
}

/// Starts a server for health checks and metrics on each configured address.
fn serve_health(
    components: &mut JoinSet<&'static str>,
    config: &WorkerConfig,
    applied: &watch::Receiver<u64>,
    desired: &watch::Receiver<Arc<Desired>>,
    sessions: &OpenCount,
    end: &CancellationToken,
) {
    let page = MetricsPage::new(config.metrics.clone());
    let page = health::Metrics { page, desired: desired.clone() };
    for (addr, metrics) in health::listeners(config.health_addr, config.metrics_addr) {
        let health = Health {
            me: config.me,
            desired: desired.clone(),
            peers: config.peers.clone(),
            sessions: sessions.clone(),
            applied: applied.clone(),
            membership: config.membership.subscribe(),
            rules_missing: config.rules_missing.subscribe(),
            forwarding_off: config.forwarding_off.subscribe(),
        };
        let page = metrics.then(|| page.clone());
        let served = health::serve(addr, health, page, end.clone());
        spawn(components, "health server", served);
    }
}

/// Registers the node's metrics until the result is dropped.
fn register_metrics(
    config: &WorkerConfig,
    runtime: &Arc<dyn Runtime>,
    desired: watch::Receiver<Arc<Desired>>,
    applied: watch::Receiver<u64>,
    counts: &RoundCounts,
    sessions: &OpenCount,
) -> [Registration; 3] {
    let agent = AgentMetrics {
        node: config.me,
        description: config.description.clone(),
        sessions: sessions.clone(),
        desired: desired.clone(),
        applied,
        counts: counts.clone(),
        repairs: config.repairs.clone(),
        peers: config.peers.clone(),
        paths: config.paths.clone(),
        certificate: config.credentials.as_ref().map(|live| live.summaries()),
    };
    let tasks = TaskMetrics {
        runtime: Arc::clone(runtime),
        desired: desired.clone(),
        counts: counts.clone(),
    };
    let traffic = TrafficMetrics {
        run_dir: config.run_dir.clone(),
        desired,
        clock: Arc::clone(&config.clock),
    };
    let registry = &config.metrics;
    [
        registry.add("agent", Arc::new(agent)),
        registry.add("tasks", Arc::new(tasks)),
        registry.add("networks", Arc::new(traffic)),
    ]
}

/// Starts the HTTP router, if one is configured. It publishes in `applied` the revision that both
/// it and the kernel have applied. Returns the sender for the kernel's revision, and the router's
/// reports.
fn route_http(
    components: &mut JoinSet<&'static str>,
    router: Option<CompanionConfig>,
    node: (NodeId, &Path),
    desired: watch::Receiver<Arc<Desired>>,
    peers: watch::Receiver<PeerHealth>,
    applied: watch::Sender<u64>,
    end: &CancellationToken,
) -> (watch::Sender<u64>, watch::Receiver<RouterReport>) {
    let (report, reports) = watch::channel(RouterReport::default());
    let Some(router) = router else {
        return (applied, reports);
    };
    let (by_kernel, kernel) = watch::channel(0);
    let routed =
        http_router::run(router, node, desired, peers, kernel, (applied, report), end.clone());
    spawn(components, "HTTP router", routed);
    (by_kernel, reports)
}

/// The agent's ends of the channels that connect it to the rest of the worker.
struct AgentChannels {
    router_dir: Option<PathBuf>,
    router: watch::Receiver<RouterReport>,
    desired: watch::Sender<Arc<Desired>>,
    outbox: watch::Receiver<Outbox>,
    applied: watch::Receiver<u64>,
    disk: DiskReport,
}

/// Builds the agent and the certificate renewal.
fn build_agent(
    config: &WorkerConfig,
    live: &Arc<LiveCredentials>,
    channels: AgentChannels,
    desired_rx: watch::Receiver<Arc<Desired>>,
    runtime: &Arc<dyn Runtime>,
    volumes: &VolumeLink,
    logs: &Arc<LogStore>,
) -> (Agent, Renewal) {
    let AgentChannels { desired, outbox, applied, disk, router, router_dir } = channels;
    let dial = dialer(live);
    let images = ManagerImages {
        dial: Arc::clone(&dial),
        desired: desired_rx.clone(),
        own: config.own_manager,
    };
    config.images.cluster.send_replace(Some(Arc::new(images) as Arc<dyn ClusterImages>));
    let policy = watch::Sender::new(None);
    let (credentials, clock) = (Arc::clone(live), Arc::clone(&config.clock));
    let certificate_validity: CertificateValidity = Arc::new(move || {
        let ends = credentials.current().not_after();
        ends.duration_since(clock.now()).unwrap_or_default()
    });
    let agent = Agent {
        hello: Hello {
            node: config.me,
            description: config.description.clone(),
            data_addr: config.data_addr,
            tunnel_key: config.tunnel_key.public(),
            // Random, and different at every start.
            instance: config.seed.max(1),
        },
        managers: Managers::new(config.managers.clone(), config.own_manager),
        dial: Arc::clone(&dial),
        desired,
        keys: config.keys.clone(),
        outbox,
        applied,
        repairs: config.repairs.clone(),
        ipv4_only: config.ipv4_only.clone(),
        conditions: conditions(config, &disk),
        disk_nearly_full: disk.nearly_full,
        paths: config.paths.clone(),
        containers: config.containers.clone(),
        images: config.images.clone(),
        volumes: volumes.clone(),
        membership: config.membership.clone(),
        certificate: live.summaries(),
        certificate_validity,
        policy: policy.clone(),
        logs: Arc::clone(logs),
        sessions: OpenCount::default(),
        synced_sessions: OpenCount::default(),
        runtime: Arc::clone(runtime),
        tracer: Arc::new(KernelTracer {
            run_dir: config.run_dir.clone(),
            me: config.me,
            vip_backend: config.description.vip_backend.unwrap_or(VipBackend::Nftables),
            runtime: Arc::clone(runtime),
        }),
        sampler: Arc::new(Sampler::new(SamplerConfig {
            router,
            router_dir,
            runtime: Arc::clone(runtime),
            metrics: config.metrics.clone(),
            nano_cpus: config.description.resources.nano_cpus,
            data_dirs: vec![config.state_dir.clone(), config.state_dir.join(VOLUMES_DIR)],
            dir: config.state_dir.join(STATS_DIR),
            clock: Arc::clone(&config.clock),
        })),
        clock: Arc::clone(&config.clock),
        seed: config.seed,
    };
    let credentials = Arc::clone(live);
    let renewal = Renewal {
        live: Arc::clone(live),
        keystore: config.keystore.clone(),
        clock: Arc::clone(&config.clock),
        desired: desired_rx,
        configured: config.managers.clone(),
        dial,
        dial_without_certificate: Arc::new(move |addr| {
            weft_pki::enrol_channel(addr, credentials.current().root().digest())
        }),
        requested: Arc::clone(&config.renew),
        policy,
        seed: config.seed.wrapping_add(1),
    };
    (agent, renewal)
}

/// Stops and removes all tasks, networks and saved assignments, for a node that leaves its cluster.
/// Call it when [`run`] has ended. Continues after errors, and returns them for the user.
pub async fn clear(
    state_dir: &Path,
    runtime: Arc<dyn Runtime>,
    network: &mut impl Network,
) -> Vec<String> {
    // Samples that stay do no harm: another cluster has other service IDs.
    let _ = std::fs::remove_dir_all(state_dir.join(STATS_DIR));
    let mut problems = reconciler::clear(runtime, network).await;
    problems.extend(Db::new(state_dir).remove().err().map(|error| error.to_string()));
    let logs = state_dir.join(LOGS_DIR);
    if logs.exists()
        && let Err(error) = std::fs::remove_dir_all(&logs)
    {
        problems.push(format!("cannot delete {}: {error}", logs.display()));
    }
    problems
}

/// Loads the saved assignments. Damaged ones count as none: the node then changes nothing until a
/// manager sends new ones.
fn load(db: &Db) -> Desired {
    match db.load() {
        Ok(known) => known.unwrap_or_default(),
        Err(error) => {
            error!(%error, "this node is waiting for a manager before it touches any task");
            Desired::default()
        }
    }
}

fn spawn(
    components: &mut JoinSet<&'static str>,
    name: &'static str,
    component: impl Future<Output = ()> + Send + 'static,
) {
    components.spawn(async move {
        component.await;
        name
    });
}

#[cfg(test)]
#[path = "run_tests.rs"]
mod tests;
