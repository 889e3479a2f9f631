//! Handles the RPC that says whether a change would be accepted. The change's own handler decides, on
//! a service that cannot write, so the check has no rules of its own.

use crate::api::control_service::{ControlService, RpcResult};
use crate::api::task::access;
use crate::auth::authz::authorize_stack;
use crate::consensus::propose::{ProposeError, Proposer};
use futures::future::BoxFuture;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tonic::{Request, Status};
use weft_commands::error::ApiError;
use weft_core::caller::Scope;
use weft_core::store::View;
use weft_proto::command::Change;
use weft_proto::wire::check_change_request::Change as Requested;
use weft_proto::wire::control_server::Control;
use weft_proto::{CommandId, wire};

/// Reads the cluster's state, and ends a request where it would change that.
struct ReadOnly {
    real: Arc<dyn Proposer>,
    /// The request has passed all checks.
    has_proposed: AtomicBool,
}

impl Proposer for ReadOnly {
    fn propose(&self, _: Vec<Change>) -> BoxFuture<'_, Result<u64, ProposeError>> {
        self.has_proposed.store(true, Ordering::Relaxed);
        Box::pin(std::future::ready(Err(ProposeError::Stopping)))
    }

    fn propose_as(
        &self,
        _: CommandId,
        changes: Vec<Change>,
    ) -> BoxFuture<'_, Result<u64, ProposeError>> {
        self.propose(changes)
    }

    fn local_view(&self) -> View {
        self.real.local_view()
    }

    fn fresh_view(&self) -> BoxFuture<'_, Result<View, ProposeError>> {
        self.real.fresh_view()
    }
}

/// Fails with the status that the change would get.
pub(super) async fn check(
    api: &ControlService,
    scope: &Scope,
    request: wire::CheckChangeRequest,
) -> RpcResult<wire::CheckChangeResponse> {
    let change = request.change.ok_or(ApiError::Incomplete("change"))?;
    let proposer =
        Arc::new(ReadOnly { real: api.proposer.clone(), has_proposed: AtomicBool::new(false) });
    let mut trial = ControlService::new(
        proposer.clone(),
        api.ids.clone(),
        api.clock.clone(),
        api.logs.clone(),
        api.members.clone(),
        api.replica.clone(),
    );
    trial.images.clone_from(&api.images);
    trial.blobs.clone_from(&api.blobs);
    trial.judge.clone_from(&api.judge);
    match handle(&trial, scope, change).await {
        Err(refusal) if !proposer.has_proposed.load(Ordering::Relaxed) => Err(refusal.into()),
        Ok(()) | Err(_) => Ok(wire::CheckChangeResponse {}),
    }
}

async fn handle(api: &ControlService, scope: &Scope, change: Requested) -> Result<(), Status> {
    macro_rules! call {
        ($($rpc:ident => $method:ident,)*) => {
            match change {
                $(Requested::$rpc(message) => {
                    let path = concat!("/weft.v1.Control/", stringify!($rpc));
                    api.$method(authorized(scope, path, message)?).await.map(drop)
                })*
                Requested::Access(start) => Ok(access::check(api, scope, start).await?),
            }
        };
    }
    call! {
        UpdateService => update_service,
        RollbackService => rollback_service,
        StopService => stop_service,
        StartService => start_service,
        RemoveService => remove_service,
        RollbackStack => rollback_stack,
        UpdateNode => update_node,
        UpdateSecret => update_secret,
        UpdateConfig => update_config,
        RemoveSecret => remove_secret,
        RemoveConfig => remove_config,
        StartVolumeJob => start_volume_job,
        RemoveVolume => remove_volume,
        RemoveImage => remove_image,
        MuteProblem => mute_problem,
    }
}

/// All of these RPCs are open to the same roles as the check, but not all to the users of a stack.
fn authorized<T>(scope: &Scope, path: &str, message: T) -> Result<Request<T>, Status> {
    if let Some(stack) = scope.only() {
        authorize_stack(path, stack)?;
    }
    let mut request = Request::new(message);
    request.extensions_mut().insert(scope.clone());
    Ok(request)
}
