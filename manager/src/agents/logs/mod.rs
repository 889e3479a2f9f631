//! Streams task logs from agents to readers, through whichever managers hold the agents' sessions.

mod broker;
mod cluster;
mod follow;
mod subscription;

#[cfg(test)]
mod tests;

pub use broker::LogBroker;
pub use cluster::ClusterLogs;
pub use follow::{Followed, follow};

use futures::Stream;
use std::pin::Pin;
use std::time::Duration;
use weft_proto::{TaskId, wire};

/// Stream of log lines. Dropping it cancels the query everywhere.
pub type LogLines = Pin<Box<dyn Stream<Item = wire::LogLine> + Send>>;

/// Selects the tasks and lines to read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogQuery {
    /// Tasks to read.
    pub tasks: Vec<TaskId>,
    /// Continue with new lines until the reader goes away.
    pub follow: bool,
    /// Number of last lines of each task; ignored if `all`.
    pub tail: u32,
    /// All lines that are kept.
    pub all: bool,
    /// Only lines written at or after this time, in milliseconds since the Unix epoch.
    pub since_ms: i64,
    /// Only lines written at or before this time; 0: no limit.
    pub until_ms: i64,
}

impl LogQuery {
    /// Returns how long a line waits for earlier lines from other nodes; shorter when following.
    fn merge_delay(&self) -> Duration {
        Duration::from_millis(if self.follow { 200 } else { 2_000 })
    }
}

/// Reads logs of tasks on any node.
pub trait LogSource: Send + Sync {
    /// Streams the lines in the order of time. What cannot be read yields a line with a `note`,
    /// and the stream continues. Dropping the stream cancels the query.
    fn logs(&self, query: LogQuery) -> LogLines;
}

/// Builds a notice line that explains what could not be read.
fn note(node: impl ToString, text: String) -> wire::LogLine {
    wire::LogLine { node_id: node.to_string(), note: text, ..wire::LogLine::default() }
}
