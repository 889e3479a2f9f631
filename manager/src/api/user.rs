//! Handles the RPCs that create, list, update, remove and renew users, and sign them in.

use crate::api::control_service::{ControlService, RpcResult};
use crate::auth::users::UserService;
use tonic::{Request, Status};
use weft_commands::idempotency::RequestId;
use weft_core::caller::Scope;
use weft_pki::peer_of;
use weft_proto::console_caller::ConsoleCaller;
use weft_proto::wire;

pub(super) async fn create(
    api: &ControlService,
    _: &Scope,
    request: wire::CreateUserRequest,
) -> RpcResult<wire::CreateUserResponse> {
    let name = RequestId::read(&request.request_id)?;
    let call = "create user";
    let named = name.command(call).map(|id| (id, name.object(call, || 0)));
    Ok(api.users.create(&request, named).await?)
}

pub(super) async fn list(
    api: &ControlService,
    _: &Scope,
    request: wire::ListUsersRequest,
) -> RpcResult<wire::ListUsersResponse> {
    let stale = request.stale;
    let view = api.read(Some(wire::ReadOptions { stale, min_revision: 0 })).await?;
    let users = UserService::list(&view, &request.target)?;
    Ok(wire::ListUsersResponse { users })
}

pub(super) async fn update(
    api: &ControlService,
    _: &Scope,
    request: wire::UpdateUserRequest,
) -> RpcResult<wire::UpdateUserResponse> {
    let id = RequestId::read(&request.request_id)?.command("update user");
    Ok(api.users.update(&request, id).await?)
}

pub(super) async fn remove(
    api: &ControlService,
    _: &Scope,
    request: wire::RemoveUserRequest,
) -> RpcResult<wire::RemoveUserResponse> {
    let target = request.target;
    Ok(api.users.remove(&target).await?)
}

pub(super) async fn renew(
    api: &ControlService,
    request: Request<wire::RenewUserRequest>,
) -> RpcResult<wire::RenewUserResponse> {
    let caller = peer_of(request.extensions())
        .and_then(|peer| peer.user)
        .ok_or_else(|| Status::unauthenticated("only users can renew their certificate"))?;
    let request = request.into_inner();
    let response = api.users.renew(&caller, &request.csr_der).await?;
    Ok(response)
}

pub(super) async fn sign_in(
    api: &ControlService,
    request: Request<wire::SignInRequest>,
) -> RpcResult<wire::SignInResponse> {
    let local = api.read(Some(wire::ReadOptions { stale: true, min_revision: 0 })).await?;
    api.users.sign_in(&local, request.get_ref()).await?;
    Ok(wire::SignInResponse {})
}

pub(super) async fn sign_out(
    api: &ControlService,
    request: Request<wire::SignOutRequest>,
) -> RpcResult<wire::SignOutResponse> {
    if let Some(token) = ConsoleCaller::of(request.metadata().as_ref()).session {
        api.users.sign_out(&token).await?;
    }
    Ok(wire::SignOutResponse {})
}
