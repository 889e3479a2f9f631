//! Node rows, including the reachability of managers.

use crate::row::Health;
use serde::Serialize;
use weft_proto::wire;

/// A node of the cluster, or one that awaits approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeRow {
    /// Node ID.
    pub id: String,
    /// Host name.
    pub name: String,
    /// Overall health.
    pub health: Health,
    /// `ready`, `down`, `unknown`, or `pending` if it awaits approval.
    pub state: &'static str,
    /// Time of the last change of state, in milliseconds of Unix time.
    pub since: i64,
    /// What is wrong with it, or why it is down.
    pub message: String,
    /// `active`, `pause` or `drain`.
    pub availability: &'static str,
    /// `leader`, `reachable` or `unreachable`; empty on workers.
    pub manager: &'static str,
    /// Address that other nodes use.
    pub address: String,
    /// Weft version.
    pub version: String,
    /// Billionths of a CPU.
    pub nano_cpus: u64,
    /// Memory in bytes.
    pub memory: u64,
    /// It supports encrypted networks.
    pub encrypts: bool,
    /// Labels, as `key=value`.
    pub labels: Vec<String>,
}

impl NodeRow {
    /// Builds the row of a node. `listed` is `None` for users who may not list nodes.
    pub(crate) fn new(node: &wire::Node, listed: Option<&wire::ListNodesResponse>) -> Self {
        let spec = node.spec.clone().unwrap_or_default();
        let description = node.description.clone().unwrap_or_default();
        let status = node.status.clone().unwrap_or_default();
        let resources = description.resources.unwrap_or_default();
        let manager = manager(node, listed);
        let state = state(status.state(), &node.id, listed);
        let is_bad = state == "down" || manager == "unreachable";
        let labels = spec.labels.iter();
        NodeRow {
            id: node.id.clone(),
            name: match description.hostname.as_str() {
                "" => node.id.clone(),
                name => name.to_owned(),
            },
            health: match (is_bad, state) {
                (true, _) => Health::Bad,
                (false, "unknown") => Health::Working,
                (false, _) => Health::Good,
            },
            state,
            since: status.since_ms,
            message: status.message,
            availability: match spec.availability() {
                wire::Availability::Pause => "pause",
                wire::Availability::Drain => "drain",
                wire::Availability::Active | wire::Availability::Unspecified => "active",
            },
            manager,
            address: node
                .manager
                .as_ref()
                .map_or_else(|| node.data_addr.clone(), |manager| manager.addr.clone()),
            version: description.version,
            nano_cpus: resources.nano_cpus,
            memory: resources.memory_bytes,
            encrypts: description.encrypts,
            labels: labels.map(|label| format!("{}={}", label.key, label.value)).collect(),
        }
    }

    /// Builds the row of a node that awaits approval.
    pub(crate) fn waiting(waiting: &wire::WaitingNode) -> Option<Self> {
        let node = waiting.node.clone()?;
        let description = node.description.unwrap_or_default();
        let resources = description.resources.unwrap_or_default();
        Some(NodeRow {
            id: node.id,
            name: description.hostname,
            health: Health::Bad,
            state: "pending",
            since: node.asked_ms,
            message: "awaiting approval".to_owned(),
            availability: "active",
            manager: "",
            address: node.data_addr,
            version: description.version,
            nano_cpus: resources.nano_cpus,
            memory: resources.memory_bytes,
            encrypts: description.encrypts,
            labels: Vec::new(),
        })
    }
}

fn manager(node: &wire::Node, listed: Option<&wire::ListNodesResponse>) -> &'static str {
    let member = listed
        .map(|listed| &listed.members)
        .into_iter()
        .flatten()
        .into_iter()
        .find(|member| member.node_id == node.id);
    if listed.is_some_and(|listed| listed.leader_node_id == node.id) {
        return "leader";
    }
    match member {
        Some(member) if member.reachable => "reachable",
        Some(_) => "unreachable",
        None => "",
    }
}

/// Without a leader, node failures go undetected, so the stored state of other nodes is stale.
fn state(
    state: wire::NodeState,
    id: &str,
    listed: Option<&wire::ListNodesResponse>,
) -> &'static str {
    let is_old = listed.is_some_and(|listed| {
        !listed.members.is_empty() && listed.leader_node_id.is_empty() && listed.self_node_id != id
    });
    match state {
        wire::NodeState::Down => "down",
        wire::NodeState::Ready if !is_old => "ready",
        wire::NodeState::Ready | wire::NodeState::Unknown | wire::NodeState::Unspecified => {
            "unknown"
        }
    }
}
