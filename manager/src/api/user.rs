//! Handles the RPCs that create, list, update, remove and renew users, and sign them in.

use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use tonic::{Request, Status};
use weft_commands::idempotency::RequestId;
use weft_commands::user::error::UserError;
use weft_commands::user::oidc::{grants, issuers};
use weft_commands::user::{certificate, change, sign_in};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::volume_jobs::lapsed_dumps;
use weft_pki::peer_of;
use weft_proto::console_caller::{ConsoleCaller, SessionToken};
use weft_proto::object::{RefreshGrant, User};
use weft_proto::{UserId, wire};

pub(super) async fn create(
    api: &ControlService,
    _: &Scope,
    request: wire::CreateUserRequest,
) -> RpcResult<wire::CreateUserResponse> {
    let name = RequestId::read(&request.request_id)?;
    let call = "create user";
    let id = UserId::from_entropy(name.object(call, || api.bits()));
    let (wanted, csr) = (change::NewUser::read(&request)?, &request.csr_der);
    let certified = |state: &State| certificate::create(state, id, &wanted, csr, api.clock.now());
    let decide = |state: &State| Ok(change::create(state, id, certified)?);
    let (decided, view) = api.commit(name.command(call), decide).await?.parts();
    let (user, chain) = match decided {
        Some(decided) => decided,
        // The first response was lost: the user gets another certificate for the same key.
        None => {
            let user = view.user(id).ok_or(UserError::MadeAndGone)?;
            (User::clone(user), certificate::reissue(&view, user, csr, api.clock.now())?.1)
        }
    };
    tracing::info!(user = %user.name, role = %user.role, stack = ?user.stack, "user created");
    let certificate = Some(certificate::response(&view, chain.as_ref())?);
    Ok(wire::CreateUserResponse { certificate, user: Some((&user).into()) })
}

pub(super) async fn list(
    api: &ControlService,
    _: &Scope,
    request: wire::ListUsersRequest,
) -> RpcResult<wire::ListUsersResponse> {
    let stale = request.stale;
    let view = api.read(Some(wire::ReadOptions { stale, min_revision: 0 })).await?;
    let mut users = match request.target.as_str() {
        "" => view.users().cloned().collect(),
        target => vec![change::find(&view, target)?],
    };
    users.sort_by(|a, b| a.name.cmp(&b.name));
    let without_issuer = issuers::users_without_issuer(&view);
    let is_listed = |grant: &RefreshGrant| {
        users.iter().any(|user| user.sessions.iter().any(|session| grant.covers(user, session)))
    };
    let grants = grants::list(&view).map(|(_, grant)| grant).filter(|grant| is_listed(grant));
    Ok(wire::ListUsersResponse {
        users: users.iter().map(|user| (&**user).into()).collect(),
        without_issuer: without_issuer.iter().map(|user| user.name.to_string()).collect(),
        grants: grants.map(Into::into).collect(),
    })
}

pub(super) async fn update(
    api: &ControlService,
    _: &Scope,
    request: wire::UpdateUserRequest,
) -> RpcResult<wire::UpdateUserResponse> {
    let id = RequestId::read(&request.request_id)?.command("update user");
    let (change, now) = (change::UserUpdate::read(&request)?, api.clock.now());
    let csr = Some(request.csr_der.as_slice()).filter(|csr| !csr.is_empty());
    let decide = |state: &State| {
        let rekeyed =
            |user: &User| csr.map(|csr| certificate::rekey(state, user, csr, now)).transpose();
        Ok(change::update(state, &request.target, &change, rekeyed)?)
    };
    let (decided, view) = api.commit(id, decide).await?.parts();
    let (user, chain) = match decided {
        Some(decided) => decided,
        // The first response was lost: the key is the user's already.
        None => {
            let user = change::find(&view, &request.target)?;
            let issued = csr.map(|csr| certificate::reissue(&view, &user, csr, now)).transpose()?;
            (User::clone(&user), issued.and_then(|(_, chain)| chain))
        }
    };
    tracing::info!(user = %user.name, role = %user.role, stack = ?user.stack, "user changed");
    let certificate = csr.map(|_| certificate::response(&view, chain.as_ref())).transpose()?;
    let warnings = lapsed_dumps(&view, user.id);
    Ok(wire::UpdateUserResponse { user: Some((&user).into()), certificate, warnings })
}

pub(super) async fn remove(
    api: &ControlService,
    _: &Scope,
    request: wire::RemoveUserRequest,
) -> RpcResult<wire::RemoveUserResponse> {
    let user = api.transact(|state| Ok(change::remove(state, &request.target)?)).await?.outcome;
    tracing::info!(user = %user.name, "user removed");
    let warnings = lapsed_dumps(&api.proposer.local_view(), user.id);
    Ok(wire::RemoveUserResponse { user_id: user.id.to_string(), warnings })
}

pub(super) async fn renew(
    api: &ControlService,
    request: Request<wire::RenewUserRequest>,
) -> RpcResult<wire::RenewUserResponse> {
    let caller = peer_of(request.extensions())
        .and_then(|peer| peer.user)
        .ok_or_else(|| Status::unauthenticated("only users can renew their certificate"))?;
    let (name, csr) = (caller.identity.name.as_str(), &request.get_ref().csr_der);
    let done = api.transact(|state| Ok(change::renew(state, name, csr, api.clock.now())?)).await?;
    let (user, chain) = done.outcome;
    tracing::info!(user = %user.name, "certificate of a user renewed");
    let certificate = Some(certificate::response(&done.view, chain.as_ref())?);
    Ok(wire::RenewUserResponse { certificate, user: Some((&user).into()) })
}

pub(super) async fn sign_in(
    api: &ControlService,
    request: Request<wire::SignInRequest>,
) -> RpcResult<wire::SignInResponse> {
    let local = api.read(Some(wire::ReadOptions { stale: true, min_revision: 0 })).await?;
    let request = request.into_inner();
    let token = request.user.parse().ok().and_then(|user| SessionToken::new(user, &request.secret));
    let token = token.ok_or(UserError::WrongPassword)?;
    let password = request.password.as_ref().map_or("", |password| &password.text);
    // Anyone may try, so a wrong password must cause no work for the other managers.
    let user = sign_in::authenticate(&local, &token, password)?;
    let session = sign_in::new_session(&token, api.now());
    request_context::set_actor(format!("user/{}", user.name));
    request_context::set_summary(format!("signed in, session {}", session.id()));
    api.transact(|state| Ok(sign_in::sign_in(state, &token, password, session.clone())?)).await?;
    Ok(wire::SignInResponse {})
}

pub(super) async fn sign_out(
    api: &ControlService,
    request: Request<wire::SignOutRequest>,
) -> RpcResult<wire::SignOutResponse> {
    let session = match peer_of(request.extensions()) {
        Some(peer) => peer.user.map(|user| (user.identity.name.clone(), user.key)),
        None => ConsoleCaller::of(request.metadata().as_ref())
            .session
            .map(|token| (token.user().clone(), sign_in::new_session(&token, api.now()).secret)),
    };
    if let Some((user, secret)) = session {
        request_context::set_summary(format!("signed out, session {:.12}", secret.to_string()));
        api.change_sessions(|state| Ok(sign_in::sign_out(state, &user, secret))).await?;
    }
    Ok(wire::SignOutResponse {})
}
