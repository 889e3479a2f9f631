//! Describes nodes, with what the managers know of each other.

use crate::row::Health;
use serde::Serialize;
use weft_proto::object::Node;
use weft_proto::wire;

/// A machine of the cluster, or one that asks to join.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NodeRow {
    /// Its ID.
    pub id: String,
    /// Its host name.
    pub name: String,
    /// How it is.
    pub health: Health,
    /// `ready`, `down`, `unknown`, or `pending` if somebody has to accept it.
    pub state: &'static str,
    /// Time of the last change of state, in milliseconds of Unix time.
    pub since: i64,
    /// What is wrong with it, or why it is down.
    pub message: String,
    /// `active`, `pause` or `drain`.
    pub availability: &'static str,
    /// `leader`, `reachable` or `unreachable`; empty on workers.
    pub manager: &'static str,
    /// Address for other nodes.
    pub address: String,
    /// Release that it runs.
    pub version: String,
    /// Billionths of a CPU.
    pub nano_cpus: u64,
    /// Memory in bytes.
    pub memory: u64,
    /// It can encrypt, and so carry encrypted networks.
    pub encrypts: bool,
    /// Labels, as `key=value`.
    pub labels: Vec<String>,
    /// Its data path address is none of its own, so other nodes do not reach its tasks.
    #[serde(skip)]
    pub(crate) unreached: bool,
}

impl NodeRow {
    /// Describes a node. `listed` is absent for people who may not list nodes.
    pub(crate) fn new(node: &wire::Node, listed: Option<&wire::ListNodesResponse>) -> Self {
        let spec = node.spec.clone().unwrap_or_default();
        let description = node.description.clone().unwrap_or_default();
        let status = node.status.clone().unwrap_or_default();
        let resources = description.resources.unwrap_or_default();
        let manager = manager(node, listed);
        let state = state(status.state(), &node.id, listed);
        let lacks_addr = |node: Node| node.lacks_data_addr();
        let unreached = state == "ready" && Node::try_from(node.clone()).is_ok_and(lacks_addr);
        let is_bad = state == "down" || manager == "unreachable" || unreached;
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
            message: match (status.message.as_str(), unreached) {
                ("", true) => {
                    format!("other nodes send to {}, which it does not have", node.data_addr)
                }
                (message, _) => message.to_owned(),
            },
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
            unreached,
        }
    }

    /// Describes a machine that waits to be accepted.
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
            message: "asks to join".to_owned(),
            availability: "active",
            manager: "",
            address: node.data_addr,
            version: description.version,
            nano_cpus: resources.nano_cpus,
            memory: resources.memory_bytes,
            encrypts: description.encrypts,
            labels: Vec::new(),
            unreached: false,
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

/// Without a leader nobody notices that a node is down, so what the state says of others is old.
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
