//! Handles the RPCs that create, list, update, roll back, stop, start and remove services.

use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::{ControlService, RpcResult, removed_id};
use crate::consensus::propose::retry::{Consistency, Idempotent};
use crate::request_context;
use std::sync::Arc;
use weft_commands::error::ApiError;
use weft_commands::http_routes::{contexts, dependents, open_ports, proxy_labels};
use weft_commands::idempotency::RequestId;
use weft_commands::image::registry_login;
use weft_commands::service::warnings::{effects, warnings};
use weft_commands::service::{applied_endpoints, data_check, image_volumes, replica_volumes};
use weft_commands::volume::earlier_data;
use weft_commands::{http_routes, lookup, service};
use weft_core::caller::Scope;
use weft_core::orchestrator::stopped_warning;
use weft_core::store::State;
use weft_proto::object::Service;
use weft_proto::{CommandId, Name, ServiceId, wire};

/// Creates a service.
pub(super) async fn create(
    api: &ControlService,
    scope: &Scope,
    request: wire::CreateServiceRequest,
) -> RpcResult<wire::CreateServiceResponse> {
    create_as(api, scope, request, false).await
}

/// Creates a service without tasks.
pub(super) async fn create_stopped(
    api: &ControlService,
    scope: &Scope,
    request: wire::CreateServiceRequest,
) -> RpcResult<wire::CreateServiceResponse> {
    create_as(api, scope, request, true).await
}

async fn create_as(
    api: &ControlService,
    scope: &Scope,
    request: wire::CreateServiceRequest,
    stopped: bool,
) -> RpcResult<wire::CreateServiceResponse> {
    let name = RequestId::read(&request.request_id)?;
    let mut spec = request.spec.ok_or(ApiError::Incomplete("service spec"))?;
    let login = registry_login::take_sent(&mut spec, scope)?;
    let unavailable = api.pin_image(scope, &mut spec, None, false, login.as_ref()).await;
    let call = "create service";
    let id = ServiceId::from_entropy(name.object(call, || api.bits()));
    let mut before = None;
    let create = |state: &State| {
        before = Some(state.clone());
        let created = if stopped {
            service::create_stopped(state, scope, id, &spec)?
        } else {
            service::create(state, scope, id, &spec)?
        };
        replica_volumes::check(state, state, &created.outcome)?;
        check_proxy_labels(state, scope, &spec, &created.outcome)?;
        open_ports::check_request(state, &created.outcome, request.force)?;
        let copied = registry_login::predecessor(state, scope, None, &spec);
        let (copied, login) = (copied.as_deref(), login.as_ref());
        registry_login::with_login(state, scope, created, copied, login, &|| api.bits())
    };
    let done = api.transact_idempotent(name.command(call), Consistency::Local, create).await?;
    let (decided, view) = done.parts();
    if let Some(service) = &decided {
        tracing::info!(%id, name = %service.spec.name, "service created");
    }
    let service = view
        .service(id)
        .cloned()
        .or(decided.map(Arc::new))
        .ok_or(ApiError::CreatedButRemoved("service"))?;
    let lost = effects(before.as_ref(), Some(&view), scope, &service);
    let warnings = warnings(&view, scope, &service);
    Ok(wire::CreateServiceResponse {
        service: Some((&*service).into()),
        image_refused: unavailable.is_some(),
        warnings: warnings.into_iter().chain(lost).chain(unavailable).collect(),
    })
}

pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    request: wire::ListServicesRequest,
) -> RpcResult<wire::ListServicesResponse> {
    let view = api.read(request.read).await?;
    let list = || service::listings(&view, scope, &request.target);
    let services = match request.target.as_str() {
        "" => block_in_place_if_large(&view, list)?,
        _ => list()?,
    };

    let base = view.cluster().map(|cluster| weft_proto::window::service_listing(cluster));
    Ok(wire::ListServicesResponse {
        route_contexts: contexts::of_services(&view, scope, &services),
        cluster_route_context: request
            .target
            .is_empty()
            .then(|| contexts::of_cluster(&view, scope)),
        services,
        shown: api.shown(&view),
        role: wire::UserRole::from(scope.role()).into(),
        stack: scope.only().map(Name::to_string).unwrap_or_default(),
        ..base.unwrap_or_default()
    })
}

/// Docker's clients write the services of a stack in any order, so the proxy may be yet to come.
fn check_proxy_labels(
    state: &State,
    scope: &Scope,
    sent: &wire::ServiceSpec,
    written: &Service,
) -> Result<(), ApiError> {
    if sent.docker.is_some() { Ok(()) } else { proxy_labels::check(state, state, scope, written) }
}

/// Updates a service.
pub(super) async fn update(
    api: &ControlService,
    scope: &Scope,
    request: wire::UpdateServiceRequest,
) -> RpcResult<wire::UpdateServiceResponse> {
    let id = RequestId::read(&request.request_id)?.command("update service");
    let mut spec = request.spec.ok_or(ApiError::Incomplete("service spec"))?;
    let (target, version) = (&*request.target, request.version);
    let login = registry_login::take_sent(&mut spec, scope)?;
    let again = request.resolve_image;
    let unavailable = api.pin_image(scope, &mut spec, Some(target), again, login.as_ref()).await;
    let consistency = api.consistency_for(target);
    let mut kept_files = Vec::new();
    let mut before = None;
    let update = |state: &State| {
        before = Some(state.clone());
        let mut updated = service::update(state, scope, target, version, &spec)?;
        replica_volumes::check(state, state, &updated.outcome)?;
        check_proxy_labels(state, scope, &spec, &updated.outcome)?;
        open_ports::check_request(state, &updated.outcome, request.force)?;
        data_check::check_update(state, &mut updated, request.force)?;
        kept_files = image_volumes::warnings(state, &updated.outcome);

        let old = state.service(updated.outcome.id).map(|old| &**old);
        registry_login::with_login(state, scope, updated, old, login.as_ref(), &|| api.bits())
    };
    let (decided, view) = api.transact_idempotent(id, consistency, update).await?.parts();
    let service = match decided {
        Some(service) => {
            // The audit log has the change; a line per update would flood this log.
            tracing::debug!(id = %service.id, name = %service.spec.name, "service updated");
            view.service(service.id).cloned().unwrap_or_else(|| Arc::new(service))
        }
        None => lookup::service(&view, scope, target)?,
    };
    let lost = effects(before.as_ref(), Some(&view), scope, &service);
    let mut warnings = warnings(&view, scope, &service);
    warnings.extend(lost);
    let image_refused = unavailable.is_some();
    warnings.extend(unavailable);
    warnings.extend(kept_files);
    warnings.extend(stopped_warning(&service));
    let moving = if request.rebalance { rebalance(api, &service).await? } else { 0 };
    Ok(wire::UpdateServiceResponse {
        service: Some((&*service).into()),
        moving: u32::try_from(moving).unwrap_or(u32::MAX),
        warnings,
        image_refused,
    })
}

/// Rebalances the tasks of a service: marks those as moving that the scheduler would place
/// elsewhere today, unless an update replaces them anyway. Returns how many move, including
/// those marked before. This may take several transactions; after a failure the same request
/// continues.
async fn rebalance(api: &ControlService, service: &Service) -> Result<usize, ApiError> {
    let view = api.view().await?;
    let misplaced = service::misplaced(&view, service.id, api.now());
    let more: usize = misplaced.iter().map(Vec::len).sum();
    let name = &service.spec.name;
    request_context::set_summary(format!("rebalanced service {name}: {more} tasks move"));
    for tasks in &misplaced {
        let decide = |state: &State| Ok(service::rebalance(state, tasks));
        api.transact(decide).await?;
    }
    let moving = view.tasks_of_service(service.id);
    Ok(more + moving.filter(|task| task.moving && task.is_wanted()).count())
}

/// Lists the nodes that do not send to all of a service's tasks yet.
pub(super) async fn programmed(
    api: &ControlService,
    scope: &Scope,
    request: wire::GetProgrammedRequest,
) -> RpcResult<wire::GetProgrammedResponse> {
    let view = api.read(request.read).await?;
    let applied = api.applied().ok_or(ApiError::ProgressUnknown)?;
    let mut response = applied_endpoints::behind(&view, scope, &request.service, &applied)?;
    response.shown = api.shown(&view);
    Ok(response)
}

/// Returns the digest that the tag of a service's image has now.
pub(super) async fn resolve_image(
    api: &ControlService,
    scope: &Scope,
    request: wire::ResolveServiceImageRequest,
) -> RpcResult<wire::ResolveServiceImageResponse> {
    let wire::ResolveServiceImageRequest { target, spec } = request;
    let (view, is_given) = (api.view().await?, spec.is_some());
    let mut spec = match spec {
        Some(spec) => spec,
        None => (&lookup::service(&view, scope, &target)?.spec).into(),
    };
    if let Some(image) = spec.task.as_mut().and_then(|task| task.image.as_mut()) {
        image.digest.clear();
    }
    api.pin_image(scope, &mut spec, Some(&target), true, None).await;
    let image = spec.task.and_then(|task| task.image);
    let digest = image.map(|image| image.digest).unwrap_or_default();
    Ok(wire::ResolveServiceImageResponse { unresolved: is_given && digest.is_empty(), digest })
}

/// Rolls a service back to the spec before its last update.
pub(super) async fn rollback(
    api: &ControlService,
    scope: &Scope,
    request: wire::RollbackServiceRequest,
) -> RpcResult<wire::RollbackServiceResponse> {
    let id = RequestId::read(&request.request_id)?.command("roll back service");
    let (target, version) = (&*request.target, request.version);
    let consistency = api.consistency_for(target);
    let mut warnings = Vec::new();
    let mut before = None;
    let rollback = |state: &State| {
        before = Some(state.clone());
        let mut decision = match &request.docker {
            Some(json) => service::undo_docker_request(state, scope, target, version, json)?,
            None => service::rollback(state, scope, target, version)?,
        };
        let old = state.service(decision.outcome.id).map(|old| &**old);
        data_check::check(state, old, &mut decision, request.force)?;
        warnings = image_volumes::warnings(state, &decision.outcome);
        Ok(decision)
    };
    let (decided, view) = api.transact_idempotent(id, consistency, rollback).await?.parts();
    if let Some(service) = &decided {
        if http_routes::may_have_changed(service) {
            warnings.extend(http_routes::warnings(&view, scope, service));
        }
        warnings.extend(effects(before.as_ref(), Some(&view), scope, service));
    }
    let service = match decided {
        Some(service) => {
            tracing::info!(id = %service.id, name = %service.spec.name, "service rolled back");
            view.service(service.id).cloned().unwrap_or_else(|| Arc::new(service))
        }
        None => lookup::service(&view, scope, target)?,
    };
    Ok(wire::RollbackServiceResponse { service: Some((&*service).into()), warnings })
}

/// Stops a service.
pub(super) async fn stop(
    api: &ControlService,
    scope: &Scope,
    request: wire::StopServiceRequest,
) -> RpcResult<wire::StopServiceResponse> {
    let wire::StopServiceRequest { target, request_id } = request;
    let id = RequestId::read(&request_id)?.command("stop service");
    let service = Some(set_stopped(api, scope, &target, id, true).await?);
    Ok(wire::StopServiceResponse { service })
}

/// Starts a stopped service.
pub(super) async fn start(
    api: &ControlService,
    scope: &Scope,
    request: wire::StartServiceRequest,
) -> RpcResult<wire::StartServiceResponse> {
    let wire::StartServiceRequest { target, request_id } = request;
    let id = RequestId::read(&request_id)?.command("start service");
    let service = Some(set_stopped(api, scope, &target, id, false).await?);
    Ok(wire::StartServiceResponse { service })
}

async fn set_stopped(
    api: &ControlService,
    scope: &Scope,
    target: &str,
    id: Option<CommandId>,
    stop: bool,
) -> Result<wire::Service, ApiError> {
    let switch = |state: &State| service::switch(state, scope, target, stop);
    let (decided, view) = api.commit(id, switch).await?.parts();
    let service = match decided {
        Some(service) => view.service(service.id).cloned().unwrap_or_else(|| Arc::new(service)),
        None => lookup::service(&view, scope, target)?,
    };
    Ok((&*service).into())
}

/// Removes a service and its tasks.
pub(super) async fn remove(
    api: &ControlService,
    scope: &Scope,
    request: wire::RemoveServiceRequest,
) -> RpcResult<wire::RemoveServiceResponse> {
    let wire::RemoveServiceRequest { target, request_id } = request;
    let id = RequestId::read(&request_id)?.command("remove service");
    let mut before = None;
    let remove = |state: &State| service::remove(before.insert(state.clone()), scope, &target);
    let removed = api.commit(id, remove).await?;
    let after = match &removed {
        Idempotent::Applied(committed) => Some(&*committed.view),
        Idempotent::Duplicate(_) => None,
    };
    let (mut warned, mut warnings) = dependents::affected(before.as_ref(), after, scope, None);
    if let (Some(before), Idempotent::Applied(committed)) = (&before, &removed) {
        // They are about the service itself, so `stack rm` leaves them out and has its own list.
        let left = earlier_data::left_by(before, &committed.view, scope, committed.outcome);
        warned.splice(..0, left.iter().map(|_| committed.outcome));
        warnings.splice(..0, left);
    }
    Ok(wire::RemoveServiceResponse {
        warnings,
        warned_service_ids: warned.iter().map(ToString::to_string).collect(),
        service_id: removed_id(removed, "service", &target),
    })
}
