//! Handles the RPCs that show and rotate the root CA.

use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use weft_commands::cluster;
use weft_commands::cluster::ca_rotation;
use weft_commands::idempotency::RequestId;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::wire;

pub(super) async fn get(
    api: &ControlService,
    _: &Scope,
    _: wire::GetCaRequest,
) -> RpcResult<wire::GetCaResponse> {
    let view = api.view().await?;
    Ok(ca_rotation::show(&view)?)
}

/// Starts or aborts a rotation of the root CA.
pub(super) async fn rotate(
    api: &ControlService,
    _: &Scope,
    request: wire::RotateCaRequest,
) -> RpcResult<wire::RotateCaResponse> {
    let id = RequestId::read(&request.request_id)?.command("rotate ca");
    if request.abort {
        request_context::set_summary("aborted the root CA rotation");
        api.commit(id, ca_rotation::abort).await?;
        tracing::info!("root CA rotation aborted");
    } else {
        let view = api.view().await?;
        let cluster = cluster::get(&view)?.id;
        let (root, now) = ca_rotation::new_root(cluster, &request)?;
        request_context::set_summary("started a root CA rotation");
        let begin = |state: &State| ca_rotation::rotate(state, &root, now);
        api.commit(id, begin).await?;
        tracing::info!(root = %root.cert().digest(), "root CA rotation started");
    }
    Ok(wire::RotateCaResponse {})
}
