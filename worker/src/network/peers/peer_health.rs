//! Describes whether the probed nodes are reachable.

use std::collections::BTreeMap;
use weft_proto::NodeId;

/// The nodes that are probed.
pub type PeerHealth = BTreeMap<NodeId, PeerState>;

/// A node that is probed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerState {
    /// Its host name.
    pub hostname: String,
    /// False while it is unresponsive, and gets no new connections from this node.
    pub answers: bool,
}
