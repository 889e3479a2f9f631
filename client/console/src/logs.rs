//! Streams the logs of services and tasks.

use crate::error::Result;
use crate::json;
use crate::state::{Console, User};
use axum::Router;
use axum::body::Bytes;
use axum::extract::Query;
use axum::response::Response;
use axum::routing::get;
use futures::StreamExt;
use serde::{Deserialize, Serialize};
use tonic::Status;
use weft_proto::wire;

/// Maximum number of lines in one chunk.
const CHUNK_LINES: usize = 256;

pub(crate) fn routes() -> Router<Console> {
    Router::new().route("/api/logs", get(logs))
}

#[derive(Debug, Deserialize)]
struct LogsQuery {
    /// A service or task.
    target: String,
    /// Number of past lines per task.
    tail: u32,
    /// `false` ends the stream after the past lines.
    follow: Option<bool>,
}

/// A line of output, or a note about it.
#[derive(Debug, PartialEq, Serialize)]
struct Line {
    task: String,
    at: i64,
    /// Written to standard error.
    err: bool,
    text: String,
    /// A message from Weft, not from the task.
    #[serde(skip_serializing_if = "String::is_empty")]
    note: String,
}

impl From<Result<wire::LogLine, Status>> for Line {
    fn from(line: Result<wire::LogLine, Status>) -> Self {
        let line = line.unwrap_or_else(|status| wire::LogLine {
            note: format!("the logs ended: {}", status.message()),
            ..wire::LogLine::default()
        });
        Line {
            task: line.task_name,
            at: line.at_ms,
            err: line.stderr,
            text: String::from_utf8_lossy(&line.line).trim_end_matches('\n').to_owned(),
            note: line.note,
        }
    }
}

async fn logs(user: User, Query(query): Query<LogsQuery>) -> Result<Response> {
    let request = wire::ServiceLogsRequest {
        target: query.target,
        follow: query.follow.unwrap_or(true),
        tail: query.tail,
        ..wire::ServiceLogsRequest::default()
    };
    let lines = user
        .cluster
        .control()
        .await?
        .service_logs(request)
        .await?
        .into_inner()
        .ready_chunks(CHUNK_LINES);
    let lines = lines.map(|lines| {
        let lines = lines.into_iter().map(|line| json::line(&Line::from(line)));
        Bytes::from(lines.collect::<Vec<_>>().concat())
    });
    Ok(json::stream(lines.take_until(Box::pin(user.session_ended()))))
}
