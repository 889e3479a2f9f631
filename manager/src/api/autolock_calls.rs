//! Handles the RPCs of autolock: `SetAutolock` and `GetUnlockKey`.

use crate::api::autolock;
use crate::api::control_service::{Answer, ControlService};
use crate::api::error::ApiError;
use crate::request_context;
use crate::store::{State, View};
use tonic::{Request, Response};
use weft_pki::UnlockKey;
use weft_proto::{NodeId, wire};

/// Knows whose keys are locked with which unlock key.
#[tonic::async_trait]
pub trait ManagerLocks: Send + Sync {
    /// Waits until the managers' keys are locked as the state of `revision` says. Returns the managers
    /// that do not say so in time.
    async fn behind(&self, revision: u64) -> Vec<NodeId>;
}

impl ControlService {
    /// Turns autolock on or off.
    pub(super) async fn set_autolock(
        &self,
        request: Request<wire::SetAutolockRequest>,
    ) -> Answer<wire::SetAutolockResponse> {
        let on = request.get_ref().autolock;
        let fresh = UnlockKey::random().map_err(ApiError::Token)?;
        request_context::set_summary(if on { "turned autolock on" } else { "turned autolock off" });
        let done = self.transact(|state| autolock::set(state, on, &fresh)).await?;
        tracing::info!(on, "autolock updated");
        Ok(Response::new(wire::SetAutolockResponse {
            unlock_key: revealed(done.outcome.as_ref()),
            behind: self.behind(done.view).await,
        }))
    }

    /// Waits until the managers have followed the change in `view`, and returns the host names of those
    /// that have not.
    async fn behind(&self, view: Option<View>) -> Vec<String> {
        let (Some(locks), Some(view)) = (&self.locks, view) else {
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

    /// Returns the unlock key, after rotating it if the request says so.
    pub(super) async fn get_unlock_key(
        &self,
        request: Request<wire::GetUnlockKeyRequest>,
    ) -> Answer<wire::GetUnlockKeyResponse> {
        let mut behind = Vec::new();
        let key = if request.get_ref().rotate {
            let fresh = UnlockKey::random().map_err(ApiError::Token)?;
            request_context::set_summary("rotated the unlock key");
            let rotate = |state: &State| autolock::rotate(state, &fresh);
            let done = self.transact(rotate).await?;
            tracing::info!("unlock key rotated");
            behind = self.behind(done.view).await;
            done.outcome
        } else {
            autolock::unlock_key(&*self.view().await?)?
        };
        let key = key.ok_or(ApiError::NotAutolocked)?;
        Ok(Response::new(wire::GetUnlockKeyResponse { unlock_key: revealed(Some(&key)), behind }))
    }
}

/// Writes the key out in clear text, for the caller who asked for it.
fn revealed(key: Option<&UnlockKey>) -> String {
    key.map_or_else(String::new, |key| key.reveal().as_str().to_owned())
}
