//! Handles the RPCs that show and rotate the keys of encrypted networks.

use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use weft_commands::cluster;
use weft_commands::cluster::key_rotation;
use weft_commands::idempotency::RequestId;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::wire;

pub(super) async fn get(
    api: &ControlService,
    _: &Scope,
    request: wire::GetKeysRequest,
) -> RpcResult<wire::GetKeysResponse> {
    let view = api.read(request.read).await?;
    let mut response = key_rotation::get(&view, &api.members.keys_awaited())?;
    response.shown = api.shown(&view);
    Ok(response)
}

/// Rotates the keys of encrypted networks, or changes how often they rotate.
pub(super) async fn update(
    api: &ControlService,
    _: &Scope,
    request: wire::UpdateKeysRequest,
) -> RpcResult<wire::UpdateKeysResponse> {
    let update = key_rotation::KeyUpdate::read(&request)?;
    let id = RequestId::read(&request.request_id)?.command("update keys");
    let decide = |state: &State| {
        request_context::set_summary(update.summary());
        update.decide(state)
    };
    let (decided, view) = api.commit(id, decide).await?.parts();
    let (epoch, every) = match decided {
        Some(decided) => (decided.epoch, decided.every),
        None => {
            let cluster = cluster::get(&view)?;
            (cluster.keys_wanted, cluster.settings.key_rotation)
        }
    };
    tracing::info!(epoch, ?every, rotate = request.rotate, "data-plane keys updated");
    Ok(wire::UpdateKeysResponse {
        epoch,
        rotation_ms: u64::try_from(every.as_millis()).unwrap_or(u64::MAX),
    })
}
