//! Stores the releases of stacks, and rolls them out. See `docs/internals/releases.md`.
//!
//! `submit` and `rollback` make a release. On the leader, `advance` decides its next transaction:
//! `step` writes one service as its author would, and `verdict` says whether that service works.
//! All of them are pure; `handlers` and `leader_loop` commit what they decide.

mod advance;
mod commands;
pub(super) mod error;
pub(super) mod handlers;
mod history;
pub(super) mod leader_loop;
mod listing;
mod members;
mod pacing;
mod rollback;
mod start;
mod step;
mod submit;
mod verdict;
