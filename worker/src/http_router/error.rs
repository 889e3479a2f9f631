//! Defines the errors of the HTTP router's process.

use std::io;
use std::path::PathBuf;

/// Errors of the router process. It is restarted after each of them.
#[derive(Debug, thiserror::Error)]
pub enum RouterError {
    /// The process cannot be started.
    #[error("failed to start the HTTP router in {}", dir.display())]
    Start {
        /// The directory of its files.
        dir: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// The process exited.
    #[error("the HTTP router exited: {0}")]
    Ended(String),
    /// The process is running but unresponsive.
    #[error("the HTTP router {0}")]
    Stuck(&'static str),
    /// The connection to the process failed, or carried an invalid report.
    #[error("cannot send routes to the HTTP router")]
    Link(#[source] io::Error),
}
