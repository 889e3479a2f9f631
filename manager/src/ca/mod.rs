//! Issues and renews node certificates: the certificate authority (CA) as a gRPC service.
//!
//! A join token is the only credential of a joining node, and grants exactly one role. Validating
//! it, consuming one of its uses, allocating the node's ID and numbers, and creating the node
//! object is a single transaction, so certificates exist only for nodes that are in the state. The
//! two default tokens are stored in full, so that they can be shown again; all others are stored as
//! a digest and shown once.

mod bootstrap;
mod nat_check;
mod offline_issue;
mod server;

#[cfg(test)]
mod tests;

pub use crate::ca::offline_issue::{CertifyError, certify, certify_host};
pub use bootstrap::{BootstrapError, BootstrapParams, BootstrappedCluster, bootstrap};
pub(crate) use server::CaService;
