//! Authorizes gRPC calls by role (RBAC): one permission table, default deny, checked before a call
//! reaches its service.

mod layer;
mod stream_revocation;
mod table;

#[cfg(test)]
mod tests;

pub use layer::{Authorize, AuthorizeLayer};
pub use stream_revocation::RevocableBody;
pub use table::{authorize, authorize_stack, rpcs};

use futures::future::BoxFuture;
use std::fmt;
use std::sync::Arc;
use weft_core::caller::Grant;
use weft_pki::UserProof;
use weft_proto::console_caller::SessionToken;
use weft_proto::object::UserRole;
use weft_proto::{Name, NodeId};

/// Looks up the current permissions of managers and users.
pub trait Directory: Send + Sync {
    /// Checks that a node with a manager certificate is still a manager. An unknown node counts as
    /// one, since this replica may be behind.
    fn is_manager(&self, node: NodeId) -> bool;

    /// Returns the current permissions of an authenticated user; `None` when there is no such user,
    /// or the key is another one.
    fn grant(&self, user: &UserProof) -> Option<Grant>;

    /// Checks whether a user signs in at an issuer.
    fn signs_in(&self, _user: &Name) -> bool {
        false
    }

    /// Resolves as soon as the user's permissions differ from `grant`.
    fn grant_changed(&self, user: Arc<UserProof>, grant: Grant) -> BoxFuture<'static, ()>;
}

/// Looks up the current permissions of the console's sessions.
pub trait SessionDirectory: Send + Sync {
    /// Returns the permissions of the session's user; `None` if there is no such session.
    fn grant(&self, session: &SessionToken) -> Option<Grant>;

    /// Resolves as soon as the session ends, or its permissions differ from `grant`.
    fn grant_changed(&self, session: SessionToken, grant: Grant) -> BoxFuture<'static, ()>;
}

/// Identifies a caller by how its connection was authenticated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Caller {
    /// A local process that can open the daemon's socket.
    LocalSocket,
    /// A node with a manager certificate.
    Manager,
    /// A node with a worker certificate.
    Worker,
    /// A user, with the role stored in the state.
    User(UserRole),
    /// A client without a certificate, as every node is before it joins.
    Anonymous,
    /// The shared console, for a browser that is not signed in.
    Browser,
}

impl fmt::Display for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Caller::LocalSocket => f.write_str("the local socket"),
            Caller::Manager => f.write_str("a manager"),
            Caller::Worker => f.write_str("a worker"),
            Caller::User(role) => write!(f, "users of role {role}"),
            Caller::Anonymous => f.write_str("a caller without a certificate"),
            Caller::Browser => f.write_str("a browser without a session"),
        }
    }
}

/// Explains why a call is denied.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Denied {
    /// The call needs a certificate, and the caller has none.
    #[error("{path} needs a certificate: join the cluster first (weft cluster join)")]
    Unauthenticated {
        /// The RPC.
        path: String,
    },
    /// The call needs a session of the console, and the caller has none.
    #[error("you are not signed in")]
    SignedOut,
    /// The certificate is not that of a session of its user.
    #[error("your session has ended: run \"weft login\" with the same context")]
    SessionEnded,
    /// The call is not available to sessions of the console.
    #[error("{path} is not permitted in the console: use the command line")]
    NotInConsole {
        /// What the RPC does.
        path: String,
    },
    /// The certificate is that of an unknown or removed user.
    #[error(
        "user {name} was removed from this cluster, or got another bundle since: ask an admin for a \
         new one (weft user renew {name}, or weft user create {name})"
    )]
    UnknownUser {
        /// User name in the certificate.
        name: Name,
    },
    /// The call is not available to users limited to a stack.
    #[error(
        "{path} is not permitted for users limited to a stack, and you are limited to {stack}: \
         ask a user without that limit"
    )]
    OtherThanStack {
        /// What the RPC does.
        path: String,
        /// The stack.
        stack: Name,
    },
    /// The caller's role lacks the permission.
    #[error("{path} is not permitted for {caller}{remedy}")]
    Forbidden {
        /// What the RPC does.
        path: String,
        /// The caller.
        caller: Caller,
        /// Advice for the user; empty, or starting with a separator.
        remedy: &'static str,
    },
    /// There is no such RPC.
    #[error("unknown RPC {path}: run the same release on all nodes")]
    Unknown {
        /// The RPC.
        path: String,
    },
}
