//! Serves `/events`: changes to cluster objects, merged with the events of the node's container
//! engine.

mod event;
mod lines;
mod object;

pub(crate) use lines::complete_lines;

use crate::cluster::Cluster;
use crate::engine;
use crate::error::Result;
use crate::events::event::{Event, FILTERS, SWARM_TYPES};
use crate::events::object::Observed;
use crate::filters::Filters;
use crate::time::from_query;
use axum::Router;
use axum::body::{Body, Bytes};
use axum::extract::{Query, RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use serde::Deserialize;
use std::time::Duration;
use tonic::{Code, Streaming};
use weft_client::watch::{Tracker, Update};
use weft_proto::wire;
use weft_proto::wire::ObjectKind;

/// Interval at which an event stream looks for an engine that is not there.
const ENGINE_POLL: Duration = Duration::from_secs(1);

const KINDS: [ObjectKind; 5] = [
    ObjectKind::Node,
    ObjectKind::Network,
    ObjectKind::Service,
    ObjectKind::Secret,
    ObjectKind::Config,
];

pub(crate) fn routes() -> Router<Cluster> {
    Router::new().route("/events", get(events))
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct EventsQuery {
    since: Option<String>,
    until: Option<String>,
    filters: Option<String>,
}

/// Lines of JSON, one per event.
type EventLines = BoxStream<'static, std::io::Result<Bytes>>;

async fn events(
    State(cluster): State<Cluster>,
    Query(query): Query<EventsQuery>,
    RawQuery(raw): RawQuery,
) -> Result<Response> {
    let filters = Filters::parse(query.filters.as_deref(), &FILTERS)?;
    let since = from_query("since", query.since.as_deref())?;
    let until = from_query("until", query.until.as_deref())?;
    let own = cluster_events(&cluster, &filters, since, until).await?;
    let of_engine = engine_events(&cluster, &filters, until, raw.as_deref()).await;
    let body = Body::from_stream(stream::select(own, of_engine));
    let headers = [(header::CONTENT_TYPE, "application/json")];
    Ok((headers, body).into_response())
}

/// Streams the cluster's events. A worker has none, but still serves those of its engine.
async fn cluster_events(
    cluster: &Cluster,
    filters: &Filters,
    since: Option<i64>,
    until: Option<i64>,
) -> Result<EventLines> {
    let now = cluster.now().as_millis();
    let past = until.is_some_and(|until| until <= now);
    let mut control = cluster.control();
    // A range that lies in the past is complete once the watch reaches the current revision.
    let until_revision = if past {
        let request = wire::GetClusterRequest { read: None };
        let present = control.get_cluster(request).await;
        // On a worker the watch fails too, which is handled below.
        present.map_or(0, |present| present.get_ref().revision)
    } else {
        0
    };
    let request = wire::WatchRequest {
        kinds: KINDS.map(i32::from).to_vec(),
        since_ms: since.unwrap_or(now),
        until_revision,
        ..wire::WatchRequest::default()
    };
    let changes = match control.watch(request).await {
        Ok(changes) => changes.into_inner(),
        Err(status) if status.code() == Code::FailedPrecondition => {
            let nothing = stream::pending().boxed();
            return Ok(match until {
                Some(until) => after(until - now, nothing),
                None => nothing,
            });
        }
        Err(status) => return Err(status.into()),
    };
    let watched = Watch {
        changes,
        tracker: Tracker::new(0),
        filters: filters.clone(),
        until,
        until_revision,
    };
    let lines = stream::unfold(watched, Watch::next).boxed();
    Ok(match until {
        Some(until) if !past => after(until - now, lines),
        Some(_) | None => lines,
    })
}

/// Ends a stream after `millis` milliseconds.
fn after(millis: i64, lines: EventLines) -> EventLines {
    let time = Duration::from_millis(u64::try_from(millis).unwrap_or_default());
    lines.take_until(tokio::time::sleep(time)).boxed()
}

/// State of a running watch.
struct Watch {
    changes: Streaming<wire::WatchEvent>,
    tracker: Tracker<Observed>,
    filters: Filters,
    /// Later events are dropped. In milliseconds.
    until: Option<i64>,
    /// Revision at which the stream is complete; 0 means never.
    until_revision: u64,
}

impl Watch {
    /// Returns the lines of the next change; `None` at the end.
    async fn next(mut self) -> Option<(std::io::Result<Bytes>, Self)> {
        loop {
            let update = match self.changes.message().await {
                Ok(event) => self.tracker.take(event?).map_err(|gap| gap.to_string()),
                Err(status) => Err(status.message().to_owned()),
            };
            let changes = match update {
                Ok(Update::Changes(changes)) => changes,
                Ok(Update::Missed { reason, .. }) => {
                    tracing::warn!(reason, "a client of /events missed some events");
                    continue;
                }
                // Aborts the connection, so that clients reconnect.
                Err(broken) => return Some((Err(std::io::Error::other(broken)), self)),
            };
            let in_time = |event: &Event| self.until.is_none_or(|until| event.at_ms() <= until);
            let lines: String = changes
                .into_iter()
                .filter_map(object::event)
                .filter(|event| in_time(event) && event.matches(&self.filters))
                .map(|event| event.line())
                .collect();
            if !lines.is_empty() {
                return Some((Ok(lines.into()), self));
            }
            if self.until_revision != 0 && self.tracker.revision() >= self.until_revision {
                return None;
            }
        }
    }
}

/// Streams the container engine's events, unless the filters select only cluster events.
async fn engine_events(
    cluster: &Cluster,
    filters: &Filters,
    until: Option<i64>,
    query: Option<&str>,
) -> EventLines {
    let types = filters.values("type");
    let only_ours = !types.is_empty() && types.iter().all(|t| SWARM_TYPES.contains(&t.as_str()));
    if only_ours {
        return stream::empty().boxed();
    }
    let without_engine = || match until {
        Some(_) => stream::empty().boxed(),
        None => stream::once(engine_is_back(cluster.clone())).boxed(),
    };
    let Some(socket) = cluster.engine().socket() else {
        return without_engine();
    };
    let path = format!("/events?{}", query.unwrap_or_default());
    match engine::send_get(&socket, &path).await {
        Ok(response) if response.status() == StatusCode::OK => {
            let lines = complete_lines(response.into_body().into_data_stream())
                .map(|lines| lines.map(engine::events_without_secret_values))
                .boxed();
            if until.is_some() {
                return lines;
            }
            // The engine went away. The error makes clients reconnect, so they miss nothing.
            let gone = std::io::Error::other("the container engine closed its event stream");
            lines.chain(stream::once(async { Err(gone) })).boxed()
        }
        Ok(response) => {
            tracing::warn!(status = %response.status(), "cannot stream the container engine's events");
            stream::empty().boxed()
        }
        Err(err) => {
            tracing::warn!(%err, "cannot stream the container engine's events");
            without_engine()
        }
    }
}

/// Fails once the engine responds. A client that reconnected while the engine was restarting then
/// does so again, instead of never hearing of a container.
async fn engine_is_back(cluster: Cluster) -> std::io::Result<Bytes> {
    loop {
        tokio::time::sleep(ENGINE_POLL).await;
        if let Some(socket) = cluster.engine().socket()
            && engine::send_get(&socket, "/_ping").await.is_ok()
        {
            return Err(std::io::Error::other("the container engine has started"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Engine;
    use crate::tests::Connect;
    use weft_client::fake::FakeCluster;

    #[tokio::test]
    async fn a_stream_that_began_without_the_engine_breaks_once_that_is_back() {
        let dir = tempfile::tempdir().unwrap();
        let socket = dir.path().join("engine.sock");
        let path = socket.clone();
        let cluster = FakeCluster::default().connect_with(Engine::new(move || Some(path.clone())));
        let mut events = engine_events(&cluster, &Filters::default(), None, None).await;
        let listener = tokio::net::UnixListener::bind(socket).unwrap();
        tokio::spawn(async { axum::serve(listener, Router::new()).await });
        let error = events.next().await.unwrap().unwrap_err();
        assert!(error.to_string().contains("engine has started"), "{error}");
    }

    #[tokio::test]
    async fn a_gap_in_the_watch_breaks_the_stream_so_that_clients_reconnect() {
        let changes = [(0, 5), (6, 7)].map(|(previous, revision)| {
            let change = wire::WatchChange { revision, previous, ..Default::default() };
            wire::WatchEvent { kind: Some(wire::watch_event::Kind::Change(change)) }
        });
        let cluster = FakeCluster::default().streams("Watch", &changes).connect();
        let Ok(mut events) = cluster_events(&cluster, &Filters::default(), None, None).await else {
            panic!("no stream");
        };
        let error = events.next().await.unwrap().unwrap_err();
        assert_eq!(error.to_string(), "events between revisions 5 and 7 are missing");
    }
}
