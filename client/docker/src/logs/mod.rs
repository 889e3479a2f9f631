//! Streams the logs of services and tasks.

mod frame;

use crate::api_version::ApiVersion;
use crate::cluster::Cluster;
use crate::error::{ApiError, Result};
use crate::logs::frame::Format;
use crate::query::Flag;
use crate::time::from_query;
use axum::body::Body;
use axum::extract::{Path, Query, State};
use axum::http::header;
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Extension, Router};
use futures::StreamExt;
use serde::Deserialize;
use weft_proto::convert::SharedTask;
use weft_proto::wire;

pub(crate) fn routes() -> Router<Cluster> {
    Router::new()
        .route("/services/{id}/logs", get(service_logs))
        .route("/tasks/{id}/logs", get(task_logs))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct LogsQuery {
    stdout: Flag,
    stderr: Flag,
    follow: Flag,
    timestamps: Flag,
    details: Flag,
    since: Option<String>,
    until: Option<String>,
    tail: Option<String>,
}

/// The source of the requested logs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Source {
    /// A service or task.
    target: String,
    service_id: String,
    /// Its tasks have terminals, so the output is not framed.
    tty: bool,
}

type Version = Option<Extension<ApiVersion>>;

async fn service_logs(
    State(cluster): State<Cluster>,
    Path(target): Path<String>,
    Query(query): Query<LogsQuery>,
    version: Version,
) -> Result<Response> {
    let request = wire::ListServicesRequest { target, read: None };
    let found = cluster.control().list_services(request).await?.into_inner();
    let service = found
        .services
        .into_iter()
        .find_map(|found| found.service)
        .ok_or_else(|| ApiError::not_found("the service was removed"))?;
    let source = Source {
        target: service.id.clone(),
        service_id: service.id,
        tty: has_tty(service.spec.and_then(|spec| spec.task).as_ref()),
    };
    logs(&cluster, source, &query, version).await
}

async fn task_logs(
    State(cluster): State<Cluster>,
    Path(target): Path<String>,
    Query(query): Query<LogsQuery>,
    version: Version,
) -> Result<Response> {
    let request = wire::ListTasksRequest::all();
    let tasks = cluster.control().list_tasks(request).await?.into_inner().take_tasks();
    let source = task(tasks, &target)?;
    logs(&cluster, source, &query, version).await
}

/// Finds a task by its ID or an ID prefix.
fn task(tasks: Vec<SharedTask>, target: &str) -> Result<Source> {
    let mut found =
        tasks.into_iter().filter(|(task, _)| !target.is_empty() && task.id.starts_with(target));
    let Some((task, spec)) = found.next() else {
        return Err(ApiError::not_found(format!("task {target} not found")));
    };
    if found.next().is_some() {
        return Err(ApiError::invalid(format!("task {target} is ambiguous")));
    }
    Ok(Source { target: task.id, service_id: task.service_id, tty: has_tty(spec.as_deref()) })
}

fn has_tty(task: Option<&wire::TaskSpec>) -> bool {
    let options = task.and_then(|task| task.options.as_ref());
    options.is_some_and(|options| options.tty)
}

/// Builds the request for the manager. As in Docker, `tail` applies to each task.
fn request(target: String, query: &LogsQuery) -> Result<wire::ServiceLogsRequest> {
    let tail = match query.tail.as_deref() {
        None | Some("" | "all") => None,
        // Docker treats a negative number as all lines.
        Some(text) if text.starts_with('-') && text.parse::<i64>().is_ok() => None,
        Some(text) => Some(text.parse().map_err(|_| {
            ApiError::invalid(format!("invalid tail {text:?}: expected a number of lines, or all"))
        })?),
    };
    Ok(wire::ServiceLogsRequest {
        target,
        follow: query.follow.is_on(),
        tail: tail.unwrap_or_default(),
        all: tail.is_none(),
        omit_stdout: !query.stdout.is_on(),
        omit_stderr: !query.stderr.is_on(),
        since_ms: from_query("since", query.since.as_deref())?.unwrap_or_default(),
        until_ms: from_query("until", query.until.as_deref())?.unwrap_or_default(),
        ..Default::default()
    })
}

async fn logs(
    cluster: &Cluster,
    source: Source,
    query: &LogsQuery,
    version: Version,
) -> Result<Response> {
    if !query.stdout.is_on() && !query.stderr.is_on() {
        return Err(ApiError::invalid("Bad parameters: you must choose at least one stream"));
    }
    let lines = cluster.control().service_logs(request(source.target, query)?).await?.into_inner();
    let framed = !source.tty;
    let format = Format {
        stdout: query.stdout.is_on(),
        stderr: query.stderr.is_on(),
        timestamps: query.timestamps.is_on(),
        details: query.details.is_on().then_some(source.service_id),
        framed,
    };
    let multiplexed = version.is_none_or(|Extension(version)| version >= ApiVersion::v1(42));
    let content_type = if framed && multiplexed {
        "application/vnd.docker.multiplexed-stream"
    } else {
        "application/vnd.docker.raw-stream"
    };
    let frames = lines.filter_map(move |line| {
        let frame = match line {
            Ok(line) => format.frame(&line).map(Ok),
            // Reported in the stream, since the client has already received a success status.
            Err(status) => Some(format.failure(&status)),
        };
        std::future::ready(frame)
    });
    let headers = [(header::CONTENT_TYPE, content_type)];
    Ok((headers, Body::from_stream(frames)).into_response())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn client_queries_become_requests() {
        let read = |query: &str| {
            let uri = format!("http://docker/logs?{query}").parse().unwrap();
            let Query(query) = Query::<LogsQuery>::try_from_uri(&uri).unwrap();
            request("web".to_owned(), &query)
        };
        let all = read("follow=1&stdout=1&since=1700000000.5&tail=all").unwrap();
        assert!(all.follow && all.all && all.since_ms == 1_700_000_000_500);
        assert_eq!((all.omit_stdout, all.omit_stderr), (false, true));
        let few = read("tail=7").unwrap();
        assert_eq!((few.all, few.tail), (false, 7));
        assert!(read("tail=-1").unwrap().all);
        assert!(read("").unwrap().all);
        assert!(read("tail=x").unwrap_err().message.contains("invalid tail"));
    }

    #[test]
    fn a_task_is_found_by_an_id_prefix() {
        let named = |id: &str| wire::Task {
            id: id.to_owned(),
            service_id: "s1".to_owned(),
            ..wire::Task::default()
        };
        let tasks = || vec![(named("ab1"), None), (named("ab2"), None)];
        assert_eq!(task(tasks(), "ab2").unwrap().target, "ab2");
        assert_eq!(task(tasks(), "ab").unwrap_err().status.as_u16(), 400);
        assert_eq!(task(tasks(), "c").unwrap_err().status.as_u16(), 404);
        assert_eq!(task(tasks(), "").unwrap_err().status.as_u16(), 404);
    }
}
