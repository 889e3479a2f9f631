//! Tells whether the probed nodes answer.

use std::collections::BTreeMap;
use weft_proto::NodeId;

/// The nodes that are probed.
pub type PeerHealth = BTreeMap<NodeId, PeerState>;

/// A node that is probed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerState {
    /// Its host name.
    pub hostname: String,
    /// False while it gets no new connections from here.
    pub answers: bool,
}
