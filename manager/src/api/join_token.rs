//! Handles the RPCs for join tokens and for approving pending nodes.

use crate::api::control_service::{ControlService, RpcResult};
use crate::request_context;
use weft_commands::cluster;
use weft_commands::error::ApiError;
use weft_commands::idempotency::RequestId;
use weft_commands::node::join_token;
use weft_commands::redact::token_to_api;
use weft_core::caller::Scope;
use weft_core::membership::managers::manager_addrs;
use weft_core::store::State;
use weft_pki::TokenSecret;
use weft_proto::convert::ConvertError;
use weft_proto::{Role, wire};

/// Returns the default join token of a role, after rotating it if requested.
pub(super) async fn get(
    api: &ControlService,
    _: &Scope,
    request: wire::GetJoinTokenRequest,
) -> RpcResult<wire::GetJoinTokenResponse> {
    let role = role(request.role)?;
    let view = if request.rotate {
        let secret = TokenSecret::random().map_err(ApiError::Token)?;
        let id = RequestId::read(&request.request_id)?.command("rotate token");
        let rotate = |state: &State| {
            request_context::set_summary(format!("rotated the {role} token"));
            cluster::rotate_token(state, role, &secret)
        };
        let (rotated, view) = api.commit(id, rotate).await?.parts();
        if rotated.is_some() {
            tracing::info!(%role, "join token rotated");
        }
        view
    } else {
        api.view().await?
    };
    Ok(wire::GetJoinTokenResponse {
        token: cluster::token(&view, role)?,
        manager_addrs: manager_addrs(&view).iter().map(ToString::to_string).collect(),
    })
}

/// Creates a join token with its own limits.
pub(super) async fn create(
    api: &ControlService,
    _: &Scope,
    request: wire::CreateJoinTokenRequest,
) -> RpcResult<wire::CreateJoinTokenResponse> {
    let order = join_token::TokenRequest::read(role(request.role)?, request)?;
    let secret = TokenSecret::random().map_err(ApiError::Token)?;
    let now = api.now();
    let create = |state: &State| join_token::create(state, &order, &secret, now);
    let done = api.transact(create).await?;
    let created = done.outcome;
    tracing::info!(token = %created.token.id, role = %created.token.role, name = created.token.name, "join token created");
    let view = done.view;
    let stored = view.join_token(created.token.id);
    Ok(wire::CreateJoinTokenResponse {
        token: created.text,
        made: Some(token_to_api(stored.map_or(&created.token, |token| &**token))),
        manager_addrs: manager_addrs(&view).iter().map(ToString::to_string).collect(),
    })
}

/// Lists join tokens without their secrets.
pub(super) async fn list(
    api: &ControlService,
    _: &Scope,
    _: wire::ListJoinTokensRequest,
) -> RpcResult<wire::ListJoinTokensResponse> {
    let tokens = join_token::list(&*api.view().await?);
    Ok(wire::ListJoinTokensResponse {
        tokens: tokens.iter().map(|token| token_to_api(token)).collect(),
        now_ms: api.now().as_millis(),
    })
}

/// Revokes a join token.
pub(super) async fn remove(
    api: &ControlService,
    _: &Scope,
    request: wire::RemoveJoinTokenRequest,
) -> RpcResult<wire::RemoveJoinTokenResponse> {
    let target = request.target;
    let remove = |state: &State| join_token::remove(state, &target);
    let id = api.transact(remove).await?.outcome;
    tracing::info!(token = %id, "join token removed");
    Ok(wire::RemoveJoinTokenResponse { id: id.to_string() })
}

/// Accepts or rejects a waiting node.
pub(super) async fn decide_node(
    api: &ControlService,
    _: &Scope,
    request: wire::DecideNodeRequest,
) -> RpcResult<wire::DecideNodeResponse> {
    let wire::DecideNodeRequest { target, accept } = request;
    let now = api.now();
    let decide = |state: &State| {
        let decision = join_token::decide(state, &target, accept, now)?;
        let word = if accept { "accepted" } else { "rejected" };
        request_context::set_summary(format!("{word} node {}", decision.outcome.hostname));
        Ok(decision)
    };
    let join_token::DecidedNode { id, hostname, role, token } = api.transact(decide).await?.outcome;
    tracing::info!(node = %id, hostname, %role, %token, accept, "approval of a waiting node decided");
    Ok(wire::DecideNodeResponse { node_id: id.to_string(), hostname })
}

fn role(number: i32) -> Result<Role, ApiError> {
    let role = wire::NodeRole::try_from(number).unwrap_or_default();
    let role = Role::try_from(role).map_err(|error: ConvertError| error.within("role"))?;
    Ok(role)
}
