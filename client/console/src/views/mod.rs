//! Serves what the live stream leaves out. A page asks for it only while it shows it.

mod history;
mod images;
mod releases;
mod response_times;
mod routes;
mod secrets;
mod service;
mod stats;
mod volume_sizes;
mod volumes;

use crate::state::Console;
use axum::Router;
use axum::routing::get;
use weft_proto::wire;

pub(crate) fn routes() -> Router<Console> {
    Router::new()
        .route("/api/services/{id}/spec", get(service::spec))
        .route("/api/stacks/{name}/releases", get(releases::list))
        .route("/api/stacks/{name}/releases/{number}/changes", get(releases::rollback))
        .route("/api/history", get(history::list))
        .route("/api/routes", get(routes::list))
        .route("/api/routes/{id}/stats", get(response_times::of_service))
        .route("/api/volumes", get(volumes::list))
        .route("/api/volumes/{id}/backups", get(volumes::backups))
        .route("/api/volumes/{id}/sizes", get(volume_sizes::history))
        .route("/api/volume-sizes", get(volume_sizes::list))
        .route("/api/images", get(images::list))
        .route("/api/secrets", get(secrets::secrets))
        .route("/api/configs", get(secrets::configs))
        .route("/api/configs/{id}/data", get(secrets::config_data))
        .merge(stats::routes())
}

/// Formats labels as `key=value`.
fn pairs(labels: &[wire::Label]) -> Vec<String> {
    labels.iter().map(|label| format!("{}={}", label.key, label.value)).collect()
}
