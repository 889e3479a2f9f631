//! Reconciles the node's data plane: overlay networks, service VIPs, encryption and the ingress
//! routing mesh.

mod config;
mod handles;
mod ingress;
mod reconcile;
mod retained;

pub use crate::peers::OwnTasks;
pub use config::{CHECK_EVERY, DataPlaneConfig, OpenError};
pub use ingress::{IngressPlane, MeshUnderlay, NoIngress, TunnelUnderlay};
pub use reconcile::DataPlane;

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::path::PathBuf;
use std::time::Duration;
use weft_desired::Desired;
use weft_proto::TaskId;

/// Time for the managers to store what a node could not do, before they hear that it has applied the
/// revision: many times what a write takes. A command would otherwise see the latter first, and succeed.
pub const REPORT_TIME: Duration = Duration::from_millis(500);

/// The result of one reconcile round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReconcileOutcome {
    /// For each active task, the path of its network namespace once that is fully configured, or an
    /// error message.
    pub tasks: BTreeMap<TaskId, Result<PathBuf, String>>,
    /// Other errors; the next round retries.
    pub problems: Vec<String>,
    /// One of them concerns the tunnel or the routing mesh as a whole, so the node has not applied the
    /// desired state. Any other concerns one task, network or peer, and the rest was applied.
    pub is_behind: bool,
}

/// Manages the networks of this node's tasks. Level-triggered: call it with the latest state, as
/// often as you like.
pub trait Network: Send {
    /// Reconciles the kernel with the desired state. `active` are the tasks whose networks must
    /// exist: running, about to, or still stopping.
    fn reconcile(
        &mut self,
        desired: &Desired,
        active: &BTreeSet<TaskId>,
    ) -> impl Future<Output = ReconcileOutcome> + Send;

    /// Sets what the other nodes are told about this node's tasks, from the next round on. No node sends
    /// new connections to the dead ones.
    fn set_own_tasks(&mut self, _tasks: OwnTasks) {}

    /// Returns when another round is needed although the desired state is the same, such as after
    /// drift or the failure of a peer. Cancel-safe.
    fn changed(&mut self) -> impl Future<Output = ()> + Send {
        std::future::pending()
    }

    /// Removes all networks, when the node leaves its cluster. Returns error messages for what
    /// could not be removed.
    fn clear(&mut self) -> impl Future<Output = Vec<String>> + Send;
}
