//! Serves the use of CPU, memory and disks, and the traffic of routes. Each call asks every node.

use crate::error::Result;
use crate::json::Json;
use crate::state::{Console, User};
use axum::Router;
use axum::extract::{Path, Query};
use axum::routing::get;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use weft_client::STALE;
use weft_proto::wire;

pub(super) fn routes() -> Router<Console> {
    Router::new()
        .route("/api/stats", get(current))
        .route("/api/stats/nodes/{id}", get(node_history))
        .route("/api/stats/services/{id}", get(service_history))
}

/// The current numbers, by the ID of their node, service or task.
#[derive(Debug, Serialize)]
struct Stats {
    nodes: BTreeMap<String, Usage>,
    services: BTreeMap<String, Usage>,
    tasks: BTreeMap<String, Usage>,
    /// Of the last five minutes, for all routes of a service together.
    routes: BTreeMap<String, Traffic>,
    missing: Vec<Missing>,
}

#[derive(Debug, Serialize)]
struct Usage {
    /// In billionths of a core.
    cpu: Amount,
    /// In bytes.
    memory: Amount,
    /// In bytes; only of nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    disk: Option<Amount>,
}

#[derive(Debug, Serialize)]
struct Amount {
    /// `None`: not measured.
    used: Option<u64>,
    reserved: u64,
    /// Zero if there is none. Of a node, its capacity.
    limit: u64,
}

#[derive(Debug, Serialize)]
struct Traffic {
    requests: u64,
    errors: u64,
    /// The mean; `None` without requests.
    latency_us: Option<u64>,
}

/// A node whose numbers are not included.
#[derive(Debug, Serialize)]
struct Missing {
    id: String,
    name: String,
    reason: String,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
struct Range {
    /// Up to a week; 0 means an hour.
    seconds: u64,
}

/// The past of a node or service, oldest point first.
#[derive(Debug, Serialize)]
struct History {
    step_seconds: u64,
    /// Time of the last point, in milliseconds of Unix time; 0 means now.
    end: i64,
    cpu: Vec<u64>,
    memory: Vec<u64>,
    disk: Vec<u64>,
    traffic: Vec<Traffic>,
}

async fn current(user: User) -> Result<Json<Stats>> {
    let stats = fetch(&user, Vec::new(), None).await?;
    let routes = stats
        .routes
        .into_iter()
        .map(|route| (route.service_id, traffic(route.recent.unwrap_or_default())));
    let missing = stats.missing.into_iter().map(|node| Missing {
        id: node.node_id,
        name: node.hostname,
        reason: node.reason,
    });
    Ok(Json(Stats {
        nodes: stats.nodes.into_iter().map(usage).collect(),
        services: stats.services.into_iter().map(usage).collect(),
        tasks: stats.tasks.into_iter().map(usage).collect(),
        routes: routes.collect(),
        missing: missing.collect(),
    }))
}

async fn node_history(
    user: User,
    Path(id): Path<String>,
    Query(range): Query<Range>,
) -> Result<Json<History>> {
    let stats = fetch(&user, Vec::new(), Some(range)).await?;
    Ok(Json(history(stats, &id)))
}

async fn service_history(
    user: User,
    Path(id): Path<String>,
    Query(range): Query<Range>,
) -> Result<Json<History>> {
    let stats = fetch(&user, vec![id.clone()], Some(range)).await?;
    Ok(Json(history(stats, &id)))
}

async fn fetch(
    user: &User,
    services: Vec<String>,
    history: Option<Range>,
) -> Result<wire::GetStatsResponse> {
    let mut control = user.cluster.control().await?;
    let request = wire::GetStatsRequest {
        services,
        history: history.is_some(),
        range_seconds: history.unwrap_or_default().seconds,
        response_times: false,
        read: STALE,
    };
    Ok(control.get_stats(request).await?.into_inner())
}

fn usage(row: wire::UsageStats) -> (String, Usage) {
    let used = row.usage.unwrap_or_default();
    let reserved = row.reserved.unwrap_or_default();
    let limit = row.limit.unwrap_or_default();
    let cpu = Amount { used: used.nano_cpus, reserved: reserved.nano_cpus, limit: limit.nano_cpus };
    let memory = Amount {
        used: used.memory_bytes,
        reserved: reserved.memory_bytes,
        limit: limit.memory_bytes,
    };
    let disk =
        used.disk_capacity_bytes.map(|limit| Amount { used: used.disk_bytes, reserved: 0, limit });
    (row.id, Usage { cpu, memory, disk })
}

fn traffic(counted: wire::HttpTraffic) -> Traffic {
    Traffic {
        requests: counted.requests,
        errors: counted.errors,
        latency_us: counted.duration_us.checked_div(counted.requests),
    }
}

/// Picks the history of one node or service.
fn history(stats: wire::GetStatsResponse, id: &str) -> History {
    let row = stats.nodes.into_iter().chain(stats.services).find(|row| row.id == id);
    let used = row.and_then(|row| row.usage).unwrap_or_default();
    let route = stats.routes.into_iter().find(|route| route.service_id == id).unwrap_or_default();
    History {
        step_seconds: stats.step_seconds,
        end: stats.end_ms,
        disk: used.disk_bytes_history,
        cpu: used.nano_cpus_history,
        memory: used.memory_bytes_history,
        traffic: route.history.into_iter().map(traffic).collect(),
    }
}
