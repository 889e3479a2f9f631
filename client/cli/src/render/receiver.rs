//! Formats the receivers of notifications.

use crate::render::{table, time};
use serde::Serialize;
use std::time::Duration;
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// Receiver in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ReceiverRow {
    name: String,
    format: String,
    /// Empty for the whole cluster.
    stack: String,
    heartbeat_ms: Option<u64>,
    remind_ms: Option<u64>,
    /// It gets the last lines of tasks.
    logs: bool,
    /// Only their names.
    headers: Vec<String>,
    /// Recipients of emails.
    to: Vec<String>,
    /// Titles of the reported problems that are not over.
    problems: Vec<String>,
    /// Number of messages that it has yet to accept.
    waiting: u64,
    /// Empty unless deliveries fail.
    error: String,
    failing_since: Option<Timestamp>,
}

impl From<wire::ReceiverListing> for ReceiverRow {
    fn from(listing: wire::ReceiverListing) -> Self {
        let (heartbeat_ms, since_ms) = (listing.heartbeat_ms, listing.failing_since_ms);
        let options = listing.options.unwrap_or_default();
        ReceiverRow {
            name: listing.name,
            format: listing.format,
            stack: listing.stack,
            heartbeat_ms: (heartbeat_ms != 0).then_some(heartbeat_ms),
            remind_ms: (options.remind_ms != 0).then_some(options.remind_ms),
            logs: options.logs,
            headers: options.headers,
            to: options.to,
            problems: listing.problems,
            waiting: listing.waiting,
            error: listing.error,
            failing_since: (since_ms != 0).then(|| Timestamp::from_millis(since_ms)),
        }
    }
}

/// Formats the table of receivers.
pub(crate) fn table(rows: &[ReceiverRow], now: Timestamp) -> String {
    let line = |row: &ReceiverRow| {
        let gets = match (row.heartbeat_ms, row.stack.as_str()) {
            (Some(ms), _) => format!("heartbeat every {}", time::span(Duration::from_millis(ms))),
            (None, "") => "all problems".to_owned(),
            (None, stack) => format!("problems of stack {stack}"),
        };
        let logs = if row.logs { " with logs" } else { "" };
        let remind = row.remind_ms.map(Duration::from_millis).map(time::span);
        let gets =
            gets + logs + &remind.map(|it| format!(", again every {it}")).unwrap_or_default();
        let error = match row.failing_since {
            Some(since) => format!("{} (began {})", row.error, time::ago(now, since)),
            None => row.error.clone(),
        };
        let (problems, waiting) = (row.problems.len().to_string(), row.waiting.to_string());
        [row.name.clone(), row.format.clone(), gets, problems, waiting, error]
    };
    table::table(["NAME", "FORMAT", "GETS", "PROBLEMS", "WAITING", "ERROR"], rows.iter().map(line))
}
