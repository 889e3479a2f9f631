//! Streams task logs from agents to readers, through whichever managers hold the agents' sessions.

mod broker;
mod cluster;
mod follow;
mod gap;
mod subscription;
mod unread;

#[cfg(test)]
mod tests;

pub use broker::LogBroker;
pub use cluster::ClusterLogs;
pub use follow::{Followed, follow};

use futures::{Stream, StreamExt};
use std::pin::Pin;
use std::time::Duration;
use weft_proto::log_order::{in_order, past_first, without_past_end};
use weft_proto::{NodeId, TaskId, wire};

/// How long a new line waits for earlier lines from other nodes.
const FOLLOW_DELAY: Duration = Duration::from_millis(200);
/// How long a stored line waits, if all nodes report that they are still searching.
const SEARCH_DELAY: Duration = Duration::from_secs(60);
/// How long it waits otherwise.
const STORED_DELAY: Duration = Duration::from_secs(2);
/// Time for [`last_lines`], by which it can delay a notification.
const LAST_LINES_TIMEOUT: Duration = Duration::from_secs(5);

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
    /// Removed tasks to read, and the pattern.
    pub selection: wire::LogSelection,
    /// Look for removed tasks only on this node, instead of on all.
    pub node: Option<NodeId>,
}

impl LogQuery {
    /// Checks whether it selects removed tasks, whose output any node may have.
    fn asks_all_nodes(&self) -> bool {
        let wire::LogSelection { service_ids, stack, name, .. } = &self.selection;
        !(service_ids.is_empty() && stack.is_empty() && name.is_empty())
    }

    /// Merges the lines of several nodes by time.
    fn merge(&self, logs: Vec<LogLines>) -> LogLines {
        match (self.selection.ordered, self.follow) {
            (true, true) => past_first(logs, SEARCH_DELAY, FOLLOW_DELAY),
            (true, false) => without_past_end(past_first(logs, SEARCH_DELAY, FOLLOW_DELAY)),
            (false, true) => in_order(logs, FOLLOW_DELAY),
            (false, false) => in_order(logs, STORED_DELAY),
        }
    }
}

/// Reads logs of tasks on any node.
pub trait LogSource: Send + Sync {
    /// Streams the lines in the order of time. What cannot be read yields a line with a `note`,
    /// and the stream continues. Dropping the stream cancels the query.
    fn logs(&self, query: LogQuery) -> LogLines;
}

/// Reads the last lines of a task, also of a removed one. Empty if they cannot be read.
pub async fn last_lines(source: &dyn LogSource, task: TaskId, count: u32) -> Vec<String> {
    let listed = LogQuery { tasks: vec![task], tail: count, ..LogQuery::default() };
    let selection = wire::LogSelection { name: task.to_string(), ..Default::default() };
    let removed = LogQuery { selection, ..listed.clone() };
    let deadline = tokio::time::Instant::now() + LAST_LINES_TIMEOUT;
    let mut texts = Vec::new();
    for query in [listed, removed] {
        let mut lines = source.logs(query);
        while texts.len() < count as usize
            && let Ok(Some(line)) = tokio::time::timeout_at(deadline, lines.next()).await
        {
            if line.note.is_empty() && line.task_id == task.as_str() {
                texts.push(String::from_utf8_lossy(&line.line).into_owned());
            }
        }
        if !texts.is_empty() {
            break;
        }
    }
    texts
}

/// Builds a notice line that explains what could not be read.
fn note(node: impl ToString, text: String) -> wire::LogLine {
    wire::LogLine { node_id: node.to_string(), note: text, ..wire::LogLine::default() }
}
