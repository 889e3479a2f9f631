//! Defines issued join tokens, with expiry and a limit of uses, and the nodes that wait for
//! approval.

use crate::id::{JoinTokenId, NodeId};
use crate::object::{Meta, NodeDescription};
use crate::role::Role;
use crate::spec::{Availability, Labels};
use crate::time::Timestamp;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

/// An issued join token, as the state stores it: a digest that is enough to verify the token's
/// secret, but not to join. Has no `Serialize`, so that the digest is not shown by accident.
#[derive(Clone, PartialEq, Eq)]
pub struct IssuedToken {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// Token ID, derived from its secret.
    pub id: JoinTokenId,
    /// Role of nodes that join with it.
    pub role: Role,
    /// SHA-256 of its secret.
    pub sha256: [u8; 32],
    /// Display name; may be empty.
    pub name: String,
    /// Expiry; `None`: it does not expire.
    pub expires: Option<Timestamp>,
    /// Remaining uses; `None`: unlimited.
    pub uses_left: Option<u32>,
    /// Uses so far, including nodes that wait for approval.
    pub used: u32,
    /// Labels for nodes that join with it.
    pub labels: Labels,
    /// Nodes that join with it need approval by a user.
    pub approve: bool,
    /// Nodes that wait for approval or were rejected, oldest first.
    pub pending: Vec<PendingNode>,
}

/// A machine that asked to join and waits for approval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingNode {
    /// Derived from its public key; becomes its node ID when it is approved.
    pub id: NodeId,
    /// Description that it reported.
    pub description: NodeDescription,
    /// Underlay address for its VXLAN packets.
    pub data_addr: IpAddr,
    /// Advertised address of a future manager.
    pub advertise_addr: Option<SocketAddr>,
    /// Time of its first request.
    pub asked: Timestamp,
    /// Rejected. The record is kept so that the machine gets a clear error.
    pub rejected: bool,
    /// Availability that it will have.
    pub availability: Availability,
}

impl IssuedToken {
    /// Checks whether it has expired.
    pub fn has_expired(&self, now: Timestamp) -> bool {
        self.expires.is_some_and(|expires| expires <= now)
    }

    /// Checks whether its uses are exhausted.
    pub fn is_used_up(&self) -> bool {
        self.uses_left == Some(0)
    }

    /// Nodes that wait for approval.
    pub fn waiting(&self) -> impl Iterator<Item = &PendingNode> {
        self.pending.iter().filter(|node| !node.rejected)
    }
}

impl fmt::Debug for IssuedToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("IssuedToken")
            .field("meta", &self.meta)
            .field("id", &self.id)
            .field("role", &self.role)
            .field("name", &self.name)
            .field("expires", &self.expires)
            .field("uses_left", &self.uses_left)
            .field("used", &self.used)
            .field("labels", &self.labels)
            .field("approve", &self.approve)
            .field("pending", &self.pending)
            .finish_non_exhaustive()
    }
}
