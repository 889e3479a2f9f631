//! Formats nodes.

use crate::render::table::capitalize;
use crate::render::{table, time};
use ipnet::Ipv4Net;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use weft_proto::object::{
    DataPorts, Node, NodeCondition, NodeDescription, NodeState, PeerPath, PendingNode, VipBackend,
    abbreviate_names, path_problems,
};
use weft_proto::quorum::Margin;
use weft_proto::spec::{Availability, Labels};
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, wire};
use weft_units::format;

/// Maximum number of lines about unreachable nodes. A port that is closed everywhere would make one
/// for each node.
const MAX_PATH_PROBLEMS: usize = 5;

/// Node in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct NodeRow {
    pub(crate) id: NodeId,
    pub(crate) hostname: String,
    /// `ready`, `down` or `unknown`; `pending` if it needs approval.
    pub(crate) status: String,
    /// Reason for the status, or a warning about a ready node.
    pub(crate) message: String,
    /// What is wrong with it, as in `disk-full`.
    pub(crate) conditions: Vec<NodeCondition>,
    pub(crate) availability: Availability,
    /// `worker` or `manager`.
    pub(crate) role: String,
    /// `leader`, `reachable` or `unreachable`; null on workers.
    pub(crate) manager: Option<&'static str>,
    /// Control address of a manager, data path address of a worker.
    pub(crate) address: String,
    pub(crate) version: String,
    /// Whether this is the responding node.
    #[serde(rename = "self")]
    pub(crate) own: bool,
    pub(crate) labels: Labels,
    /// Show the ID in full.
    #[serde(skip)]
    pub(crate) whole: bool,
    /// The nodes that it cannot reach, and the fix, if it is the likely cause.
    #[serde(skip)]
    pub(crate) path_problem: Option<String>,
}

/// Raft members, with their leader.
#[derive(Clone, Debug, Default)]
pub(crate) struct Managers {
    /// Node ID of the leader.
    pub(crate) leader: String,
    /// All members.
    pub(crate) members: Vec<wire::ManagerMember>,
}

impl Managers {
    fn manager_status(&self, node: &Node) -> Option<&'static str> {
        let id = node.id.as_str();
        let member = self.members.iter().find(|member| member.node_id == id);
        if member.is_none() && node.manager.is_none() {
            return None;
        }
        Some(if self.leader == id {
            "leader"
        } else if member.is_some_and(|member| member.reachable) {
            "reachable"
        } else {
            "unreachable"
        })
    }

    /// Returns the state of a node. Without a leader, failures are not detected, so the stored
    /// state of other nodes is stale.
    fn known_state(&self, node: &Node, own: &str) -> NodeState {
        let is_led = self.members.is_empty() || !self.leader.is_empty();
        let state = node.status.state;
        let is_old = !is_led && node.id.as_str() != own;
        if state == NodeState::Ready && is_old { NodeState::Unknown } else { state }
    }

    /// Computes the quorum; `None` if the members are not known.
    pub(crate) fn quorum(&self) -> Option<QuorumRow> {
        let voters: Vec<_> = self.members.iter().filter(|m| m.voter).collect();
        let answering = voters.iter().filter(|m| m.reachable || m.node_id == self.leader).count();
        let margin = Margin { voters: voters.len(), answering };
        (margin.voters > 0).then(|| margin.into())
    }
}

/// Quorum of the managers, and how many more may fail. The keys of its JSON are stable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct QuorumRow {
    /// Number of voters.
    pub(crate) voters: usize,
    /// Number of reachable voters.
    pub(crate) answering: usize,
    /// Number of voters needed for a quorum.
    pub(crate) needed: usize,
    /// Number of voters that may still fail; null without a quorum.
    pub(crate) may_fail: Option<usize>,
}

impl From<Margin> for QuorumRow {
    fn from(margin: Margin) -> Self {
        QuorumRow {
            voters: margin.voters,
            answering: margin.answering,
            needed: margin.needed(),
            may_fail: margin.spare(),
        }
    }
}

impl fmt::Display for QuorumRow {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let QuorumRow { voters: all, answering: alive, needed, may_fail } = self;
        let noun = if *all == 1 { "manager" } else { "managers" };
        write!(f, "{alive}/{all} {noun} reachable; ")?;
        match may_fail {
            None => write!(
                f,
                "no quorum: {needed} are needed to change anything; services keep running. If the \
                 others are permanently lost, run \"weft cluster init --force-new-cluster\" on a \
                 remaining manager"
            ),
            Some(0) if alive == all && *all < 3 => f.write_str(
                "the cluster tolerates no failure: add managers until there are 3, to tolerate 1",
            ),
            Some(0) => f.write_str("the cluster tolerates no further failure"),
            Some(1) => f.write_str("the cluster tolerates 1 failure"),
            Some(spare) => write!(f, "the cluster tolerates {spare} failures"),
        }
    }
}

/// Converts nodes to rows, managers first, then by name.
pub(crate) fn rows(nodes: &[Node], managers: &Managers, own: &str) -> Vec<NodeRow> {
    let mut rows: Vec<NodeRow> = nodes.iter().map(|node| row(node, managers, own)).collect();
    rows.sort_by(|a, b| {
        let key = |row: &NodeRow| (row.manager.is_none(), row.hostname.clone(), row.id);
        key(a).cmp(&key(b))
    });
    rows
}

fn row(node: &Node, managers: &Managers, own: &str) -> NodeRow {
    let manager = managers.manager_status(node);
    NodeRow {
        id: node.id,
        hostname: node.description.hostname.clone(),
        status: managers.known_state(node, own).to_string(),
        message: message(node),
        conditions: node.conditions().collect(),
        availability: node.spec.availability,
        role: node.spec.role.to_string(),
        manager,
        address: node
            .manager
            .map_or_else(|| node.data_addr.to_string(), |manager| manager.addr.to_string()),
        version: node.description.version.clone(),
        own: node.id.as_str() == own,
        labels: node.spec.labels.clone(),
        whole: false,
        path_problem: None,
    }
}

/// Adds to the rows which nodes cannot reach each other.
pub(crate) fn mark_unreachable(rows: &mut [NodeRow], nodes: &[Node], ports: DataPorts) {
    let problems: BTreeMap<_, _> = path_problems(nodes).into_iter().collect();
    for row in rows {
        row.path_problem = problems
            .get(&row.id)
            .map(|problem| format!("{}: {}", problem.summary(), problem.remedy(ports.wireguard)));
    }
}

/// Returns the reason for a node's status, or a warning about a ready node.
fn message(node: &Node) -> String {
    let messages = &node.status.message;
    if !messages.is_empty() || node.status.state != NodeState::Ready || !node.lacks_data_addr() {
        return messages.clone();
    }
    let old = node.data_addr;
    let has = match old {
        // Skip /32 addresses, which mostly belong to the routing mesh.
        IpAddr::V4(_) => {
            let nets = node.description.ipv4_nets.iter();
            join(nets.filter(|net| net.prefix_len() < 32).map(Ipv4Net::addr))
        }
        IpAddr::V6(_) => join(&node.description.ipv6_addrs),
    };
    let has = if has.is_empty() { "no address" } else { &has };
    format!(
        "other nodes cannot reach its tasks: they send to {old}, and it has {has}; run \"weft \
         cluster update-addr --advertise-addr ADDR\" on it"
    )
}

fn join(addresses: impl IntoIterator<Item = impl ToString>) -> String {
    let texts: Vec<_> = addresses.into_iter().map(|addr| addr.to_string()).collect();
    texts.join(", ")
}

/// Converts pending nodes to rows; invalid ones are omitted.
pub(crate) fn pending(waiting: &[wire::WaitingNode]) -> Vec<NodeRow> {
    waiting.iter().filter_map(pending_row).collect()
}

fn pending_row(waiting: &wire::WaitingNode) -> Option<NodeRow> {
    let node = PendingNode::try_from(waiting.node.clone()?).ok()?;
    let id = node.id;
    Some(NodeRow {
        id,
        hostname: node.description.hostname,
        status: "pending".to_owned(),
        message: format!("pending approval: weft node accept {}", id.short()),
        conditions: Vec::new(),
        availability: Availability::Active,
        role: match waiting.role() {
            wire::NodeRole::Manager => "manager".to_owned(),
            wire::NodeRole::Worker | wire::NodeRole::Unspecified => "worker".to_owned(),
        },
        manager: None,
        address: node
            .advertise_addr
            .map_or_else(|| node.data_addr.to_string(), |addr| addr.to_string()),
        version: node.description.version,
        own: false,
        labels: Labels::new(),
        whole: false,
        path_problem: None,
    })
}

/// Formats the table, with the quorum as its last line.
pub(crate) fn table(rows: &[NodeRow], managers: &Managers) -> String {
    table_with(rows, managers, status)
}

/// As [`table()`], but the conditions appear only in the notes below it.
pub(crate) fn plain_table(rows: &[NodeRow], managers: &Managers) -> String {
    table_with(rows, managers, |row| capitalize(&row.status))
}

fn table_with(rows: &[NodeRow], managers: &Managers, status: fn(&NodeRow) -> String) -> String {
    let header = ["ID", "HOSTNAME", "STATUS", "AVAILABILITY", "MANAGER", "ADDRESS"];
    let line = |row: &NodeRow| {
        [
            table::id(row.id.as_str(), row.whole) + if row.own { " *" } else { "" },
            row.hostname.clone(),
            status(row),
            capitalize(&row.availability.to_string()),
            row.manager.map_or_else(|| "-".to_owned(), capitalize),
            row.address.clone(),
        ]
    };
    let mut text = table::table(header, rows.iter().map(line));
    let ready = rows.iter().filter(|row| row.status == "ready");
    for row in ready.clone().filter(|row| !row.message.is_empty()) {
        let note = table::one_line(&format!("{}: {}", row.hostname, row.message));
        text.push_str(&format!("\n\n{note}"));
    }
    for row in rows {
        // The message and the lines below say more about these.
        let covered = [NodeCondition::DuplicateIdentity, NodeCondition::Isolated];
        for condition in row.conditions.iter().filter(|it| !covered.contains(it)) {
            let host = &row.hostname;
            let note = format!("{host} {}: {}", condition.summary(), condition.remedy(host));
            text.push_str(&format!("\n\n{}", table::one_line(&note)));
        }
    }
    let mut problems = ready.filter_map(|row| row.path_problem.as_deref());
    for problem in problems.by_ref().take(MAX_PATH_PROBLEMS) {
        text.push_str(&format!("\n\n{}", table::one_line(problem)));
    }
    if let more @ 1.. = problems.count() {
        text.push_str(&format!("\n\nand {more} more: see Paths in \"weft node inspect\""));
    }
    if let Some(margin) = managers.quorum() {
        text.push_str("\n\n");
        text.push_str(&margin.to_string());
    }
    text
}

/// Formats the status with the conditions, as in `Ready,disk-full`.
fn status(row: &NodeRow) -> String {
    let conditions = row.conditions.iter().map(|condition| format!(",{condition}"));
    std::iter::once(capitalize(&row.status)).chain(conditions).collect()
}

/// Formats the IPv6 addresses of a node.
fn ipv6(description: &NodeDescription) -> String {
    if !description.ipv6 {
        return "IPv6 is not available".to_owned();
    }
    match description.ipv6_addrs.as_slice() {
        [] => "-".to_owned(),
        some => join(some),
    }
}

/// Lists the other ready nodes by the path that leads from `node` to them.
fn paths(node: &Node, nodes: &[Node]) -> String {
    let is_ready = |node: &Node| node.status.state == NodeState::Ready;
    let hostname = |id: NodeId| {
        let found = nodes.iter().find(|node| node.id == id);
        found.map(|node| node.description.hostname.clone())
    };
    let (mut direct, mut others) = (Vec::new(), BTreeMap::<String, Vec<&str>>::new());
    for peer in nodes.iter().filter(|peer| is_ready(node) && is_ready(peer) && peer.id != node.id) {
        let name = peer.description.hostname.as_str();
        match node.path_to(peer) {
            Some(PeerPath::Direct) => direct.push(name),
            Some(path) => others.entry(path.describe(hostname)).or_default().push(name),
            None => others.entry("not known".to_owned()).or_default().push(name),
        }
    }
    let mut parts = Vec::new();
    if !direct.is_empty() {
        parts.push(format!("{}: direct", abbreviate_names(direct)));
    }
    for (path, mut names) in others {
        names.sort_unstable();
        parts.push(format!("{}: {path}", names.join(", ")));
    }
    if parts.is_empty() { "-".to_owned() } else { parts.join("; ") }
}

/// Formats all details of a node, which is one of `nodes`.
pub(crate) fn inspect(node: &Node, nodes: &[Node], managers: &Managers, now: Timestamp) -> String {
    let labels = node.spec.labels.iter().map(|(key, value)| format!("{key}={value}"));
    let description = &node.description;
    let counted = description.generic.iter().map(|(name, count)| format!("{name}={count}"));
    let gpus = description.gpus.iter().map(|gpu| Vec::from_iter(gpu.names().cloned()).join(" or "));
    let or_dash = |addr: Option<IpAddr>| addr.map_or_else(|| "-".to_owned(), |ip| ip.to_string());
    table::pairs(&[
        ("ID", node.id.to_string()),
        ("Hostname", description.hostname.clone()),
        ("Joined", time::rfc3339(node.meta.created_at)),
        ("Status", format!("{} {}", node.status.state, time::ago(now, node.status.since))),
        ("Message", message(node)),
        (
            "Conditions",
            if node.conditions().next().is_some() {
                join(node.conditions())
            } else {
                "-".to_owned()
            },
        ),
        ("Availability", node.spec.availability.to_string()),
        ("Role", node.spec.role.to_string()),
        ("Manager", managers.manager_status(node).unwrap_or("-").to_owned()),
        ("Control address", node.manager.map_or_else(|| "-".to_owned(), |m| m.addr.to_string())),
        ("Data address", node.data_addr.to_string()),
        ("Public address", or_dash(description.external.public)),
        ("Seen from", or_dash(description.external.observed)),
        ("IPv6 addresses", ipv6(description)),
        ("Paths", paths(node, nodes)),
        (
            "Certificate",
            node.certificate.as_ref().map_or_else(
                || "-".to_owned(),
                |held| {
                    format!(
                        "expires {}, issued by root {:.12}",
                        time::rfc3339(held.not_after),
                        held.issuer
                    )
                },
            ),
        ),
        ("Labels", labels.collect::<Vec<_>>().join(", ")),
        ("Platform", format!("{}/{}", description.os, description.arch)),
        ("CPUs", format::cpus(description.resources.nano_cpus)),
        ("Memory", format::rounded_bytes(description.resources.memory_bytes)),
        (
            "Encryption",
            match (description.encrypts, description.wireguard) {
                (false, _) => "none: encrypted networks are unavailable".to_owned(),
                (true, None) => "WireGuard".to_owned(),
                (true, Some(kind)) => format!("WireGuard ({})", kind.as_str()),
            },
        ),
        ("Container images", description.container_engine.clone()),
        ("GPUs", gpus.collect::<Vec<_>>().join(", ")),
        ("Generic resources", counted.collect::<Vec<_>>().join(", ")),
        (
            "VIP load balancer",
            description.vip_backend.map(VipBackend::name).unwrap_or_default().to_owned(),
        ),
        (
            "Repairs",
            match description.repairs {
                0 => "none".to_owned(),
                count => format!(
                    "{count}: another program deleted network configuration; see the daemon log"
                ),
            },
        ),
        ("Version", description.version.clone()),
    ])
}
