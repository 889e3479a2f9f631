//! Starts what lets people watch a node: logs, health checks, metrics, statistics and traces.

use super::{LOGS_DIR, STATS_DIR, VOLUMES_DIR, WorkerConfig};
use crate::agent::Diagnostics;
use crate::assembly::Assembly;
use crate::components::Components;
use crate::health::{Health, MetricsPage};
use crate::metrics::{AgentMetrics, TaskMetrics, TrafficMetrics};
use crate::stats::{Sampler, SamplerConfig};
use crate::trace::KernelTracer;
use crate::{health, log_owners};
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;
use weft_desired::Desired;
use weft_pki::LocalKey;
use weft_proto::metrics::Registration;
use weft_proto::object::VipBackend;
use weft_proto::wire::{NodeVolumeSizes, RouterReport};
use weft_runtime::Runtime;
use weft_runtime::log::store::{LogStore, RecordKey};

/// Opens the store for the output of tasks, and keeps it within its limits.
pub(super) fn keep_logs(
    components: &mut Components,
    config: &WorkerConfig,
    runtime: &Arc<dyn Runtime>,
    desired: watch::Receiver<Arc<Desired>>,
) -> Arc<LogStore> {
    let store = LogStore::open(
        config.state_dir.join(LOGS_DIR),
        Arc::clone(runtime),
        Arc::clone(&config.clock),
        config.local_key.clone().map(|key| Arc::new(LogKey(key)) as _),
    );
    let owners = log_owners::follow(Arc::clone(&store), desired);
    let both = futures::future::join(owners, Arc::clone(&store).run());
    let end = components.end();
    components.spawn("log store", async move { _ = end.run_until_cancelled(both).await });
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

/// Starts a server for health checks and metrics on each configured address.
pub(super) fn serve_health(
    components: &mut Components,
    config: &WorkerConfig,
    assembly: &Assembly,
    applied: &watch::Receiver<u64>,
) {
    let page = MetricsPage::new(config.metrics.clone());
    let page = health::Metrics { page, desired: assembly.desired() };
    for (addr, metrics) in health::listeners(config.health_addr, config.metrics_addr) {
        let health = Health {
            me: config.me,
            desired: assembly.desired(),
            peers: config.peers.clone(),
            sessions: assembly.synced_sessions.clone(),
            applied: applied.clone(),
            membership: config.membership.subscribe(),
            rules_missing: config.rules_missing.subscribe(),
            forwarding_off: config.forwarding_off.subscribe(),
        };
        let page = metrics.then(|| page.clone());
        components.spawn("health server", health::serve(addr, health, page, components.end()));
    }
}

/// Registers the node's metrics until the result is dropped.
pub(super) fn register_metrics(
    config: &WorkerConfig,
    assembly: &Assembly,
    runtime: &Arc<dyn Runtime>,
    applied: watch::Receiver<u64>,
) -> [Registration; 3] {
    let desired = assembly.desired();
    let agent = AgentMetrics {
        node: config.me,
        description: config.description.clone(),
        sessions: assembly.sessions.clone(),
        desired: desired.clone(),
        applied,
        counts: assembly.counts.clone(),
        repairs: config.repairs.clone(),
        peers: config.peers.clone(),
        paths: config.paths.clone(),
        certificate: config.credentials.as_ref().map(|live| live.summaries()),
    };
    let tasks = TaskMetrics {
        runtime: Arc::clone(runtime),
        desired: desired.clone(),
        counts: assembly.counts.clone(),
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

/// Builds what answers the managers' questions about this node.
pub(super) fn diagnostics(
    config: &WorkerConfig,
    runtime: &Arc<dyn Runtime>,
    logs: &Arc<LogStore>,
    router: watch::Receiver<RouterReport>,
    router_dir: Option<PathBuf>,
    volume_sizes: watch::Receiver<NodeVolumeSizes>,
) -> Diagnostics {
    let tracer = KernelTracer {
        run_dir: config.run_dir.clone(),
        me: config.me,
        vip_backend: config.description.vip_backend.unwrap_or(VipBackend::Nftables),
        runtime: Arc::clone(runtime),
    };
    let sampler = Sampler::new(SamplerConfig {
        router,
        router_dir,
        volume_sizes,
        runtime: Arc::clone(runtime),
        metrics: config.metrics.clone(),
        nano_cpus: config.description.resources.nano_cpus,
        data_dirs: vec![config.state_dir.clone(), config.state_dir.join(VOLUMES_DIR)],
        dir: config.state_dir.join(STATS_DIR),
        clock: Arc::clone(&config.clock),
    });
    Diagnostics { logs: Arc::clone(logs), tracer: Arc::new(tracer), sampler: Arc::new(sampler) }
}
