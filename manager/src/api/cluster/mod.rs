//! Handles the RPCs for the cluster as a whole: settings, state hash and backup.

mod backup;

use crate::api::control_service::{ControlService, RpcResult};
use crate::dns_provider::check_credentials;
use crate::request_context;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use tonic::Status;
use weft_commands::cluster;
use weft_commands::cluster::settings;
use weft_commands::http_routes::{contexts, dependents};
use weft_commands::idempotency::RequestId;
use weft_core::caller::Scope;
use weft_core::membership::managers::client_addrs;
use weft_core::membership::recovery_check;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::time::Timestamp;
use weft_proto::{Hex, wire};

pub(super) async fn get(
    api: &ControlService,
    scope: &Scope,
    request: wire::GetClusterRequest,
) -> RpcResult<wire::GetClusterResponse> {
    let view = api.read(request.read).await?;
    let cluster = cluster::get(&view)?;
    Ok(wire::GetClusterResponse {
        manager_addrs: client_addrs(&view).iter().map(ToString::to_string).collect(),
        id: cluster.id.to_string(),
        root_digest: cluster::root(&cluster)?.digest().to_string(),
        settings: Some(contexts::settings_for_caller(scope, &cluster.settings)),
        leader_node_id: api.leader(),
        revision: view.revision(),
        members: api.members.members(),
        autolock: cluster.unlock_key.is_some(),
        meta: Some(cluster.meta.into()),
        recovering: cluster.recovering,
        shown: api.shown(&view),
    })
}

/// Changes cluster settings.
pub(super) async fn update(
    api: &ControlService,
    scope: &Scope,
    request: wire::UpdateClusterRequest,
) -> RpcResult<wire::UpdateClusterResponse> {
    let id = RequestId::read(&request.request_id)?.command("update cluster");
    if request.resume {
        return resume(api, &request).await;
    }
    request_context::set_summary(settings::summary(&request));
    let mut before = None;
    let decide =
        |state: &State| settings::update(before.insert(state.clone()), &request, check_credentials);
    let (_, view) = api.commit(id, decide).await?.parts();
    tracing::info!(ttl_ms = request.certificate_ttl_ms, "cluster updated");
    let mut warnings = dependents::warnings(before.as_ref(), Some(&view), scope, None);
    warnings.extend(before.and_then(|before| settings::log_warning(&before, &view)));
    Ok(wire::UpdateClusterResponse { routes_applied: request.routes.is_some(), warnings })
}

async fn resume(
    api: &ControlService,
    request: &wire::UpdateClusterRequest,
) -> RpcResult<wire::UpdateClusterResponse> {
    let id = RequestId::read(&request.request_id)?.command("resume cluster");
    request_context::set_summary("resumed after a recovery".to_owned());
    let mut stopped = Vec::new();
    let decide = |state: &State| {
        let changes;
        (changes, stopped) = recovery_check::resume(state);
        Ok(Decision { changes, outcome: () })
    };
    api.commit(id, decide).await?;
    let warning = |name| {
        format!(
            "service {name} is stopped: deploy its current version, then run \"weft service start {name}\""
        )
    };
    let warnings = stopped.iter().map(warning).collect();
    Ok(wire::UpdateClusterResponse { routes_applied: false, warnings })
}

pub(super) async fn state_hash(
    api: &ControlService,
    _: &Scope,
    request: wire::StateHashRequest,
) -> RpcResult<wire::StateHashResponse> {
    let view = api.replica.wait_for_revision(request.revision).await?;
    let revision = view.revision();
    let hash = tokio::task::spawn_blocking(move || view.hash())
        .await
        .map_err(|error| Status::internal(error.to_string()))?;
    Ok(wire::StateHashResponse {
        revision,
        sha256: Hex(&hash).to_string(),
        node_id: api.members.this_node().to_string(),
    })
}

pub(super) async fn backup(
    api: &ControlService,
    _: &Scope,
    request: wire::BackupRequest,
) -> RpcResult<BoxStream<'static, Result<wire::BackupPart, Status>>> {
    let taken_at = Timestamp::from_millis(request.at_ms);
    let view = api.view().await?;
    tracing::info!(revision = view.revision(), "backup started");
    let parts = backup::parts(view, taken_at).await?;
    Ok(stream::iter(parts).boxed())
}
