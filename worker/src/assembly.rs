//! Assembles the parts of a worker that decide: agent, saved assignments, outbox and reconciler. The
//! daemon and the simulation both run this one, and hand in the disk, the runtime and the network.

use crate::agent::{
    Agent, AgentConfig, Outbox, keep_outbox, persist_assignments, persist_completed_tasks,
    restore_completed_tasks,
};
use crate::components::{Components, RunError};
use crate::reconciler::{
    DRAIN_TIMEOUT, LISTEN_TIMEOUT, MachineStop, NETWORK_TIMEOUT, Reconciler, ReconcilerConfig,
    RoundCounts,
};
use crate::storage::Storage;
use crate::task::{DataGuard, NodeFacts};
use std::sync::Arc;
use tokio::sync::{mpsc, watch};
use tracing::info;
use weft_desired::Desired;
use weft_proto::metrics::OpenCount;
use weft_proto::object::NodeError;
use weft_proto::time::Clock;
use weft_runtime::Runtime;
use weft_runtime::log::store::LogStore;
use weft_worker_network::dataplane::Network;
use weft_worker_network::dns::ResolvConf;

/// Capacity of the channel for status reports from the reconciler.
const REPORTS: usize = 256;

/// What a worker acts on.
#[derive(Debug)]
pub struct Parts<N> {
    /// Facts about the node, for the tasks' environment.
    pub node: NodeFacts,
    /// Connects to the managers. Without it, the worker keeps its last assignments.
    pub agent: Option<AgentConfig>,
    /// Runs the tasks.
    pub runtime: Arc<dyn Runtime>,
    /// Manages their networks.
    pub network: N,
    /// Checks their data before they start.
    pub data_guard: Arc<dyn DataGuard>,
    /// Keeps the output of those that are removed.
    pub logs: Option<Arc<LogStore>>,
    /// The node's resolv.conf.
    pub resolv_conf: watch::Receiver<ResolvConf>,
    /// Receives the revision that the network has applied.
    pub applied_by_network: watch::Sender<u64>,
    /// The revision to report as applied: that one, once the HTTP router has it too.
    pub applied: watch::Receiver<u64>,
    /// Stops all tasks before the machine shuts down.
    pub machine_stop: MachineStop,
    /// Provides the time.
    pub clock: Arc<dyn Clock>,
}

/// A worker that has read its disk, and does not run yet.
#[derive(Debug)]
pub struct Assembly {
    storage: Arc<dyn Storage>,
    saved: Arc<Desired>,
    desired: watch::Sender<Arc<Desired>>,
    outbox: watch::Sender<Outbox>,
    /// Counts the agent's sessions.
    pub(crate) sessions: OpenCount,
    /// Counts those that keep the assignments up to date.
    pub(crate) synced_sessions: OpenCount,
    /// Counts the reconciler's rounds.
    pub(crate) counts: RoundCounts,
    /// What the reconciler keeps failing to do.
    pub(crate) errors: watch::Sender<Vec<NodeError>>,
}

impl Assembly {
    /// Continues from what the last run has saved.
    pub fn open(storage: Arc<dyn Storage>) -> Self {
        let saved = storage.assignments();
        let mut known = saved.clone();
        let unreported = restore_completed_tasks(&*storage, &mut known);
        Assembly {
            storage,
            saved: Arc::new(saved),
            desired: watch::Sender::new(Arc::new(known)),
            outbox: watch::Sender::new(unreported),
            sessions: OpenCount::default(),
            synced_sessions: OpenCount::default(),
            counts: RoundCounts::default(),
            errors: watch::Sender::default(),
        }
    }

    /// Follows the node's assignments.
    pub fn desired(&self) -> watch::Receiver<Arc<Desired>> {
        self.desired.subscribe()
    }

    /// Runs the worker beside other `components`, until they are shut down. Tasks and networks outlive it.
    ///
    /// # Errors
    /// Fails if a component exits unexpectedly.
    pub async fn run(
        self,
        parts: Parts<impl Network>,
        mut components: Components,
    ) -> Result<(), RunError> {
        let Assembly { storage, saved, desired, outbox, sessions, synced_sessions, counts, errors } =
            self;
        info!(
            node = %parts.node.id, revision = saved.revision, tasks = saved.tasks.len(),
            "worker starts with its last assignments"
        );
        let end = components.end();
        let (confirm, confirmed) = watch::channel(false);
        if let Some(config) = parts.agent {
            let agent = Agent {
                config,
                desired: desired.clone(),
                confirmed: confirm,
                outbox: outbox.subscribe(),
                applied: parts.applied,
                sessions,
                synced_sessions: synced_sessions.clone(),
                runtime: Arc::clone(&parts.runtime),
                clock: Arc::clone(&parts.clock),
            };
            components.spawn("agent", agent.run(end.clone()));
        }
        let completed = persist_completed_tasks(Arc::clone(&storage), outbox.subscribe());
        components.spawn("completed task writer", completed);
        let assignments = persist_assignments(storage, desired.subscribe(), saved, end.clone());
        components.spawn("assignment writer", assignments);
        let (reports, reported) = mpsc::channel(REPORTS);
        components.spawn("outbox", keep_outbox(reported, desired.subscribe(), outbox));
        let runtime = Arc::clone(&parts.runtime);
        let stopped = parts.machine_stop.clone().watch(runtime, desired.subscribe(), end.clone());
        components.spawn("machine shutdown watcher", stopped);

        let reconciler = Reconciler::new(ReconcilerConfig {
            desired: desired.subscribe(),
            node: parts.node,
            resolv_conf: parts.resolv_conf,
            runtime: parts.runtime,
            data_guard: Some(parts.data_guard),
            logs: parts.logs,
            network: parts.network,
            reports,
            applied: parts.applied_by_network,
            errors,
            machine_stop: parts.machine_stop,
            sessions: synced_sessions,
            confirmed,
            counts,
            clock: parts.clock,
            network_timeout: NETWORK_TIMEOUT,
            drain_timeout: DRAIN_TIMEOUT,
            listen_timeout: LISTEN_TIMEOUT,
        });
        components.run_with("reconciler", reconciler.run(end)).await
    }
}
