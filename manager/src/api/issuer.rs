//! Handles the RPCs that add, list and remove issuers.

use crate::api::control_service::{ControlService, RpcResult};
use crate::{oidc, request_context};
use weft_commands::error::ApiError;
use weft_commands::idempotency::RequestId;
use weft_commands::user::oidc::issuers;
use weft_core::caller::Scope;
use weft_proto::{SecretOrConfigId, wire};

pub(super) async fn add(
    api: &ControlService,
    _: &Scope,
    request: wire::AddIssuerRequest,
) -> RpcResult<wire::AddIssuerResponse> {
    let command = RequestId::read(&request.request_id)?.command("add issuer");
    let issuer = issuers::read(&request).map_err(ApiError::Field)?;
    let issuer =
        oidc::discover(&api.http_clients, &issuer).await?.provider.discovery.complete(issuer);
    let verb = if request.replace { "replaced" } else { "added" };
    request_context::set_summary(format!("{verb} issuer {} at {}", issuer.name, issuer.url));
    let id = SecretOrConfigId::from_entropy(api.bits());
    let (_, view) =
        api.commit(command, |state| issuers::add(state, id, &issuer, &request)).await?.parts();
    Ok(wire::AddIssuerResponse { audience: issuers::audience(&view)? })
}

pub(super) async fn list(
    api: &ControlService,
    _: &Scope,
    _: wire::ListIssuersRequest,
) -> RpcResult<wire::ListIssuersResponse> {
    let view = api.view().await?;
    // A CA file may have been given with its key.
    let listed = issuers::list(&view)
        .into_iter()
        .map(|(_, it)| wire::Issuer { ca_pem: String::new(), ..it.into() });
    Ok(wire::ListIssuersResponse { issuers: listed.collect(), audience: issuers::audience(&view)? })
}

pub(super) async fn remove(
    api: &ControlService,
    _: &Scope,
    request: wire::RemoveIssuerRequest,
) -> RpcResult<wire::RemoveIssuerResponse> {
    let command = RequestId::read(&request.request_id)?.command("remove issuer");
    request_context::set_summary(format!("removed issuer {}", request.name));
    let (users, _) =
        api.commit(command, |state| issuers::remove(state, &request.name)).await?.parts();
    Ok(wire::RemoveIssuerResponse { users: users.unwrap_or_default() })
}
