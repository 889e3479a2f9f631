//! Backs up volumes, and removes volumes, images, secrets and configs.

use crate::actions::{Caller, Notes};
use crate::error::Result;
use crate::json::Json;
use crate::state::Console;
use axum::Router;
use axum::extract::Path;
use axum::routing::post;
use serde::Deserialize;
use weft_client::Control;
use weft_proto::wire;

pub(super) fn routes() -> Router<Console> {
    Router::new()
        .route("/api/volumes/{id}/backup", post(back_up))
        .route("/api/volumes/{id}/remove", post(remove_volume))
        .route("/api/images/{id}/remove", post(remove_image))
        .route("/api/secrets/{id}/remove", post(remove_secret))
        .route("/api/configs/{id}/remove", post(remove_config))
}

#[derive(Debug, Deserialize)]
struct Backup {
    /// Backup target; empty for the volume's own, or the only one.
    #[serde(default)]
    to: String,
}

/// Starts the job. The volume's page shows its progress and its outcome.
async fn back_up(
    caller: Caller,
    Path(volume): Path<String>,
    Json(backup): Json<Backup>,
) -> Result<Notes> {
    let request = wire::StartVolumeJobRequest {
        action: "backup".to_owned(),
        volumes: vec![volume],
        target: backup.to,
        request_id: caller.request_id(),
        ..wire::StartVolumeJobRequest::default()
    };
    let sent = caller.client.send(&request, Control::start_volume_job);
    sent.await?;
    Ok(Json(Vec::new()))
}

async fn remove_volume(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    let request =
        wire::RemoveVolumeRequest { target, force: false, request_id: caller.request_id() };
    let sent = caller.client.send(&request, Control::remove_volume);
    Ok(Json(sent.await?.notes))
}

async fn remove_image(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    // Not retried: it has no request ID.
    let request = wire::RemoveImageRequest { target, ..wire::RemoveImageRequest::default() };
    caller.client.control().remove_image(request).await?;
    Ok(Json(Vec::new()))
}

async fn remove_secret(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    let request = wire::RemoveMaterialRequest { target, request_id: caller.request_id() };
    let sent = caller.client.send(&request, Control::remove_secret);
    sent.await?;
    Ok(Json(Vec::new()))
}

async fn remove_config(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    let request = wire::RemoveMaterialRequest { target, request_id: caller.request_id() };
    let sent = caller.client.send(&request, Control::remove_config);
    sent.await?;
    Ok(Json(Vec::new()))
}
