//! Removes unused networks, for `docker network prune` and `docker system prune`.

use crate::body::Json;
use crate::cluster::Cluster;
use crate::engine;
use crate::error::{ApiError, NOT_A_MANAGER, Result};
use crate::filters::Filters;
use crate::objects::units::labels;
use axum::body::to_bytes;
use axum::extract::{Path, Query, Request, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use serde::{Deserialize, Serialize};
use tonic::{Code, Status};
use weft_client::time_point;
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// Maximum size of the engine's report, which has only names.
const REPORT_MAX: usize = 16 << 20;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct PruneQuery {
    filters: Option<String>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Report {
    networks_deleted: Vec<String>,
}

/// The networks that a request selects.
#[derive(Debug)]
struct Selection {
    filters: Filters,
    /// Networks that were created later stay.
    until_ms: i64,
}

impl Selection {
    fn parse(filters: Option<&str>, now: Timestamp) -> Result<Self> {
        let filters = Filters::parse(filters, &["label", "label!", "until"])?;
        let until_ms = match filters.values("until") {
            [] => i64::MAX,
            [until] => time_point::parse(until)
                .map_err(|why| ApiError::invalid(format!("invalid filter until={until}: {why}")))?
                .millis(now),
            _ => return Err(ApiError::invalid("invalid filters: until is given more than once")),
        };
        Ok(Selection { filters, until_ms })
    }

    /// As in Docker, `label!` spares the networks that have all of its labels.
    fn has(&self, network: &wire::Network) -> bool {
        let own = network.spec.as_ref().map(|spec| labels(&spec.labels)).unwrap_or_default();
        network.meta.unwrap_or_default().created_at_ms <= self.until_ms
            && self.filters.labels("label", &own)
            && (self.filters.values("label!").is_empty() || !self.filters.labels("label!", &own))
    }
}

/// Prunes the networks of the node's engine, and on a manager those of the cluster. It shares its
/// route with single networks, so that one may be called `prune`.
pub(super) async fn prune(
    State(cluster): State<Cluster>,
    Path(action): Path<String>,
    Query(query): Query<PruneQuery>,
    request: Request,
) -> Result<Response> {
    if action != "prune" {
        return Err(ApiError::not_found("page not found"));
    }
    let selection = Selection::parse(query.filters.as_deref(), cluster.now())?;
    let mut report = Report::default();
    // The engine goes first: if it rejects the request, nothing has been removed.
    if let Some(socket) = cluster.engine().socket() {
        let response = engine::forward(&socket, request).await?;
        if response.status() != StatusCode::OK {
            return Ok(response);
        }
        report = read_report(response).await?;
    }
    match prune_cluster(&cluster, &selection, &mut report.networks_deleted).await {
        Err(status) if !status.metadata().contains_key(NOT_A_MANAGER) => Err(status.into()),
        Ok(()) | Err(_) => Ok(Json(report).into_response()),
    }
}

async fn read_report(response: Response) -> Result<Report> {
    let unreadable = |error: String| {
        let message = format!("cannot read which networks the container engine removed: {error}");
        ApiError::new(StatusCode::INTERNAL_SERVER_ERROR, message)
    };
    let text = to_bytes(response.into_body(), REPORT_MAX).await;
    let text = text.map_err(|error| unreadable(error.to_string()))?;
    crate::loose_json::from_slice(&text).map_err(|error| unreadable(error.to_string()))
}

/// The managers decide what is unused, atomically with each removal.
async fn prune_cluster(
    cluster: &Cluster,
    selection: &Selection,
    removed: &mut Vec<String>,
) -> Result<(), Status> {
    let mut control = cluster.control();
    let listed = control.list_networks(wire::ListNetworksRequest::default()).await?.into_inner();
    for network in listed.networks.into_iter().filter(|network| selection.has(network)) {
        let request = wire::RemoveNetworkRequest { target: network.id, request_id: String::new() };
        match control.remove_network(request).await {
            Ok(_) => removed.push(network.spec.unwrap_or_default().name),
            // It is in use, or another client has removed it.
            Err(status) if matches!(status.code(), Code::FailedPrecondition | Code::NotFound) => {}
            Err(status) => return Err(status),
        }
    }
    Ok(())
}
