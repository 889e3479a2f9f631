//! Backs up, restores and removes volumes.

use crate::actions::change::{Action, Change, Plan};
use crate::error::Result;
use crate::json::Json;
use crate::state::Console;
use axum::Router;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::post;
use serde::Deserialize;
use serde_json::json;
use weft_client::{Client, volume_job};
use weft_proto::wire::check_change_request::Change as Request;
use weft_proto::wire::seen_version::Object;
use weft_proto::{seen, wire};

pub(super) fn routes() -> Router<Console> {
    Router::new()
        .route("/api/volumes/{id}/backup", post(back_up))
        .route("/api/volumes/{id}/restore", post(restore))
        .route("/api/volumes/{id}/remove", post(remove))
}

struct OnVolume {
    /// Its name or ID.
    target: String,
    request: Request,
}

impl Action for OnVolume {
    async fn plan(&self, client: &Client) -> Result<Plan> {
        let request = wire::ListVolumesRequest { all: true, ..Default::default() };
        let listed = client.control().list_volumes(request).await?.into_inner().volumes;
        let (found, version) = seen::volume(listed, &self.target);
        let seen = seen::at(Object::Volume(self.target.clone()), version);
        let name = if found.source.is_empty() { &self.target } else { &found.source };
        let plan = Plan::new(format!("volume {name}"), Some(seen), Ok(self.request.clone()));
        Ok(Plan { shown: json!({ "services": found.services }), ..plan })
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Backup {
    /// Backup target; empty for the volume's own, or the only one.
    to: String,
}

async fn back_up(
    change: Change,
    Path(volume): Path<String>,
    Json(backup): Json<Backup>,
) -> Result<Response> {
    let request = volume_job::request("backup", vec![volume.clone()]);
    let request = wire::StartVolumeJobRequest { target: backup.to, ..request };
    change.answer(OnVolume { target: volume, request: Request::StartVolumeJob(request) }).await
}

/// The options of `weft volume restore`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Restore {
    /// Further volumes, which are switched together with it.
    with: Vec<String>,
    at: i64,
    from: String,
    from_node: String,
    new_name: String,
    /// The user confirms that the node with the current data is switched off.
    node_is_off: bool,
}

async fn restore(
    change: Change,
    Path(volume): Path<String>,
    Json(wanted): Json<Restore>,
) -> Result<Response> {
    let action = if wanted.from_node.is_empty() { "restore" } else { "recover" };
    let request = wire::StartVolumeJobRequest {
        at_ms: wanted.at,
        target: wanted.from,
        node: wanted.from_node,
        new_name: wanted.new_name,
        force: wanted.node_is_off,
        ..volume_job::request(action, [vec![volume.clone()], wanted.with].concat())
    };
    change.answer(OnVolume { target: volume, request: Request::StartVolumeJob(request) }).await
}

async fn remove(change: Change, Path(target): Path<String>) -> Result<Response> {
    let request = wire::RemoveVolumeRequest { target: target.clone(), ..Default::default() };
    change.answer(OnVolume { target, request: Request::RemoveVolume(request) }).await
}
