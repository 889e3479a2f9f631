//! Checks consistency: records what clients of a cluster observed, and whether it is linearizable.
//!
//! A [`Recorder`] records operations on registers as they begin and end, and the events of watch
//! streams. The recording is written as lines of JSON, so that a run can be stored and checked
//! again:
//!
//! ```text
//! {"at":120,"op":7,"client":3,"key":"a","invoke":{"write":"x"}}
//! {"at":125,"op":7,"return":"done"}
//! {"watcher":2,"seen":{"changes":{"revision":9,"changes":[{"key":"a","value":"x"}]}}}
//! ```
//!
//! [`linearizable`] looks for an order of the operations that a single register could have served,
//! key by key. [`ChangeLog`] and [`check_stream`] check watch streams: in order, without gaps or
//! duplicates, and equal to the changes of the state.
//!
//! This crate does not depend on the product, so that it can check simulated and real runs alike.
#![forbid(unsafe_code)]

mod change_log;
mod history;
mod linearizable;
mod operation;
mod recorder;
mod recording;
mod register;
mod visited;
mod watch;

pub use change_log::ChangeLog;
pub use history::History;
pub use linearizable::{DEFAULT_BUDGET, Problem, Summary, linearizable};
pub use operation::{Action, ClientId, OpId, Operation, Outcome, Value};
pub use recorder::{Pending, Recorder};
pub use recording::{LineError, Recording};
pub use watch::{Change, Stream, StreamProblem, WatchEvent, WatcherId, check_stream};
