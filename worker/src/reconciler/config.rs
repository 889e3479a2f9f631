//! Defines what a reconciler acts on, and its timeouts.

use super::{MachineStop, RoundCounts};
use crate::observed::TaskReport;
use crate::task::{DataGuard, NodeFacts};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use weft_desired::Desired;
use weft_proto::metrics::OpenCount;
use weft_proto::object::NodeError;
use weft_proto::time::Clock;
use weft_runtime::Runtime;
use weft_runtime::log::store::LogStore;
use weft_worker_network::dns::ResolvConf;

/// Time that a task waits for a network that cannot be configured, before it fails and the cluster
/// may reschedule it: several retries, so that a transient error is not a failure.
pub const NETWORK_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum time that a task to be stopped waits for the cluster to confirm that no node sends to it
/// anymore (connection draining). Usually that takes a fraction of a second; an unresponsive node
/// counts as down after five, or after fifteen if only its daemon is gone.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(16);

/// Timeout for a task without a health check to listen on its published ports, after which it
/// counts as running anyway. Long enough for slow programs on small machines.
pub const LISTEN_TIMEOUT: Duration = Duration::from_secs(30);

/// The configuration of a reconciler.
#[derive(Debug)]
pub struct ReconcilerConfig<N> {
    /// The desired state. At revision 0 it is unknown, and nothing is changed.
    pub desired: watch::Receiver<Arc<Desired>>,
    /// Facts about the node, for the tasks' environment.
    pub node: NodeFacts,
    /// The node's resolv.conf; tasks inherit its search domains if they have outbound connectivity.
    pub resolv_conf: watch::Receiver<ResolvConf>,
    /// Runs the tasks.
    pub runtime: Arc<dyn Runtime>,
    /// Checks the data of tasks before they start.
    pub data_guard: Option<Arc<dyn DataGuard>>,
    /// Keeps the output of tasks that are removed.
    pub logs: Option<Arc<LogStore>>,
    /// Manages the networks.
    pub network: N,
    /// Receives status reports of tasks.
    pub reports: mpsc::Sender<TaskReport>,
    /// The revision applied to the node's networks.
    pub applied: watch::Sender<u64>,
    /// Receives the errors that have lasted for the `network_timeout`.
    pub errors: watch::Sender<Vec<NodeError>>,
    /// Stops all tasks before the machine shuts down.
    pub machine_stop: MachineStop,
    /// The sessions in which a manager has sent the assignments.
    pub sessions: OpenCount,
    /// Whether a manager with a quorum has confirmed them since the daemon started.
    pub confirmed: watch::Receiver<bool>,
    /// Counts rounds and terminated tasks.
    pub counts: RoundCounts,
    /// Provides timestamps for reports.
    pub clock: Arc<dyn Clock>,
    /// See [`NETWORK_TIMEOUT`].
    pub network_timeout: Duration,
    /// See [`DRAIN_TIMEOUT`].
    pub drain_timeout: Duration,
    /// See [`LISTEN_TIMEOUT`].
    pub listen_timeout: Duration,
}
