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
    /// The nodes that have answered since the daemon started.
    pub answered: Answered,
    /// The nodes that answer small probes, but not those of the full MTU.
    pub small_mtu: BTreeSet<NodeId>,
}

/// The nodes that this one is known to have reached.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Answered {
    /// None yet.
    #[default]
    Nobody,
    /// These have answered a probe.
    Nodes(BTreeSet<NodeId>),
    /// Any one counts: in a large cluster, only a few are probed. Also if none can be.
    Presumed,
}

impl Answered {
    /// Checks whether a node is among them.
    pub fn contains(&self, node: NodeId) -> bool {
        match self {
            Self::Nobody => false,
            Self::Nodes(nodes) => nodes.contains(&node),
            Self::Presumed => true,
        }
    }

    /// Adds a node. Returns whether it is new.
    pub(super) fn insert(&mut self, node: NodeId) -> bool {
        match self {
            Self::Nobody => {
                *self = Self::Nodes(BTreeSet::from([node]));
                true
            }
            Self::Nodes(nodes) => nodes.insert(node),
            Self::Presumed => false,
        }
    }

    /// Counts all nodes from now on. Returns whether that is new.
    pub(super) fn presume(&mut self) -> bool {
        std::mem::replace(self, Self::Presumed) != Self::Presumed
    }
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
