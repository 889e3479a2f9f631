//! Keeps tombstones of removed nodes, and quarantines the addresses that their tasks may still use.

use super::State;
use std::sync::Arc;
use weft_proto::NodeId;
use weft_proto::object::RemovedNode;
use weft_proto::time::Timestamp;

/// Maximum number of tombstones. A removed node's certificate is rejected while it has one, and a
/// day of removals is far less. The oldest are dropped first, regardless of clocks.
const MAX_TOMBSTONES: usize = 4096;

/// Maximum number of removed nodes whose task addresses are quarantined, so that they are reused
/// last.
const MAX_QUARANTINED_NODES: usize = 64;

impl State {
    /// Adds a tombstone for a node that is about to be removed.
    pub(in crate::store) fn add_tombstone(&mut self, id: NodeId, at: Timestamp) {
        let Some(node) = self.nodes.get(&id) else {
            return;
        };
        let addresses = self
            .tasks_of_node(id)
            .filter(|task| !task.status.state.is_terminal())
            .flat_map(|task| task.addresses.iter());
        self.insert_tombstone(RemovedNode {
            id,
            hostname: node.description.hostname.clone(),
            number: node.number,
            at,
            addresses: addresses.map(|(network, addr)| (*network, *addr)).collect(),
        });
    }

    /// Removes the tombstone of a node that exists again.
    pub(in crate::store) fn remove_tombstone(&mut self, id: NodeId) {
        self.end_quarantine(id);
        if self.removed.remove_mut(&id) {
            self.removed_order =
                self.removed_order.iter().filter(|other| **other != id).copied().collect();
        }
    }

    /// Releases the addresses of a removed node's tasks.
    fn end_quarantine(&mut self, id: NodeId) {
        let Some(node) = self.removed.get(&id).filter(|n| !n.addresses.is_empty()) else {
            return;
        };
        let mut node = RemovedNode::clone(node);
        for address in std::mem::take(&mut node.addresses) {
            if self.quarantined.get(&address) == Some(&id) {
                self.quarantined.remove_mut(&address);
            }
        }
        self.removed.insert_mut(id, Arc::new(node));
    }

    pub(super) fn insert_tombstone(&mut self, node: RemovedNode) {
        self.remove_tombstone(node.id);
        self.removed_order.enqueue_mut(node.id);
        for address in &node.addresses {
            self.quarantined.insert_mut(*address, node.id);
        }
        self.removed.insert_mut(node.id, Arc::new(node));
        let long_ago = self.removed_order.len().checked_sub(MAX_QUARANTINED_NODES + 1);
        if let Some(id) = long_ago.and_then(|at| self.removed_order.iter().nth(at).copied()) {
            self.end_quarantine(id);
        }
        while self.removed_order.len() > MAX_TOMBSTONES {
            if let Some(oldest) = self.removed_order.peek().copied() {
                self.removed.remove_mut(&oldest);
            }
            self.removed_order.dequeue_mut();
        }
    }
}
