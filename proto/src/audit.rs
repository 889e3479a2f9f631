//! Defines the records of the audit log: which user or node changed what.

use crate::id::ServiceId;
use crate::time::Timestamp;

/// Maximum length of each field of an [`Actor`], in bytes: enough for the longest identity, or a
/// sentence.
pub const ACTOR_TEXT: usize = 256;

/// The caller that causes a change, and the RPC used. These fields are for display and search only;
/// authorization never depends on them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Actor {
    /// Identity: that of the client certificate, `local/uid/N` for callers of a node's socket, or
    /// `token/ROLE` for a joining node.
    pub identity: String,
    /// Origin of the call: an address, or the socket of a node.
    pub origin: String,
    /// RPC, as in `Control/CreateService`.
    pub call: String,
    /// Summary of the change, as in `created service web`.
    pub summary: String,
}

/// An entry of the audit log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuditRecord {
    /// Revision at which the change was applied: the version of every object it wrote.
    pub revision: u64,
    /// Time at which it was proposed.
    pub at: Timestamp,
    /// Caller and summary.
    pub actor: Actor,
    /// The service that it has removed, which leaves no object with that revision.
    pub removed_service: Option<ServiceId>,
}
