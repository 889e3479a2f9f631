//! Composes the worker of a daemon: gives the [`Assembly`] this machine's disk, volumes and credentials,
//! and runs the servers and watchers beside it.

mod config;
mod findings;
mod monitoring;

pub use crate::components::RunError;
pub use config::WorkerConfig;

use crate::agent::{Addresses, AgentConfig, Diagnostics, Dial, Findings, Hello, Managers, Renewal};
use crate::assembly::{Assembly, Parts};
use crate::attachments::{ManagerAccess, WithContainers};
use crate::cluster_images::ManagerImages;
use crate::components::Components;
use crate::db::Db;
use crate::describe::{ipv4_nets, ipv6_addrs};
use crate::storage::StateDir;
use crate::task::NodeFacts;
use crate::volume_jobs::{JobRunner, JobSetting, ManagerCalls, MemoryDirs};
use crate::volumes::{NodeData, NodeDataConfig, VolumeLink, delete_expiring};
use crate::{http_router, reconciler};
use std::path::Path;
use std::sync::Arc;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use weft_desired::Desired;
use weft_pki::{Expect, LiveCredentials};
use weft_proto::wire::RouterReport;
use weft_runtime::Runtime;
use weft_runtime::companion::CompanionConfig;
use weft_runtime::engine::ClusterImages;
use weft_runtime::log::store::LogStore;
use weft_worker_network::NetnsPaths;
use weft_worker_network::dataplane::Network;

/// Directory of the node's volumes, below the state directory.
const VOLUMES_DIR: &str = "volumes";
/// Directory of the output of tasks, below the state directory.
const LOGS_DIR: &str = "logs";
/// File below the state directory that records which data the node has.
const DATA_LEDGER: &str = "data.json";
/// Directory with the history of resource usage, below the state directory.
const STATS_DIR: &str = "stats";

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
    let mut components = Components::new(shutdown);
    let end = components.end();
    let storage = StateDir::new(&config.state_dir, config.local_key.clone());
    let assembly = Assembly::open(Arc::new(storage));
    let desired = assembly.desired();
    config.assignments.show(Some(desired.clone()));

    let (applied_by_all, applied) = watch::channel(0);
    let router_dir = http_router.as_ref().map(|router| router.dir.clone());
    let (applied_by_network, router) =
        route_http(&mut components, &config, http_router, desired.clone(), applied_by_all);
    let _metrics = monitoring::register_metrics(&config, &assembly, &runtime, applied.clone());
    monitoring::serve_health(&mut components, &config, &assembly, &applied);
    let logs = monitoring::keep_logs(&mut components, &config, &runtime, desired.clone());
    let volumes = VolumeLink::default();
    let data = open_data(&config, &runtime, desired.clone(), &volumes, &logs);
    components.spawn("volume sync", Arc::clone(&data).run(end.clone()));

    let agent = config.credentials.as_ref().map(|live| {
        let jobs = volume_jobs(&config, live, &data, &runtime, desired.clone());
        components.spawn("volume jobs", jobs.run(volumes.requests.subscribe(), end.clone()));
        let (measured, sizes) = watch::channel(Default::default());
        let meter =
            Arc::clone(&data).measure_sizes(Arc::clone(&config.clock), measured, end.clone());
        components.spawn("volume sizes", meter);
        let diagnostics =
            monitoring::diagnostics(&config, &runtime, &logs, router, router_dir, sizes);
        let sampler = Arc::clone(&diagnostics.sampler);
        components.spawn("sampler", sampler.run(desired.clone(), end.clone()));
        let findings = findings::gather(&mut components, &config, assembly.errors.subscribe());
        connect(&mut components, &config, live, &desired, volumes, diagnostics, findings)
    });
    let parts = Parts {
        node: node_facts(&config),
        agent,
        runtime,
        network: with_containers(&config, network, desired),
        data_guard: data,
        logs: Some(logs),
        resolv_conf: config.resolvers.subscribe(),
        applied_by_network,
        applied,
        machine_stop: config.machine_stop,
        clock: config.clock,
    };
    components.spawn("resolv.conf watcher", config.resolvers.follow(end));
    let outcome = assembly.run(parts, components).await;
    config.assignments.show(None);
    outcome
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

/// Starts the HTTP router, if one is configured. It publishes in `applied` the revision that both
/// it and the kernel have applied. Returns the sender for the kernel's revision, and the router's
/// reports.
fn route_http(
    components: &mut Components,
    config: &WorkerConfig,
    router: Option<CompanionConfig>,
    desired: watch::Receiver<Arc<Desired>>,
    applied: watch::Sender<u64>,
) -> (watch::Sender<u64>, watch::Receiver<RouterReport>) {
    let (report, reports) = watch::channel(RouterReport::default());
    let Some(router) = router else {
        return (applied, reports);
    };
    let (by_kernel, kernel) = watch::channel(0);
    let node = (config.me, config.state_dir.as_path());
    let peers = config.peers.clone();
    let routed =
        http_router::run(router, node, desired, peers, kernel, (applied, report), components.end());
    components.spawn("HTTP router", routed);
    (by_kernel, reports)
}

/// Starts the certificate renewal, lets the runtime pull from the managers, and configures the agent.
fn connect(
    components: &mut Components,
    config: &WorkerConfig,
    live: &Arc<LiveCredentials>,
    desired: &watch::Receiver<Arc<Desired>>,
    volumes: VolumeLink,
    diagnostics: Diagnostics,
    findings: watch::Receiver<Findings>,
) -> AgentConfig {
    let dial = dialer(live);
    let images = ManagerImages {
        dial: Arc::clone(&dial),
        desired: desired.clone(),
        own: config.own_manager,
        last_source: None,
    };
    config.images.cluster.send_replace(Some(Arc::new(images) as Arc<dyn ClusterImages>));

    let policy = watch::Sender::new(None);
    let credentials = Arc::clone(live);
    let renewal = Renewal {
        live: Arc::clone(live),
        keystore: config.keystore.clone(),
        clock: Arc::clone(&config.clock),
        desired: desired.clone(),
        configured: config.managers.clone(),
        dial: Arc::clone(&dial),
        dial_without_certificate: Arc::new(move |addr| {
            weft_pki::enrol_channel(addr, credentials.current().root().digest())
        }),
        requested: Arc::clone(&config.renew),
        policy: policy.clone(),
        seed: config.seed.wrapping_add(1),
    };
    components.spawn("certificate renewal", renewal.run(components.end()));

    let (credentials, clock) = (Arc::clone(live), Arc::clone(&config.clock));
    AgentConfig {
        hello: Hello {
            node: config.me,
            description: config.description.clone(),
            data_addr: config.data_addr,
            tunnel_key: config.tunnel_key.public(),
            // Random, and different at every start.
            instance: config.seed.max(1),
        },
        managers: Managers::new(config.managers.clone(), config.own_manager),
        dial,
        keys: config.keys.clone(),
        findings,
        addresses: Arc::new(|| Addresses { ipv4: ipv4_nets(), ipv6: ipv6_addrs() }),
        images: config.images.clone(),
        volumes,
        membership: config.membership.clone(),
        certificate: live.summaries(),
        certificate_validity: Arc::new(move || {
            let ends = credentials.current().not_after();
            ends.duration_since(clock.now()).unwrap_or_default()
        }),
        policy,
        diagnostics: Some(diagnostics),
        seed: config.seed,
    }
}

/// Stops and removes all tasks, networks and saved assignments, and the data of removed volumes, for a
/// node that leaves its cluster. Call it when [`run`] has ended. Continues after errors, and returns
/// them for the user.
pub async fn clear(
    state_dir: &Path,
    runtime: Arc<dyn Runtime>,
    network: &mut impl Network,
) -> Vec<String> {
    // Samples that stay do no harm: another cluster has other service IDs.
    let _ = std::fs::remove_dir_all(state_dir.join(STATS_DIR));
    let mut problems = reconciler::clear(runtime, network).await;
    problems.extend(Db::new(state_dir).remove().err().map(|error| error.to_string()));
    problems.extend(delete_expiring(state_dir.join(DATA_LEDGER)).await.err());
    let logs = state_dir.join(LOGS_DIR);
    if logs.exists()
        && let Err(error) = std::fs::remove_dir_all(&logs)
    {
        problems.push(format!("cannot delete {}: {error}", logs.display()));
    }
    problems
}

#[cfg(test)]
mod tests;
