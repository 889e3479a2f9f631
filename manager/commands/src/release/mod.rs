//! Stores the releases of stacks, and rolls them out. See `docs/internals/releases.md`.
//!
//! `submit` and `rollback` make a release. On the leader, `advance` decides its next transaction:
//! `step` writes one service as its author would, and `verdict` says whether that service works.
//! All of them are pure; `handlers` and `leader_loop` commit what they decide.

pub mod advance;
pub mod commands;
pub mod error;
pub mod history;
pub mod listing;
pub mod members;
mod pacing;
pub mod requests;
pub mod rollback;
mod start;
pub mod step;
pub mod submit;
pub mod verdict;
