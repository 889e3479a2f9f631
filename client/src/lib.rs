//! Client library for the cluster's API: connections, contexts and retries. The command line, the
//! Docker API server and the console are built on it. The feature `test-util` adds a fake cluster
//! for their tests.
//!
//! Its public items are stable, except for that feature and for what is hidden from this documentation.
#![forbid(unsafe_code)]

mod connection;
pub mod contexts;
#[doc(hidden)]
pub mod convergence;
pub mod drain;
pub mod env;
mod error;
#[cfg(test)]
mod failover_tests;
#[cfg(feature = "test-util")]
pub mod fake;
#[doc(hidden)]
pub mod in_use;
pub mod logs;
mod pushback;
pub mod release;
mod retry;
pub mod route_stats;
pub mod service_change;
#[doc(hidden)]
pub mod settings;
pub mod ssh;
mod stale_reads;
pub mod task_stream;
pub mod terminal_text;
pub mod text_file;
pub mod time_point;
pub mod volume_job;
#[doc(hidden)]
pub mod watch;

pub use connection::{Client, Control, default_socket};
pub use error::{RequestError, Unreachable, is_denied, is_transient};
pub use pushback::RetryingChannel;
pub use stale_reads::{STALE, stale_read};
