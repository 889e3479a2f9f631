//! Finds the nodes that join or leave networks in a step, and shares what their sessions and those
//! of the other members need. Pure.

use crate::agents::dispatcher::assignment::{networks_of, of_network};
use crate::agents::dispatcher::encoded::Changes;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};
use weft_core::network::keys::Contact;
use weft_core::store::{PeerScope, State};
use weft_proto::{NetworkId, NodeId};

/// The change of the nodes on one network.
#[derive(Debug, Default)]
pub(super) struct MembershipDelta {
    /// Nodes that have joined or left.
    pub(super) moved: Vec<Arc<Neighbor>>,
    /// Nodes that are on it afterwards.
    pub(super) members: Vec<Arc<Neighbor>>,
    upserts: OnceLock<Changes>,
    removals: OnceLock<Changes>,
}

/// A node that others may begin or cease to know. It is looked up once for all of them.
#[derive(Debug)]
pub(super) struct Neighbor {
    pub(super) id: NodeId,
    before: PeerScope,
    now: PeerScope,
    /// `None` if it has no public key.
    pub(super) contact: Option<Contact>,
    /// Its encoded record, once a session has needed that.
    pub(super) record: OnceLock<Bytes>,
}

impl Neighbor {
    pub(super) fn of(old: &State, new: &State, id: NodeId) -> Self {
        Neighbor {
            id,
            before: old.peer_scope(id),
            now: new.peer_scope(id),
            contact: new.node(id).and_then(|node| Some((node.tunnel_key?, node.data_addr))),
            record: OnceLock::new(),
        }
    }

    /// Returns whether the two knew each other, and whether they do now.
    pub(super) fn knows(&self, other: &Neighbor) -> (bool, bool) {
        (self.before.knows(&other.before), self.now.knows(&other.now))
    }
}

impl MembershipDelta {
    /// Returns the changes by network. `nodes` has all whose networks differ.
    pub(super) fn all(
        old: &State,
        new: &State,
        nodes: &BTreeSet<NodeId>,
    ) -> BTreeMap<NetworkId, MembershipDelta> {
        let mut all: BTreeMap<NetworkId, MembershipDelta> = BTreeMap::new();
        let mut found = BTreeMap::new();
        let mut neighbor = |id| {
            Arc::clone(found.entry(id).or_insert_with(|| Arc::new(Neighbor::of(old, new, id))))
        };
        for node in nodes {
            for id in networks_of(old, *node).symmetric_difference(&networks_of(new, *node)) {
                all.entry(*id).or_default().moved.push(neighbor(*node));
            }
        }
        for (id, delta) in &mut all {
            delta.members = new.nodes_of_network(*id).into_iter().map(&mut neighbor).collect();
        }
        all
    }

    /// Returns the changes for a node that has joined.
    pub(super) fn joined(&self, new: &State, id: NetworkId) -> &Changes {
        self.upserts.get_or_init(|| of_network(new, id).map(|one| (one.key(), Some(one))).collect())
    }

    /// Returns the changes for a node that has left.
    pub(super) fn left(&self, old: &State, id: NetworkId) -> &Changes {
        self.removals.get_or_init(|| of_network(old, id).map(|one| (one.key(), None)).collect())
    }
}
