//! Defines the tombstone of a removed node.

use crate::addr::NodeNumber;
use crate::id::{NetworkId, NodeId};
use crate::time::Timestamp;
use std::net::IpAddr;

/// Tombstone of a removed node. Its certificate may be valid for another day and its tasks may
/// still run, so the node is rejected by its ID, and its addresses are quarantined before they are
/// reused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovedNode {
    /// Node ID; never reused.
    pub id: NodeId,
    /// Host name, for display.
    pub hostname: String,
    /// Number that selected its /24 of the ingress pool.
    pub number: NodeNumber,
    /// Time of removal, by the proposer's clock.
    pub at: Timestamp,
    /// Quarantined addresses of its tasks; empty when the quarantine has ended.
    pub addresses: Vec<(NetworkId, IpAddr)>,
}
