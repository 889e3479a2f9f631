//! Handles the changes that the page offers: scale, start, rollback and node availability.
//! Managers enforce permissions.

use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::server::{Console, User};
use axum::Router;
use axum::extract::Path;
use axum::http::StatusCode;
use axum::routing::post;
use serde::Deserialize;
use weft_client::STALE;
use weft_proto::wire;

pub(crate) fn routes() -> Router<Console> {
    Router::new()
        .route("/api/services/{id}/scale", post(scale))
        .route("/api/services/{id}/start", post(start))
        .route("/api/services/{id}/rollback", post(roll_back))
        .route("/api/nodes/{id}/availability", post(set_availability))
}

#[derive(Debug, Deserialize)]
struct Scale {
    replicas: u32,
}

async fn scale(
    user: User,
    Path(target): Path<String>,
    Json(scale): Json<Scale>,
) -> Result<StatusCode> {
    let mut control = user.cluster.control().await?;
    let request = wire::ListServicesRequest { target, read: STALE };
    let found = control.list_services(request).await?.into_inner().services;
    let service = found.into_iter().find_map(|found| found.service).unwrap_or_default();
    let mut spec = service.spec.unwrap_or_default();
    match (&mut spec.replicated, &mut spec.replicated_job) {
        (Some(mode), _) => mode.replicas = scale.replicas,
        (None, Some(mode)) => mode.completions = scale.replicas,
        (None, None) => {
            return Err(ApiError::invalid(format!(
                "service {} cannot be scaled: it has one task on every eligible node",
                spec.name
            )));
        }
    }
    let request = wire::UpdateServiceRequest {
        target: service.id,
        // Fails instead of overwriting a concurrent change.
        version: service.meta.unwrap_or_default().version,
        spec: Some(spec),
        ..wire::UpdateServiceRequest::default()
    };
    control.update_service(request).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn start(user: User, Path(target): Path<String>) -> Result<StatusCode> {
    let request = wire::StartServiceRequest { target, ..wire::StartServiceRequest::default() };
    let mut control = user.cluster.control().await?;
    control.start_service(request).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn roll_back(user: User, Path(target): Path<String>) -> Result<StatusCode> {
    let request =
        wire::RollbackServiceRequest { target, ..wire::RollbackServiceRequest::default() };
    let mut control = user.cluster.control().await?;
    control.rollback_service(request).await?;
    Ok(StatusCode::NO_CONTENT)
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Availability {
    Active,
    Pause,
    Drain,
}

#[derive(Debug, Deserialize)]
struct NodeChange {
    availability: Availability,
}

async fn set_availability(
    user: User,
    Path(target): Path<String>,
    Json(change): Json<NodeChange>,
) -> Result<Json<Vec<String>>> {
    let availability = match change.availability {
        Availability::Active => wire::Availability::Active,
        Availability::Pause => wire::Availability::Pause,
        Availability::Drain => wire::Availability::Drain,
    };
    let request = wire::UpdateNodeRequest {
        target,
        availability: Some(availability.into()),
        ..wire::UpdateNodeRequest::default()
    };
    let response = user.cluster.control().await?.update_node(request).await?;
    // Notes about tasks that a drain leaves on the node.
    Ok(Json(response.into_inner().notes))
}
