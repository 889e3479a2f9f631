//! Handles the RPCs about public DNS names.

use crate::api::control_service::{ControlService, RpcResult};
use crate::dns_provider::{Dns, probe};
use crate::request_context;
use weft_commands::error::ApiError;
use weft_commands::idempotency::RequestId;
use weft_commands::public_dns;
use weft_commands::public_dns::error::NameError;
use weft_commands::public_dns::{Claim, describe, read_name, read_ttl};
use weft_core::caller::Scope;
use weft_core::public_dns::{Choice, listed};
use weft_core::store::State;
use weft_proto::wire;

/// Adds a name, or changes its TTL.
pub(super) async fn add(
    api: &ControlService,
    _: &Scope,
    request: wire::AddDnsNameRequest,
) -> RpcResult<wire::DnsNameChanges> {
    let wire::AddDnsNameRequest { name, ttl_ms, take_over, dry_run } = request;
    let (name, ttl) = (read_name(&name)?, ttl_ms.map(read_ttl).transpose()?);
    claim(api, &Claim { name, ttl, take_over, resumes: false }, dry_run).await
}

/// Resumes a name.
pub(super) async fn resume(
    api: &ControlService,
    _: &Scope,
    request: wire::ResumeDnsNameRequest,
) -> RpcResult<wire::DnsNameChanges> {
    let wire::ResumeDnsNameRequest { name, take_over, dry_run } = request;
    let name = read_name(&name)?;
    claim(api, &Claim { name, ttl: None, take_over, resumes: true }, dry_run).await
}

/// Writes the records before it stores the name, so that one which cannot be written is refused.
async fn claim(
    api: &ControlService,
    claim: &Claim,
    dry_run: bool,
) -> RpcResult<wire::DnsNameChanges> {
    let (view, name) = (api.view().await?, &claim.name);
    claim.check(&view)?;
    let failed = |error| ApiError::from(NameError::Provider(name.clone(), error));
    let dns = Dns::of(&view, &api.http_clients, &api.clock).await.map_err(failed)?;
    let closed = probe::closed_nodes(&view, api.members.this_node(), api.now()).await;
    let found = dns.read(name).await.map_err(failed)?;
    // Both may have taken seconds.
    let view = api.view().await?;
    let choice = Choice::new(&view, &closed, api.now());
    let update = claim.plan(&view, &choice, &found).map_err(ApiError::from)?;
    let changes = describe(&view, name, &choice, &found, &update);
    if !dry_run {
        dns.write(name, &found, &update).await.map_err(failed)?;
        let (verb, former) =
            (if claim.resumes { "resumed" } else { "added" }, listed(&found.addresses));
        request_context::set_summary(format!("{verb} DNS name {name}, which pointed to {former}"));
        api.transact(|state: &State| claim.store(state, &found, &update, api.now())).await?;
    }
    Ok(changes)
}

/// Lists the names and the nodes.
pub(super) async fn list(
    api: &ControlService,
    _: &Scope,
    _: wire::ListDnsNamesRequest,
) -> RpcResult<wire::ListDnsNamesResponse> {
    let view = api.view().await?;
    Ok(public_dns::list(&view, api.now()))
}

/// Stops managing a name.
pub(super) async fn remove(
    api: &ControlService,
    _: &Scope,
    request: wire::RemoveDnsNameRequest,
) -> RpcResult<wire::RemoveDnsNameResponse> {
    let wire::RemoveDnsNameRequest { name, request_id } = request;
    let (name, id) = (read_name(&name)?, RequestId::read(&request_id)?.command("remove DNS name"));
    request_context::set_summary(format!("removed DNS name {name}"));
    let remove = |state: &State| public_dns::remove(state, &name);
    api.commit(id, remove).await?;
    Ok(wire::RemoveDnsNameResponse {})
}
