//! Lists the tasks behind a name (its backends), and why each does or does not accept new
//! connections.

use crate::api::explain::resolve::{ResolvedTarget, both_families};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use weft_commands::task;
use weft_core::store::State;
use weft_proto::object::{Node, NodeState, PathProblem, PeerPath, Task};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::{NetworkId, NodeId};

/// Holds a task behind a name.
#[derive(Clone, Debug)]
pub(super) struct Backend {
    pub(super) task: Arc<Task>,
    /// Host name of its node; empty while it has none.
    pub(super) hostname: String,
    /// Addresses at which the caller reaches it, of both IP families; the first one is shown to
    /// users.
    pub(super) addrs: Vec<IpAddr>,
    /// Why it accepts no new connections; `None` if it does.
    pub(super) out: Option<String>,
    /// How the caller's node reaches its node; `None` unless these are two nodes.
    pub(super) between: Option<BetweenNodes>,
}

/// Holds what the state says about the path from one node to another.
#[derive(Clone, Debug)]
pub(super) struct BetweenNodes {
    /// The path, if it is known.
    pub(super) path: Option<PeerPath>,
    /// The same in words, as in `relayed through n1`.
    pub(super) description: Option<String>,
    /// What to report if it does not work.
    pub(super) problem: PathProblem,
}

impl BetweenNodes {
    fn new(state: &State, from: &Node, to: &Node) -> Self {
        let path = from.path_to(to);
        let hostname = |id: NodeId| state.node(id).map(|node| node.description.hostname.clone());
        BetweenNodes {
            path,
            description: path.map(|path| path.describe(hostname)),
            problem: PathProblem::new(from, &[to]),
        }
    }

    pub(super) fn is_unreachable(&self) -> bool {
        self.path == Some(PeerPath::Unreachable)
    }

    pub(super) fn may_cross_nat(&self) -> bool {
        self.problem.peers.iter().any(|peer| peer.may_cross_nat)
    }
}

impl Backend {
    pub(super) fn is_at(&self, addr: &IpAddr) -> bool {
        self.addrs.contains(addr)
    }
}

/// Returns the addresses of a task on these networks.
pub(super) fn addresses_on(
    state: &State,
    task: &Task,
    networks: &BTreeSet<NetworkId>,
) -> Vec<IpAddr> {
    let node = task.node.and_then(|node| state.node(node));
    let has_ipv6 = node.is_some_and(|node| node.description.ipv6);
    task.addresses
        .iter()
        .filter(|(network, _)| networks.contains(network))
        .flat_map(|(network, addr)| both_families(state, *network, *addr))
        .filter(|addr| addr.is_ipv4() || has_ipv6)
        .collect()
}

/// Lists the backends by slot: tasks that are running, should run, or are still draining. `at`
/// returns the addresses at which the caller, on the node `from`, reaches a task.
pub(super) fn backends(
    state: &State,
    target: &ResolvedTarget,
    from: Option<NodeId>,
    at: impl Fn(&Task) -> Vec<IpAddr>,
) -> Vec<Backend> {
    let tasks = match target {
        ResolvedTarget::Service(service) => task::list(state, Some(service.id), None),
        ResolvedTarget::Task(task) => vec![Arc::clone(task)],
        ResolvedTarget::Nothing => Vec::new(),
    };
    let mut slots = BTreeSet::new();
    let shown = tasks.into_iter().filter(|task| {
        // The newest task of a slot comes first. One that exited but should run is shown until it
        // is replaced.
        let newest = slots.insert(task.slot);
        let missed = newest && task.desired == DesiredState::Running;
        !task.status.state.is_terminal() || missed || matches!(target, ResolvedTarget::Task(_))
    });
    let from = from.and_then(|node| state.node(node));
    let backend = |task: Arc<Task>| {
        let node = task.node.and_then(|node| state.node(node));
        Backend {
            hostname: node.map_or_else(String::new, |node| node.description.hostname.clone()),
            addrs: at(&task),
            out: exclusion_reason(state, &task),
            between: from
                .zip(node)
                .filter(|(from, to)| from.id != to.id)
                .map(|(from, to)| BetweenNodes::new(state, from, to)),
            task,
        }
    };
    shown.map(backend).collect()
}

/// Explains why a task takes no new connections.
fn exclusion_reason(state: &State, task: &Task) -> Option<String> {
    let status = &task.status;
    let detail = match (status.error.as_str(), status.message.as_str()) {
        ("", "") => String::new(),
        ("", message) => format!(": {message}"),
        (error, _) => format!(": {error}"),
    };
    if status.state.is_terminal() {
        return Some(format!("it ended ({}){detail}", status.state));
    }
    if task.desired != DesiredState::Running {
        return Some("it is shutting down, and only keeps existing connections".to_owned());
    }
    let Some(node) = task.node.and_then(|node| state.node(node)) else {
        return Some(format!("it has no node yet{detail}"));
    };
    if node.status.state == NodeState::Down {
        let host = &node.description.hostname;
        return Some(format!("its node {host} is down"));
    }
    if status.is_held() {
        return Some(format!("it was {}", status.message));
    }
    // A failing readiness check keeps it in this state.
    (status.state < TaskState::Running).then(|| format!("it is {}{detail}", status.state))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{self, TaskFixture};
    use weft_proto::reason::TaskReason;

    #[test]
    fn a_held_task_takes_no_connections() {
        let node = fixture::node(1);
        let mut held =
            fixture::task(1, &fixture::service(1, 1)).on(&node).state(TaskState::Running);
        held.status.set_message(TaskReason::Stopped.with("stopped until noon"));
        let reason = exclusion_reason(&fixture::state(vec![node.into()]), &held);
        assert_eq!(reason.as_deref(), Some("it was stopped until noon"));
    }
}
