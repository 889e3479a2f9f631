//! The rules of deployments that managers and clients share: what differs between two specs, what a
//! service needs to get a new one, and whether it has converged. Pure.
#![forbid(unsafe_code)]

mod changes;
pub mod invalid_field;
pub mod offline;
pub mod ownership;
pub mod plan;
pub mod progress;
pub mod replica;

pub use changes::{changes, changes_with_versions, leaves};
