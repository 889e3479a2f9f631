//! Instantiates openraft's type configuration, and gives short names to the types used here.

use crate::log::reversion::Watermarks;
use crate::member::{Member, RaftId};
use crate::runtime::Runtime;
use crate::snapshot::SnapshotFile;
use crate::state_machine::Adapter;
use bytes::Bytes;
use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use weft_proto::NodeId;

/// An opaque command. The bytes are shared: the log, the writer and every follower's stream hold
/// the same copy. The content may be secret, so neither `Debug` nor `Display` shows it.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Command {
    pub(crate) bytes: Bytes,
    /// The durable watermarks that the leader knew when it wrote this entry.
    pub(crate) marks: Arc<Watermarks>,
}

/// Creates a command without watermarks.
impl From<Vec<u8>> for Command {
    fn from(bytes: Vec<u8>) -> Self {
        Command { bytes: bytes.into(), marks: Arc::default() }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command of {} bytes", self.bytes.len())
    }
}

impl fmt::Debug for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// Address and node id of a member, as recorded in the replicated membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Peer {
    pub(crate) node_id: NodeId,
    pub(crate) addr: SocketAddr,
}

impl Peer {
    pub(crate) fn member(self, raft_id: RaftId) -> Member {
        Member { raft_id, node_id: self.node_id, addr: self.addr }
    }
}

impl From<Member> for Peer {
    fn from(member: Member) -> Self {
        Peer { node_id: member.node_id, addr: member.addr }
    }
}

/// Needed because openraft's storage test suite makes up members of its own.
#[cfg(test)]
impl Default for Peer {
    fn default() -> Self {
        Peer { node_id: NodeId::from_entropy(0), addr: SocketAddr::from(([127, 0, 0, 1], 1)) }
    }
}

openraft::declare_raft_types!(
    pub(crate) TypeConfig:
        D = Command,
        R = Vec<u8>,
        NodeId = RaftId,
        Node = Peer,
        AsyncRuntime = Runtime,
);

pub(crate) type Raft = openraft::Raft<TypeConfig, Adapter>;
pub(crate) type LeaderId = openraft::alias::LeaderIdOf<TypeConfig>;
pub(crate) type LogId = openraft::alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = openraft::alias::VoteOf<TypeConfig>;
pub(crate) type Entry = openraft::alias::EntryOf<TypeConfig>;
pub(crate) type Payload = openraft::alias::PayloadOf<TypeConfig>;
pub(crate) type Membership = openraft::Membership<RaftId, Peer>;
pub(crate) type StoredMembership = openraft::alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = openraft::alias::SnapshotMetaOf<TypeConfig>;
pub(crate) type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotFile>;
pub(crate) type Metrics = openraft::RaftMetrics<TypeConfig>;
pub(crate) type ServerMetrics = openraft::metrics::RaftServerMetrics<TypeConfig>;
pub(crate) type RpcError = openraft::errors::RPCError<TypeConfig>;
