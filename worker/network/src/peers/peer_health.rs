//! Describes whether the probed nodes are reachable.

use std::collections::{BTreeMap, BTreeSet};
use weft_proto::NodeId;

/// What a node knows about its peers without the managers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerHealth {
    /// The nodes that are probed.
    pub nodes: BTreeMap<NodeId, PeerState>,
    /// What they have said, and this node's own dead tasks.
    pub news: super::News,
}

impl PeerHealth {
    /// Lists the nodes that do not answer.
    pub fn unresponsive(&self) -> BTreeSet<NodeId> {
        self.nodes.iter().filter(|(_, peer)| !peer.answers).map(|(node, _)| *node).collect()
    }
}

/// A node that is probed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerState {
    /// Its host name.
    pub hostname: String,
    /// False while it is unresponsive, and gets no new connections from this node.
    pub answers: bool,
}
