//! Describes the managers and their Raft roles to the API.

use crate::consensus::propose::BoxFuture;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use weft_core::membership::quorum::BrokenLinks;
use weft_proto::NodeId;
use weft_proto::wire::ManagerMember;

/// Reports what this manager currently knows about its peers.
pub trait Members: Send + Sync {
    /// Returns the node of this manager.
    fn this_node(&self) -> NodeId;

    /// Returns the leader's node; `None` while there is no leader.
    fn leader(&self) -> Option<NodeId>;

    /// Returns all members, voters and learners.
    fn members(&self) -> Vec<ManagerMember>;

    /// Asks the reachable members which of them they do not reach. All other methods answer from memory.
    fn broken_links(&self) -> BoxFuture<'_, BrokenLinks> {
        Box::pin(async { BrokenLinks::new() })
    }

    /// Makes consensus call the member with this Raft ID at an address that is not recorded yet.
    fn call_at(&self, _raft_id: u64, _addr: SocketAddr) {}

    /// Returns true if consensus calls it at such an address.
    fn has_moved(&self, _raft_id: u64) -> bool {
        false
    }

    /// Returns the revision that each node's kernel has applied, as last reported; `None` while
    /// that is not known here.
    fn applied(&self) -> Option<BTreeMap<NodeId, u64>> {
        None
    }

    /// Returns the nodes that must still confirm a new data-plane key before it is used.
    fn keys_awaited(&self) -> Vec<NodeId> {
        Vec::new()
    }
}
