//! Handles the RPCs that list, update and remove nodes.

use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::{ControlService, RpcResult, removed_id};
use crate::request_context;
use std::sync::Arc;
use weft_commands::error::ApiError;
use weft_commands::idempotency::RequestId;
use weft_commands::node;
use weft_commands::node::{drain, join_token};
use weft_commands::redact::node_to_api;
use weft_core::caller::Scope;
use weft_core::membership::quorum::{BrokenLinks, Managers};
use weft_core::store::State;
use weft_core::volumes;
use weft_pki::TokenSecret;
use weft_proto::wire;

pub(super) async fn list(
    api: &ControlService,
    _: &Scope,
    request: wire::ListNodesRequest,
) -> RpcResult<wire::ListNodesResponse> {
    let view = api.read(request.read).await?;
    let nodes: Vec<wire::Node> = block_in_place_if_large(&view, || {
        node::list(&view).iter().map(|node| node_to_api(node)).collect()
    });
    Ok(wire::ListNodesResponse {
        nodes,
        leader_node_id: api.leader(),
        self_node_id: api.members.this_node().to_string(),
        members: api.members.members(),
        shown: api.shown(&view),
        waiting: join_token::waiting(&view),
        data_ports: Some(view.data_ports().into()),
    })
}

pub(super) async fn update(
    api: &ControlService,
    scope: &Scope,
    request: wire::UpdateNodeRequest,
) -> RpcResult<wire::UpdateNodeResponse> {
    if request.role.is_some() && !scope.is_admin() {
        return Err(ApiError::RoleChangeNeedsAdmin.into());
    }
    let edit = node::NodeEdit::read(&request)?;
    let id = RequestId::read(&request.request_id)?.command("update node");
    let this = api.members.this_node();
    if request.role() == wire::NodeRole::Worker
        && let Ok(blobs) = api.blobs()
        && let Ok(node) = node::find(&api.proposer.local_view(), &request.target, this)
    {
        blobs.check_departure(node.id).await?;
    }
    let broken_links = match request.role() == wire::NodeRole::Worker {
        true => probe_links(api, &request.target).await,
        false => BrokenLinks::new(),
    };
    // Several nodes may share a host name, which only a linearizable read shows.
    let mut notes = Vec::new();
    let mut volumes_can_move = false;
    let done = api
        .commit(id, |state| {
            let node = node::find(state, &request.target, this)?;
            node::check_version(&node, request.version)?;
            notes = if edit.drains() { drain::notes(state, &node) } else { Vec::new() };
            volumes_can_move = edit.drains() && node::volumes_can_move(state, &node);
            if request.role() == wire::NodeRole::Manager {
                notes.extend(node::promotion_note(&node));
            }
            node::update(state, &node, &edit, &managers(api, &broken_links))
        })
        .await?;
    let (decided, view) = done.parts();
    let node = match decided {
        Some(node) => {
            tracing::info!(node = %node.id, availability = %node.spec.availability, role = %node.spec.role, "node updated");
            view.node(node.id).cloned().unwrap_or_else(|| Arc::new(node))
        }
        None => node::find(&view, &request.target, this)?,
    };
    Ok(wire::UpdateNodeResponse { node: Some(node_to_api(&node)), notes, volumes_can_move })
}

pub(super) async fn preview_drain(
    api: &ControlService,
    _: &Scope,
    request: wire::PreviewDrainRequest,
) -> RpcResult<wire::PreviewDrainResponse> {
    let (view, this) = (api.view().await?, api.members.this_node());
    let preview = || drain::preview(&view, &request, this, api.now(), &|| api.bits());
    Ok(block_in_place_if_large(&view, preview)?)
}

pub(super) async fn remove(
    api: &ControlService,
    _: &Scope,
    request: wire::RemoveNodeRequest,
) -> RpcResult<wire::RemoveNodeResponse> {
    let this = api.members.this_node();
    let id = RequestId::read(&request.request_id)?.command("remove node");
    let broken_links = probe_links(api, &request.target).await;
    let mut loss = volumes::Loss::default();
    let secrets = node::NewSecrets::from_source(TokenSecret::random).map_err(ApiError::Token)?;
    let mut ended_tokens = Vec::new();
    let remove = |state: &State| {
        let node = node::find(state, &request.target, this)?;
        let members = managers(api, &broken_links);
        if request.revoke {
            request_context::set_summary(format!("revoked node {}", node.description.hostname));
            let (removed, notes) = node::revoke(state, &node, this, &members, &secrets)?;
            ended_tokens = notes;
            loss = volumes::without_revoked_node(state, node.id);
            return Ok(removed);
        }
        loss = volumes::without_node(state, node.id);
        node::remove(state, &node, request.force, &members)
    };
    let removed = api.commit(id, remove).await?;
    Ok(wire::RemoveNodeResponse {
        node_id: removed_id(removed, "node", &request.target),
        warnings: [loss.warnings(), ended_tokens].concat(),
        lost_volumes: loss.only_copies,
    })
}

/// Probes the links between the managers, if the `target` of a removal is one of them.
async fn probe_links(api: &ControlService, target: &str) -> BrokenLinks {
    let node = node::find(&api.proposer.local_view(), target, api.members.this_node());
    match node.is_ok_and(|node| node.manager.is_some()) {
        true => api.members.broken_links().await,
        false => BrokenLinks::new(),
    }
}

fn managers(api: &ControlService, broken_links: &BrokenLinks) -> Managers {
    Managers { members: api.members.members(), broken_links: broken_links.clone() }
}
