//! Handles the RPCs that create, list, relabel and remove volumes, and choose between their copies.

use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use weft_commands::error::ApiError;
use weft_commands::idempotency::RequestId;
use weft_commands::volume::{data_choice, job};
use weft_commands::{node, volume};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::object::Volume;
use weft_proto::spec::VolumeSpec;
use weft_proto::{VolumeId, wire};

/// How long a removal waits for the nodes: three of their attempts.
const DELETION_TIMEOUT: Duration = Duration::from_secs(15);
const DELETION_POLL: Duration = Duration::from_millis(50);

/// Creates a volume. The name defaults to its ID.
pub(super) async fn create(
    api: &ControlService,
    scope: &Scope,
    request: wire::CreateVolumeRequest,
) -> RpcResult<wire::CreateVolumeResponse> {
    let name = RequestId::read(&request.request_id)?;
    let call = "create volume";
    let id = VolumeId::from_entropy(name.object(call, || api.bits()));
    let mut spec = request.spec.ok_or(ApiError::Incomplete("volume spec"))?;
    if spec.name.is_empty() {
        spec.name = id.to_string();
    }
    let spec = VolumeSpec::try_from(spec).map_err(ApiError::Field)?;
    let create = |state: &State| volume::create(state, scope, id, &spec);
    let done = api.commit(name.command(call), create).await?;
    let (decided, view) = done.parts();
    let volume = view
        .volume(id)
        .map(|found| Volume::clone(found))
        .or(decided)
        .ok_or(ApiError::CreatedButRemoved("volume"))?;
    tracing::info!(id = %volume.id, name = %spec.name, "volume created");
    Ok(wire::CreateVolumeResponse { volume: Some((&volume).into()) })
}

/// Lists volumes.
pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    request: wire::ListVolumesRequest,
) -> RpcResult<wire::ListVolumesResponse> {
    let view = api.read(request.read).await?;
    let list = if request.all { volume::list_all } else { volume::list };
    let list = || {
        let mut volumes = list(&view, scope, &request.target)?;
        job::add_protection(&view, scope, &mut volumes, api.now());
        Ok::<_, ApiError>(volumes)
    };
    let lists_everything = request.all && request.target.is_empty();
    Ok(wire::ListVolumesResponse {
        removed: if lists_everything { volume::removed::list(&view, scope) } else { Vec::new() },
        volumes: block_in_place_if_large(&view, list)?,
        shown: api.shown(&view),
    })
}

/// Changes the labels of a volume.
pub(super) async fn update(
    api: &ControlService,
    scope: &Scope,
    request: wire::UpdateVolumeRequest,
) -> RpcResult<wire::UpdateVolumeResponse> {
    let added = weft_proto::convert::labels(request.add_labels).map_err(ApiError::Field)?;
    let labels = (&added, request.remove_labels.as_slice());
    // Repeating it changes nothing.
    let done = api.transact(|state| volume::relabel(state, scope, &request.target, labels)).await?;
    Ok(wire::UpdateVolumeResponse { volume: Some((&done.outcome).into()) })
}

/// Removes a volume, and waits until its nodes have deleted the data.
pub(super) async fn remove(
    api: &ControlService,
    scope: &Scope,
    request: wire::RemoveVolumeRequest,
) -> RpcResult<wire::RemoveVolumeResponse> {
    let id = RequestId::read(&request.request_id)?.command("remove volume");
    let remove = |state: &State| volume::remove(state, scope, &request, api.now());
    let removed = api.commit(id, remove).await?;
    // If an earlier attempt removed it, only the caller's `target` is known.
    let (id, name, notes) = match removed.parts() {
        (Some(removed), mut view) => {
            let deadline = Instant::now() + DELETION_TIMEOUT;
            while removed.is_pending(&view) && Instant::now() < deadline {
                sleep(DELETION_POLL).await;
                view = api.proposer.local_view();
            }
            (removed.id.to_string(), removed.name.clone(), removed.notes(&view))
        }
        (None, _) => (String::new(), request.target, Vec::new()),
    };
    tracing::info!(id, name, force = request.force, purge = request.purge, "volume removed");
    Ok(wire::RemoveVolumeResponse { volume_id: id, name, notes })
}

/// Makes a node's copy of a volume or bind mount the one that tasks use.
pub(super) async fn choose(
    api: &ControlService,
    scope: &Scope,
    request: wire::UseVolumeRequest,
) -> RpcResult<wire::UseVolumeResponse> {
    let id = RequestId::read(&request.request_id)?.command("use volume");
    let this = api.members.this_node();
    let choose = |state: &State| {
        let node = node::find(state, &request.node, this)?;
        let decision = data_choice::choose(state, scope, &node, &request, api.now())?;
        request_context::set_summary(data_choice::summary(&request, &decision.outcome));
        Ok(decision)
    };
    let response = match api.commit(id, choose).await?.parts() {
        (Some(response), _) => response,
        // An earlier attempt stored the choice.
        (None, view) => {
            let node = node::find(&view, &request.node, this)?;
            wire::UseVolumeResponse {
                node_id: node.id.to_string(),
                hostname: node.description.hostname.clone(),
                ..wire::UseVolumeResponse::default()
            }
        }
    };
    tracing::info!(source = request.source, node = response.hostname, "copy chosen");
    Ok(response)
}
