//! Handles the RPCs for secrets and configs, which differ only in their kind.

use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::{ControlService, RpcResult, removed_id};
use crate::api::image::packs;
use crate::consensus::propose::retry::Consistency;
use tokio::task::spawn_blocking;
use weft_archive::{Outline, Tree};
use weft_commands::error::ApiError;
use weft_commands::idempotency::RequestId;
use weft_commands::secret_or_config::{noun, relabel};
use weft_commands::{in_use, lookup, secret_or_config};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::convert::labels;
use weft_proto::object::{Data, SecretOrConfig};
use weft_proto::packs::PackList;
use weft_proto::spec::{BIND_PATH_LABEL, Labels, SecretOrConfigKind, SecretOrConfigSpec};
use weft_proto::{SecretOrConfigId, wire};

pub(super) async fn create(
    api: &ControlService,
    scope: &Scope,
    kind: SecretOrConfigKind,
    request: wire::CreateMaterialRequest,
) -> RpcResult<wire::CreateMaterialResponse> {
    let data = Data::new(request.data);
    let name = RequestId::read(&request.request_id)?;
    let spec = request.spec.ok_or(ApiError::Incomplete("spec"))?;
    let spec = SecretOrConfigSpec::try_from(spec).map_err(ApiError::Field)?;
    let call = create_call(kind);
    let id = SecretOrConfigId::from_entropy(name.object(call, || api.bits()));
    let create = |state: &State| secret_or_config::create(state, scope, kind, id, &spec, &data);
    let done = api.transact_idempotent(name.command(call), Consistency::Local, create).await?;
    let (decided, view) = done.parts();
    if decided.is_some() {
        tracing::info!(%id, name = %spec.name, %kind, "created");
    }
    let secret_or_config = view
        .secret_or_config(id)
        .map(|m| SecretOrConfig::clone(m))
        .or(decided)
        .ok_or(ApiError::CreatedButRemoved(noun(kind)))?;
    Ok(wire::CreateMaterialResponse { material: Some(shown(secret_or_config)) })
}

/// Updates the data of a secret or config, and its labels if the request has any, atomically.
pub(super) async fn update(
    api: &ControlService,
    scope: &Scope,
    kind: SecretOrConfigKind,
    mut request: wire::UpdateMaterialRequest,
) -> RpcResult<wire::UpdateMaterialResponse> {
    let Some(given) = request.labels.take() else {
        return update_data(api, scope, kind, request, None).await;
    };
    let given = labels(given.labels).map_err(ApiError::Field)?;
    if !request.data.is_empty() {
        return update_data(api, scope, kind, request, Some(&given)).await;
    }
    let wire::UpdateMaterialRequest { target, request_id, .. } = &request;
    let id = RequestId::read(request_id)?.command(match kind {
        SecretOrConfigKind::Secret => "label secret",
        SecretOrConfigKind::Config => "label config",
    });
    let change = |state: &State| relabel::relabel(state, scope, kind, target, &given);
    let done = api.commit(id, change).await?;
    let stored =
        lookup::secret_or_config(&done.parts().1, scope, kind, target).map_err(ApiError::from)?;
    let object = SecretOrConfig::clone(&stored);
    Ok(wire::UpdateMaterialResponse {
        material: Some((&object.without_data()).into()),
        services: Vec::new(),
    })
}

async fn update_data(
    api: &ControlService,
    scope: &Scope,
    kind: SecretOrConfigKind,
    request: wire::UpdateMaterialRequest,
    labels: Option<&Labels>,
) -> RpcResult<wire::UpdateMaterialResponse> {
    let data = Data::new(request.data);
    let id = RequestId::read(&request.request_id)?.command(update_call(kind));
    let target = &*request.target;
    let update = |state: &State| {
        secret_or_config::check_version(state, scope, kind, target, request.version)?;
        let deferred = &request.deferred_services;
        let done = secret_or_config::update(state, scope, kind, target, &data, deferred)?;
        match labels {
            Some(labels) => relabel::with_labels(scope, kind, done, labels),
            None => Ok(done),
        }
    };
    let (decided, view) = api.commit(id, update).await?.parts();
    let (mut secret_or_config, services) = match decided {
        Some(done) => {
            let version = done.secret_or_config.current();
            tracing::info!(id = %done.secret_or_config.id, name = %done.secret_or_config.spec.name, %kind, version, "updated");
            let stored = view.secret_or_config(done.secret_or_config.id).cloned();
            let stored = stored.map(|stored| SecretOrConfig::clone(&stored));
            (stored.unwrap_or(done.secret_or_config), done.services)
        }
        None => {
            let found =
                lookup::secret_or_config(&view, scope, kind, target).map_err(ApiError::from)?;
            let users = weft_core::secret_or_config::users(&view, found.id)
                .filter(|service| scope.has(&service.spec.labels))
                .map(|service| service.spec.name.to_string());
            (SecretOrConfig::clone(&found), users.collect())
        }
    };
    // The caller takes the last version for its own, and another one may have added some since.
    let own = secret_or_config.versions.iter().rfind(|(_, version)| version.data == data);
    if let Some(own) = own.map(|(number, _)| *number) {
        secret_or_config.versions.retain(|number, _| *number <= own);
    }
    Ok(wire::UpdateMaterialResponse { material: Some(shown(secret_or_config)), services })
}

pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    kind: SecretOrConfigKind,
    request: wire::ListMaterialsRequest,
) -> RpcResult<wire::ListMaterialsResponse> {
    let view = api.read(request.read).await?;
    let listed = secret_or_config::list(&view, scope, kind, &request.target)?;
    let listings = || in_use::material_listings(&view, scope, &listed);
    let materials = block_in_place_if_large(&view, listings);
    Ok(wire::ListMaterialsResponse { materials, shown: api.shown(&view) })
}

pub(super) async fn outline(
    api: &ControlService,
    scope: &Scope,
    request: wire::GetTreeOutlineRequest,
) -> RpcResult<wire::GetTreeOutlineResponse> {
    let kind = match request.kind() {
        wire::MaterialKind::Secret => SecretOrConfigKind::Secret,
        wire::MaterialKind::Config => SecretOrConfigKind::Config,
        wire::MaterialKind::Unspecified => return Err(ApiError::Incomplete("kind").into()),
    };
    let view = api.read(None).await?;
    let found =
        lookup::secret_or_config(&view, scope, kind, &request.target).map_err(ApiError::from)?;
    let is_tree = found.spec.labels.contains_key(BIND_PATH_LABEL);
    let Some(version) = found.versions.get(&request.version).filter(|_| is_tree) else {
        return Ok(wire::GetTreeOutlineResponse::default());
    };
    let outline = if let Some(list) = PackList::decode(version.data.bytes()) {
        packs::outline(api, list).await
    } else {
        let archive = version.data.clone();
        let read = move || {
            let (tree, data) = Tree::unpack_with_data(archive.bytes()).ok()?;
            Some(Outline::of(&tree, data))
        };
        spawn_blocking(read).await.ok().flatten()
    };
    Ok(wire::GetTreeOutlineResponse { outline: outline.as_ref().map(wire::TreeOutline::from) })
}

pub(super) async fn remove(
    api: &ControlService,
    scope: &Scope,
    kind: SecretOrConfigKind,
    request: wire::RemoveMaterialRequest,
) -> RpcResult<wire::RemoveMaterialResponse> {
    let wire::RemoveMaterialRequest { target, request_id } = request;
    let id = RequestId::read(&request_id)?.command(remove_call(kind));
    let remove = |state: &State| secret_or_config::remove(state, scope, kind, &target);
    let removed = api.commit(id, remove).await?;
    Ok(wire::RemoveMaterialResponse { id: removed_id(removed, noun(kind), &target) })
}

fn create_call(kind: SecretOrConfigKind) -> &'static str {
    match kind {
        SecretOrConfigKind::Secret => "create secret",
        SecretOrConfigKind::Config => "create config",
    }
}

fn remove_call(kind: SecretOrConfigKind) -> &'static str {
    match kind {
        SecretOrConfigKind::Secret => "remove secret",
        SecretOrConfigKind::Config => "remove config",
    }
}

fn update_call(kind: SecretOrConfigKind) -> &'static str {
    match kind {
        SecretOrConfigKind::Secret => "update secret",
        SecretOrConfigKind::Config => "update config",
    }
}

fn shown(secret_or_config: SecretOrConfig) -> wire::Material {
    (&secret_or_config.without_data()).into()
}
