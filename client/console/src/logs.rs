//! Streams the logs of stacks, services and tasks.

use crate::error::Result;
use crate::json;
use crate::state::{Console, User};
use crate::stream::Transport;
use axum::Router;
use axum::body::Bytes;
use axum::extract::Query;
use axum::response::Response;
use axum::routing::get;
use futures::StreamExt;
use serde::{Deserialize, Serialize};
use tonic::Status;
use weft_proto::{log_pattern, wire};

/// Maximum number of lines in one chunk.
const CHUNK_LINES: usize = 256;

pub(crate) fn routes() -> Router<Console> {
    Router::new().route("/api/logs", get(logs))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct LogsQuery {
    /// A service or task.
    target: String,
    /// Takes the place of `target`.
    stack: String,
    /// Text that lines must have, in any case. Nodes search for it.
    search: String,
    /// In milliseconds of Unix time, like `until`; 0 for no limit.
    since: i64,
    until: i64,
    /// Number of past lines per task.
    tail: u32,
    /// `false` ends the stream after the past lines.
    follow: Option<bool>,
}

/// A line of output, or a note about it.
#[derive(Debug, PartialEq, Serialize)]
struct Line {
    task: String,
    task_id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    node_id: String,
    at: i64,
    /// Written to standard error.
    err: bool,
    text: String,
    /// A message from Weft, not from the task.
    #[serde(skip_serializing_if = "String::is_empty")]
    note: String,
    /// `missing`, `back`, `replaced`, `past-end`, or `error` if the stream has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    mark: Option<&'static str>,
}

impl From<Result<wire::LogLine, Status>> for Line {
    fn from(line: Result<wire::LogLine, Status>) -> Self {
        let mark = match line.as_ref().map(wire::LogLine::mark) {
            Ok(wire::LogMark::Unspecified) => None,
            Ok(wire::LogMark::Missing | wire::LogMark::Unreached) => Some("missing"),
            Ok(wire::LogMark::Back) => Some("back"),
            Ok(wire::LogMark::Replaced) => Some("replaced"),
            Ok(wire::LogMark::PastEnd) => Some("past-end"),
            Err(_) => Some("error"),
        };
        let line = line.unwrap_or_else(|status| wire::LogLine {
            note: format!("the logs ended: {}", status.message()),
            ..wire::LogLine::default()
        });
        let is_back = line.mark() == wire::LogMark::Back;
        Line {
            task: line.task_name,
            task_id: line.task_id,
            node_id: line.node_id,
            at: line.at_ms,
            err: line.stderr,
            text: String::from_utf8_lossy(&line.line).trim_end_matches('\n').to_owned(),
            // The page withdraws its warning about the node, and shows nothing in its place.
            note: if is_back { String::new() } else { line.note },
            mark,
        }
    }
}

async fn logs(
    user: User,
    Query(query): Query<LogsQuery>,
    transport: Transport,
) -> Result<Response> {
    let request = wire::ServiceLogsRequest {
        target: query.target,
        stack: query.stack,
        grep: match query.search.as_str() {
            "" => String::new(),
            text => log_pattern::plain_text(text),
        },
        since_ms: query.since,
        until_ms: query.until,
        marks: true,
        follow: query.follow.unwrap_or(true),
        tail: query.tail,
        ..wire::ServiceLogsRequest::default()
    };
    let control = user.cluster.control().await?;
    let lines = weft_client::logs::open(control, request).await?.ready_chunks(CHUNK_LINES);
    let lines = lines.map(|lines| {
        let lines = lines.into_iter().map(|line| json::line(&Line::from(line)));
        Bytes::from(lines.collect::<Vec<_>>().concat())
    });
    Ok(transport.send(lines.take_until(Box::pin(user.session_ended()))))
}
