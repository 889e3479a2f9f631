//! Stores the releases of stacks, and rolls them out. See `docs/internals/releases.md`.
//!
//! `submit` and `rollback` make a release. On the leader, `advance` decides its next transaction
//! in a `round`, which goes through `judging`, `turn`, `pruning` and `conclusion`, and fills a `batch`.
//! `step` writes one service as its author would, and `verdict` says whether that service works.
//! `traffic` says the same of the routes, from `samples` of requests and `probes`.
//! `requests` has the entry points for users, and `controller::releases` that of the leader.

pub(crate) mod advance;
pub(crate) mod batch;
pub mod commands;
mod conclusion;
pub mod error;
mod error_rate;
pub mod history;
mod judging;
pub mod listing;
mod meanwhile;
pub mod members;
mod new_volumes;
mod pacing;
pub mod probes;
mod pruning;
mod relations;
pub(crate) mod replaced_secrets;
mod replacement;
pub mod requests;
pub mod rollback;
mod round;
pub mod samples;
mod start;
mod step;
pub mod step_order;
mod step_tasks;
mod submit;
mod successors;
mod traffic;
mod turn;
pub mod verdict;
mod versions;
