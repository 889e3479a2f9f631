//! Handles the autolock RPCs: `SetAutolock` and `GetUnlockKey`.

use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use weft_commands::cluster::autolock;
use weft_commands::error::ApiError;
use weft_core::caller::Scope;
use weft_core::store::{State, View};
use weft_pki::UnlockKey;
use weft_proto::{NodeId, wire};

/// Turns autolock on or off.
pub(super) async fn set(
    api: &ControlService,
    _: &Scope,
    request: wire::SetAutolockRequest,
) -> RpcResult<wire::SetAutolockResponse> {
    let on = request.autolock;
    let fresh = UnlockKey::random().map_err(ApiError::Token)?;
    request_context::set_summary(if on { "turned autolock on" } else { "turned autolock off" });
    let done = api.transact(|state| autolock::set(state, on, &fresh)).await?;
    tracing::info!(on, "autolock updated");
    Ok(wire::SetAutolockResponse {
        unlock_key: revealed(done.outcome.as_ref()),
        behind: lagging_managers(api, done.view).await,
    })
}

/// Returns the unlock key, after rotating it if requested.
pub(super) async fn unlock_key(
    api: &ControlService,
    _: &Scope,
    request: wire::GetUnlockKeyRequest,
) -> RpcResult<wire::GetUnlockKeyResponse> {
    let mut behind = Vec::new();
    let key = if request.rotate {
        let fresh = UnlockKey::random().map_err(ApiError::Token)?;
        request_context::set_summary("rotated the unlock key");
        let rotate = |state: &State| autolock::rotate(state, &fresh);
        let done = api.transact(rotate).await?;
        tracing::info!("unlock key rotated");
        behind = lagging_managers(api, done.view).await;
        done.outcome
    } else {
        autolock::unlock_key(&*api.view().await?)?
    };
    let key = key.ok_or(ApiError::NotAutolocked)?;
    Ok(wire::GetUnlockKeyResponse { unlock_key: revealed(Some(&key)), behind })
}

/// Waits until the managers have applied the change in `view`, and returns the host names of those
/// that have not.
async fn lagging_managers(api: &ControlService, view: View) -> Vec<String> {
    let Some(locks) = &api.locks else {
        return Vec::new();
    };
    locks
        .behind(view.revision())
        .await
        .into_iter()
        .filter_map(|id| view.node(id))
        .map(|node| node.description.hostname.clone())
        .collect()
}

/// Tracks which unlock key each manager's keys are locked with.
#[tonic::async_trait]
pub trait ManagerLocks: Send + Sync {
    /// Waits until the managers' keys are locked according to the state at `revision`. Returns the
    /// managers that do not confirm in time.
    async fn behind(&self, revision: u64) -> Vec<NodeId>;
}

/// Returns the key in clear text, for the response.
fn revealed(key: Option<&UnlockKey>) -> String {
    key.map_or_else(String::new, |key| key.reveal().as_str().to_owned())
}
