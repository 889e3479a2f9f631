//! Membership, certificates, users and the replicated state.

pub(crate) mod autolock;
pub(crate) mod certs;
pub(crate) mod consistency;
pub(crate) mod convergence;
pub(crate) mod dispatch;
pub(crate) mod encryption_at_rest;
pub(crate) mod floods;
pub(crate) mod invalid_input;
pub(crate) mod large_cluster;
pub(crate) mod membership;
pub(crate) mod recovery;
pub(crate) mod sick_machines;
mod sign_in;
mod tokens;
pub(crate) mod users;
pub(crate) mod worker_isolation;
