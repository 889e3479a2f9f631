//! Stores the releases of stacks, and rolls them out. See `docs/internals/releases.md`.
//!
//! `submit` and `rollback` make a release. On the leader, `advance` decides its next transaction:
//! `step` writes one service as its author would, and `verdict` says whether that service works.
//! `traffic` says the same of the routes, from `samples` of requests and `probes`.
//! `requests` has the entry points for users, and `controller::releases` that of the leader.

pub(crate) mod advance;
pub mod commands;
pub mod error;
mod error_rate;
pub mod history;
pub mod listing;
pub mod members;
mod new_volumes;
mod pacing;
pub mod probes;
mod pruning;
pub(crate) mod replaced_secrets;
pub mod requests;
pub mod rollback;
pub mod samples;
mod start;
mod step;
pub mod step_order;
mod step_tasks;
mod submit;
mod traffic;
pub mod verdict;
mod versions;
