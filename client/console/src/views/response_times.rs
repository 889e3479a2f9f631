//! Serves the percentiles of a service's routes, and their slowest and failing paths.

use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::state::User;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use serde::{Deserialize, Serialize};
use weft_client::STALE;
use weft_client::route_stats::{self, RouteStats};
use weft_proto::wire;

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Period {
    /// Up to a week; 0 means an hour.
    seconds: u64,
}

#[derive(Debug, Serialize)]
pub(super) struct Measured {
    /// `None` if the service has no route.
    stats: Option<RouteStats>,
    /// Time of the last point, in milliseconds of Unix time.
    end: i64,
    missing: Vec<Missing>,
}

/// A node whose numbers are not included.
#[derive(Debug, Serialize)]
struct Missing {
    /// Empty if the user may not know it.
    name: String,
    reason: String,
}

pub(super) async fn of_service(
    user: User,
    Path(id): Path<String>,
    Query(period): Query<Period>,
) -> Result<Json<Measured>> {
    let mut control = user.cluster.control().await?;
    let request = wire::GetStatsRequest {
        services: vec![id],
        history: true,
        range_seconds: period.seconds,
        response_times: true,
        read: STALE,
    };
    let response = control.get_stats(request).await?.into_inner();
    let mut services = route_stats::read(&response, usize::MAX)
        .map_err(|error| ApiError::new(StatusCode::NOT_IMPLEMENTED, error.to_string()))?;
    let missing =
        response.missing.into_iter().map(|it| Missing { name: it.hostname, reason: it.reason });
    Ok(Json(Measured { stats: services.pop(), end: response.end_ms, missing: missing.collect() }))
}
