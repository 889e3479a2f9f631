//! Changes secrets and configs, and removes them, volumes and images.

use crate::actions::{Caller, Notes};
use crate::error::Result;
use crate::json::Json;
use crate::state::Console;
use axum::Router;
use axum::body::Bytes;
use axum::extract::{DefaultBodyLimit, Path};
use axum::routing::post;
use weft_client::Control;
use weft_proto::convert::MAX_SECRET_OR_CONFIG_BYTES;
use weft_proto::wire;

pub(super) fn routes() -> Router<Console> {
    Router::new()
        .route("/api/secrets/{id}/update", post(update_secret))
        .route("/api/configs/{id}/update", post(update_config))
        // With room to spare, so that it is the manager who explains the limit.
        .layer(DefaultBodyLimit::max(2 * MAX_SECRET_OR_CONFIG_BYTES))
        .route("/api/volumes/{id}/remove", post(remove_volume))
        .route("/api/images/{id}/remove", post(remove_image))
        .route("/api/secrets/{id}/remove", post(remove_secret))
        .route("/api/configs/{id}/remove", post(remove_config))
}

fn new_data(caller: &Caller, target: String, data: &[u8]) -> wire::UpdateMaterialRequest {
    let (data, request_id) = (data.to_vec(), caller.request_id());
    wire::UpdateMaterialRequest { target, data, request_id, ..Default::default() }
}

/// Returns the names of the services that are updated.
async fn update_secret(
    caller: Caller,
    Path(target): Path<String>,
    data: Bytes,
) -> Result<Json<Vec<String>>> {
    let request = new_data(&caller, target, &data);
    let sent = caller.client.send(&request, Control::update_secret);
    Ok(Json(sent.await?.services))
}

/// Returns the names of the services that are updated.
async fn update_config(
    caller: Caller,
    Path(target): Path<String>,
    data: Bytes,
) -> Result<Json<Vec<String>>> {
    let request = new_data(&caller, target, &data);
    let sent = caller.client.send(&request, Control::update_config);
    Ok(Json(sent.await?.services))
}

async fn remove_volume(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    let request =
        wire::RemoveVolumeRequest { target, request_id: caller.request_id(), ..Default::default() };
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
