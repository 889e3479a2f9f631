//! Decides which nodes know each other. The relation is symmetric.

use super::State;
use rpds::RedBlackTreeMapSync;
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_proto::object::Task;
use weft_proto::task_state::TaskState;
use weft_proto::{NetworkId, NodeId};

/// The networks of each node: sorted, and once for each task.
#[derive(Clone, Debug, Default)]
pub(super) struct NetworksByNode(RedBlackTreeMapSync<NodeId, Arc<[NetworkId]>>);

impl NetworksByNode {
    fn get(&self, node: NodeId) -> &[NetworkId] {
        self.0.get(&node).map_or(&[][..], Arc::as_ref)
    }

    /// Replaces one version of a task with another.
    pub(super) fn update(&mut self, was: Option<&Task>, is: Option<&Task>) {
        if attachments(was).eq(attachments(is)) {
            return;
        }
        for (node, network) in attachments(was) {
            let mut networks = self.get(node).to_vec();
            if let Ok(at) = networks.binary_search(&network) {
                networks.remove(at);
            }
            if networks.is_empty() {
                self.0.remove_mut(&node);
            } else {
                self.0.insert_mut(node, networks.into());
            }
        }
        for (node, network) in attachments(is) {
            let mut networks = [self.get(node), &[network][..]].concat();
            networks.sort();
            self.0.insert_mut(node, networks.into());
        }
    }
}

fn attachments(task: Option<&Task>) -> impl Iterator<Item = (NodeId, NetworkId)> {
    let live = task.and_then(|task| Some((live_node(task)?, task)));
    live.into_iter().flat_map(|(node, task)| task.addresses.keys().map(move |id| (node, *id)))
}

/// Returns the node that a task runs on.
fn live_node(task: &Task) -> Option<NodeId> {
    let state = task.status.state;
    task.node.filter(|_| state >= TaskState::Assigned && !state.is_terminal())
}

/// What decides which nodes one knows.
#[derive(Clone, Debug)]
pub struct PeerScope {
    node: NodeId,
    knows_all: bool,
    /// Sorted.
    networks: Arc<[NetworkId]>,
}

impl PeerScope {
    /// A node knows itself, those that know all, and those that it shares a network with.
    pub fn knows(&self, other: &PeerScope) -> bool {
        let mut theirs = other.networks.iter().peekable();
        self.knows_all
            || other.knows_all
            || self.node == other.node
            || self.networks.iter().any(|own| {
                while theirs.next_if(|id| *id < own).is_some() {}
                theirs.peek() == Some(&own)
            })
    }
}

impl State {
    /// Returns what decides the peers of a node.
    pub fn peer_scope(&self, node: NodeId) -> PeerScope {
        let networks = self.lookups.networks_by_node.0.get(&node).cloned().unwrap_or_default();
        PeerScope { node, knows_all: self.knows_all_nodes(node), networks }
    }

    /// Returns a test for the nodes that `node` [knows](PeerScope::knows).
    pub fn known_to(&self, node: NodeId) -> impl Fn(NodeId) -> bool {
        let own = self.peer_scope(node);
        move |other| own.knows_all || own.knows(&self.peer_scope(other))
    }

    /// Returns the networks that a node's live tasks are attached to: sorted, once for each task.
    pub fn networks_of_node(&self, node: NodeId) -> &[NetworkId] {
        self.lookups.networks_by_node.get(node)
    }

    /// Returns the nodes with live tasks on a network.
    pub fn nodes_of_network(&self, network: NetworkId) -> BTreeSet<NodeId> {
        self.tasks_of_network(network).filter_map(|task| live_node(task)).collect()
    }

    /// Returns true for managers, and for nodes that accept published ports.
    pub fn knows_all_nodes(&self, node: NodeId) -> bool {
        self.is_ingress_node(node) || self.node(node).is_some_and(|node| node.manager.is_some())
    }

    /// Returns the nodes that know all others while published ports are limited to ingress nodes.
    pub fn hubs(&self) -> impl Iterator<Item = NodeId> {
        let managers = self.managers().map(|node| node.id);
        managers.filter(move |id| self.knows_all_nodes(*id)).chain(self.ingress_nodes())
    }
}
