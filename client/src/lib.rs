//! Client library for the cluster's API: connections, contexts and retries. The command line, the
//! Docker API server and the console are built on it.
#![forbid(unsafe_code)]

mod connection;
pub mod contexts;
mod stale_reads;
pub mod task_stream;
pub mod text_file;

pub use connection::{Client, Control, RequestError, Unreachable, default_socket, is_denied};
