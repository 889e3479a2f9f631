//! Condenses the paths that nodes report into a few problems, and says how to fix them. Pure.

use crate::id::NodeId;
use crate::object::{Node, NodeState, PeerPath, may_cross_nat};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of names in a list; a longer one is abbreviated.
const MAX_NAMES: usize = 3;

/// A node that cannot reach some others through WireGuard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathProblem {
    /// Host name of the node.
    pub hostname: String,
    /// Whether it is a manager.
    pub is_manager: bool,
    /// The nodes that it cannot reach.
    pub peers: Vec<UnreachablePeer>,
}

/// The other end of a path that does not work.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreachablePeer {
    /// Its host name.
    pub hostname: String,
    /// Whether it is a manager.
    pub is_manager: bool,
    /// Whether there may be NAT between the two nodes.
    pub may_cross_nat: bool,
}

impl PathProblem {
    /// Describes that `node` cannot reach `peers`.
    pub fn new(node: &Node, peers: &[&Node]) -> Self {
        let describe = |peer: &&Node| UnreachablePeer {
            hostname: peer.description.hostname.clone(),
            is_manager: peer.manager.is_some(),
            may_cross_nat: crosses_nat(node, peer),
        };
        PathProblem {
            hostname: node.description.hostname.clone(),
            is_manager: node.manager.is_some(),
            peers: peers.iter().map(describe).collect(),
        }
    }

    /// Says what is wrong, as in `n3 cannot reach n1, n2 and 47 more`.
    pub fn summary(&self) -> String {
        format!("{} cannot reach {}", self.hostname, self.names(|_| true))
    }

    /// Says where the cluster's WireGuard `port` must be open.
    pub fn remedy(&self, port: u16) -> String {
        let host = &self.hostname;
        let behind_nat = "a worker behind NAT needs no open port";
        // Across NAT only managers must be reachable, since they relay for the others.
        let needs_no_port = |peer: &UnreachablePeer| peer.may_cross_nat && !peer.is_manager;
        if self.is_manager && self.peers.iter().all(needs_no_port) {
            format!(
                "allow {port}/udp out of the network of {}, and to {host} (firewall, security group \
                 or port forwarding); {behind_nat}",
                self.names(|_| true)
            )
        } else if self.is_manager || self.peers.iter().any(|peer| !peer.may_cross_nat) {
            format!(
                "allow {port}/udp between them in both directions, in their firewalls and at the \
                 provider"
            )
        } else if self.peers.iter().any(|peer| peer.is_manager) {
            format!(
                "allow {port}/udp out of the network of {host}, and to {} (firewall, security \
                 group or port forwarding); {behind_nat}",
                self.names(|peer| peer.is_manager)
            )
        } else {
            format!(
                "no manager relays between them: allow {port}/udp from each to the managers, and \
                 check that all of them are upgraded and that the routing mesh is encrypted"
            )
        }
    }

    fn names(&self, wanted: impl Fn(&UnreachablePeer) -> bool) -> String {
        let peers = self.peers.iter().filter(|peer| wanted(peer));
        abbreviate_names(peers.map(|peer| peer.hostname.as_str()))
    }
}

/// Sorts and lists host names, as in `n1 and n2` or `n1, n2 and 47 more`.
pub fn abbreviate_names<'a>(names: impl IntoIterator<Item = &'a str>) -> String {
    let mut names: Vec<&str> = names.into_iter().collect();
    names.sort_unstable();
    if names.len() > MAX_NAMES {
        let more = names.split_off(MAX_NAMES - 1).len();
        return format!("{} and {more} more", names.join(", "));
    }
    match names.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        Some(_) | None => names.concat(),
    }
}

impl Node {
    /// Returns its path to another node; `None` if there may be NAT between them and it has not
    /// reported one.
    pub fn path_to(&self, peer: &Node) -> Option<PeerPath> {
        let reported = self.description.peer_paths.get(&peer.id).copied();
        reported.or_else(|| (!crosses_nat(self, peer)).then_some(PeerPath::Direct))
    }
}

impl PeerPath {
    /// Describes the path to users. `hostname` looks up the name of a relay.
    pub fn describe(self, hostname: impl FnOnce(NodeId) -> Option<String>) -> String {
        match self {
            PeerPath::Direct => "direct".to_owned(),
            PeerPath::Nat(addr) => format!("direct through NAT at {addr}"),
            PeerPath::Relay(relay) => {
                let name = hostname(relay).unwrap_or_else(|| relay.short().to_string());
                format!("relayed through {name}")
            }
            PeerPath::Unreachable => "unreachable".to_owned(),
        }
    }
}

fn crosses_nat(one: &Node, other: &Node) -> bool {
    let addrs = |node: &Node| (node.data_addr, node.description.external);
    may_cross_nat(addrs(one), addrs(other))
}

/// Pairs of nodes, in both directions.
type Pairs = BTreeMap<NodeId, BTreeSet<NodeId>>;

/// Groups the pairs of ready nodes that cannot reach each other by their likely cause: the node
/// that is in most of them. Returns each such node with its problem, the largest first.
pub fn path_problems(nodes: &[Node]) -> Vec<(NodeId, PathProblem)> {
    // A node without its address has a message of its own, and no port would help it.
    let counts = |node: &&Node| node.status.state == NodeState::Ready && !node.lacks_data_addr();
    let ready: BTreeMap<NodeId, &Node> =
        nodes.iter().filter(counts).map(|node| (node.id, node)).collect();
    let mut broken = unreachable_pairs(&ready);
    let mut causes = without_consequences(&broken, &ready);
    let mut problems = Vec::new();
    loop {
        let size = |pairs: &Pairs, id: NodeId| pairs.get(&id).map_or(0, BTreeSet::len);
        let suspects = causes.keys().filter_map(|id| ready.get(id).copied());
        // All else being equal, it is the node that was added last.
        let suspect = suspects.max_by_key(|node| {
            let is_worker = node.manager.is_none();
            (size(&causes, node.id), size(&broken, node.id), is_worker, node.meta.created_at)
        });
        let Some(node) = suspect else {
            return problems;
        };
        take(&mut causes, node.id);
        let peers = take(&mut broken, node.id);
        let peers: Vec<&Node> = peers.iter().filter_map(|id| ready.get(id).copied()).collect();
        problems.push((node.id, PathProblem::new(node, &peers)));
    }
}

/// Returns the ready nodes that reach none of the others, provided that two others reach each other.
pub fn isolated_nodes<'a>(nodes: impl Iterator<Item = &'a Node>) -> BTreeSet<NodeId> {
    let ready = nodes.filter(|node| node.status.state == NodeState::Ready);
    let ready: BTreeMap<NodeId, &Node> = ready.map(|node| (node.id, node)).collect();
    let mut isolated = unreachable_pairs(&ready);
    isolated.retain(|_, peers| peers.len() + 1 == ready.len());
    if isolated.len() == ready.len() { BTreeSet::new() } else { isolated.into_keys().collect() }
}

fn unreachable_pairs(ready: &BTreeMap<NodeId, &Node>) -> Pairs {
    let mut pairs = Pairs::new();
    // The report of a node whose daemon is away is stale.
    for node in ready.values().filter(|node| !node.is_away()) {
        for (peer, path) in &node.description.peer_paths {
            if *path == PeerPath::Unreachable && *peer != node.id && ready.contains_key(peer) {
                pairs.entry(node.id).or_default().insert(*peer);
                pairs.entry(*peer).or_default().insert(node.id);
            }
        }
    }
    pairs
}

/// Leaves out the workers across NAT that have no relay only because one reaches no manager.
fn without_consequences(broken: &Pairs, ready: &BTreeMap<NodeId, &Node>) -> Pairs {
    let managers = ready.values().filter(|node| node.manager.is_some());
    let managers: BTreeSet<NodeId> = managers.map(|node| node.id).collect();
    let has_no_relay = |id: &NodeId| {
        !managers.is_empty() && broken.get(id).is_some_and(|peers| managers.is_subset(peers))
    };
    let follows = |one: &NodeId, other: &NodeId| {
        !managers.contains(one)
            && !managers.contains(other)
            && (has_no_relay(one) || has_no_relay(other))
            && ready.get(one).zip(ready.get(other)).is_some_and(|(a, b)| crosses_nat(a, b))
    };
    let mut causes = broken.clone();
    causes.retain(|node, peers| {
        peers.retain(|peer| !follows(node, peer));
        !peers.is_empty()
    });
    causes
}

/// Removes the pairs that `node` is in, and returns their other ends.
fn take(pairs: &mut Pairs, node: NodeId) -> BTreeSet<NodeId> {
    let peers = pairs.remove(&node).unwrap_or_default();
    pairs.retain(|_, others| {
        others.remove(&node);
        !others.is_empty()
    });
    peers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::object::ManagerStatus;

    /// Returns `all` nodes, of which the first are managers. Workers may be behind NAT.
    fn cluster(all: u16, managers: u16, nat: bool) -> Vec<Node> {
        let node = |n: u16| {
            let mut node = fixture::node(n);
            if n <= managers {
                let addr = (node.data_addr, 2377).into();
                node.manager = Some(ManagerStatus { raft_id: n.into(), addr });
            } else if nat {
                node.description.external.observed = Some([203, 0, 113, 7].into());
            }
            node
        };
        (1..=all).map(node).collect()
    }

    /// Makes every node report the peers that `is_cut` selects, by number and in both directions.
    fn cut(nodes: &mut [Node], is_cut: impl Fn(usize, usize) -> bool) {
        let ids: Vec<NodeId> = nodes.iter().map(|node| node.id).collect();
        for (a, node) in (1..).zip(nodes) {
            for (b, peer) in (1..).zip(&ids) {
                if a != b && (is_cut(a, b) || is_cut(b, a)) {
                    node.description.peer_paths.insert(*peer, PeerPath::Unreachable);
                }
            }
        }
    }

    fn lines(nodes: &[Node]) -> Vec<String> {
        let problems = path_problems(nodes).into_iter();
        problems.map(|(_, one)| format!("{}: {}", one.summary(), one.remedy(51840))).collect()
    }

    #[track_caller]
    fn assert_only(nodes: &[Node], start: &str) {
        let lines = lines(nodes);
        assert!(lines.len() == 1 && lines[0].starts_with(start), "{lines:#?}");
    }

    #[test]
    fn one_closed_port_among_fifty_nodes_is_one_problem() {
        let mut nodes = cluster(50, 3, false);
        assert!(lines(&nodes).is_empty());
        cut(&mut nodes, |a, _| a == 7);
        assert_only(&nodes, "n7 cannot reach n1, n10 and 47 more: allow 51840/udp between them");
    }

    #[test]
    fn a_worker_behind_nat_needs_only_outgoing_udp() {
        let mut nodes = cluster(4, 1, true);
        cut(&mut nodes, |a, _| a == 3);
        let line = "n3 cannot reach n1, n2 and n4: allow 51840/udp out of the network of n3, and \
                    to n1 (";
        assert_only(&nodes, line);
    }

    #[test]
    fn the_manager_is_named_if_its_closed_port_leaves_workers_without_a_relay() {
        let mut nodes = cluster(4, 1, true);
        cut(&mut nodes, |_, _| true);
        assert_only(
            &nodes,
            "n1 cannot reach n2, n3 and n4: allow 51840/udp out of the network of n2, n3 and n4, and to n1 (",
        );
    }

    #[test]
    fn workers_that_reach_a_manager_but_not_each_other_lack_a_relay() {
        let mut nodes = cluster(3, 1, true);
        cut(&mut nodes, |a, b| (a, b) == (2, 3));
        let lines = lines(&nodes);
        assert!(lines.len() == 1 && lines[0].contains("no manager relays"), "{lines:?}");
    }

    #[test]
    fn nodes_that_are_down_and_stale_reports_are_no_path_problems() {
        let mut nodes = cluster(3, 1, false);
        cut(&mut nodes, |a, _| a == 3);
        nodes[2].status.state = NodeState::Down;
        assert!(lines(&nodes).is_empty());
        let mut nodes = cluster(2, 1, false);
        let manager = nodes[0].id;
        nodes[1].description.peer_paths.insert(manager, PeerPath::Unreachable);
        assert_only(&nodes, "n2 cannot reach n1:");
        nodes[1].status.away = true;
        assert!(lines(&nodes).is_empty());
    }

    #[test]
    fn an_unreported_path_is_direct_unless_it_may_cross_nat() {
        let nodes = cluster(3, 2, true);
        assert_eq!(nodes[0].path_to(&nodes[1]), Some(PeerPath::Direct));
        assert_eq!(nodes[0].path_to(&nodes[2]), None);
    }
}
