//! Finds what a change of the state means for tunnels, once for all nodes.

use crate::network::keys::tunnels::{
    AssignmentChange, End, Tunnels, encrypts_mesh, is_encrypted, nodes_on,
};
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::NodeId;
use weft_proto::object::ObjectKey;

/// The part of a change that concerns tunnels.
#[derive(Debug, Default)]
pub struct TunnelDelta {
    /// The key ring has changed.
    ring: bool,
    /// The nodes that differ as ends of tunnels, before and after.
    pub(super) ends: BTreeMap<NodeId, [Option<End>; 2]>,
}

impl TunnelDelta {
    /// Computes the delta from `old` to `new`; `changed` has every object that differs.
    pub fn of(old: &State, new: &State, changed: &BTreeSet<ObjectKey>) -> TunnelDelta {
        let mesh = encrypts_mesh(new);
        let mut nodes = BTreeSet::new();
        if encrypts_mesh(old) != mesh {
            nodes.extend(old.nodes().chain(new.nodes()).map(|node| node.id));
        }
        for key in changed {
            if let ObjectKey::Node(id) = key {
                nodes.insert(*id);
            } else if mesh {
                // All nodes are peers, wherever tasks are.
            } else if let ObjectKey::Task(id) = key {
                let hosts = [old, new].into_iter().filter_map(|state| state.task(*id)?.node);
                nodes.extend(
                    hosts.filter(|id| old.networks_of_node(*id) != new.networks_of_node(*id)),
                );
            } else if let ObjectKey::Network(id) = key
                && is_encrypted(old, *id) != is_encrypted(new, *id)
            {
                nodes.extend(nodes_on(old, *id).into_iter().chain(nodes_on(new, *id)));
            }
        }
        let ends = nodes
            .into_iter()
            .map(|node| (node, [End::of(old, node), End::of(new, node)]))
            .filter(|(_, [was, is])| was != is)
            .collect();
        TunnelDelta { ring: changed.contains(&ObjectKey::KeyRing), ends }
    }

    /// Returns true if the change concerns no node's tunnels.
    pub fn is_empty(&self) -> bool {
        !self.ring && self.ends.is_empty()
    }

    /// Returns true if the change concerns only the tunnels to such nodes.
    pub fn changes_only(&self, such: impl Fn(NodeId) -> bool) -> bool {
        !self.ring && self.ends.keys().copied().all(such)
    }

    /// Returns true if [`TunnelDelta::for_node`] may have to look at every peer of `node`.
    pub fn may_change_all_of(&self, node: NodeId) -> bool {
        self.ring || self.ends.contains_key(&node)
    }

    /// Returns the assignments of `node` that differ between the states of [`TunnelDelta::of`].
    pub fn for_node(&self, old: &State, new: &State, node: NodeId) -> Vec<AssignmentChange> {
        if self.is_empty() {
            return Vec::new();
        }
        let (old, new) = (Tunnels::of(old, node), Tunnels::of(new, node));
        Tunnels::changes(old.as_ref(), new.as_ref(), &self.ends)
    }
}
