//! Identifies the members of the Raft cluster.

use std::fmt;
use std::net::SocketAddr;
use weft_proto::NodeId;

/// Raft ID of a member. Never reused within a cluster: a machine that lost its disk, or left and
/// rejoins, gets a new ID, because the votes it cast under the old one may be lost.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RaftId(pub u64);

impl fmt::Display for RaftId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

impl From<u64> for RaftId {
    fn from(id: u64) -> Self {
        RaftId(id)
    }
}

/// A member and how to reach it, as the replicated membership records it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Member {
    /// The member's Raft id.
    pub raft_id: RaftId,
    /// The node, which the member's certificate must name.
    pub node_id: NodeId,
    /// Address on which its [`crate::RaftService`] is served.
    pub addr: SocketAddr,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "member {} ({} at {})", self.raft_id, self.node_id.short(), self.addr)
    }
}
