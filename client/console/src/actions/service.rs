//! Changes, stops, starts and removes services.

use crate::actions::{Caller, Notes};
use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::state::Console;
use axum::Router;
use axum::extract::Path;
use axum::routing::post;
use serde::{Deserialize, Serialize};
use weft_client::{Control, env, service_change};
use weft_proto::object::Service;
use weft_proto::spec::{Image, ImageRef};
use weft_proto::wire;

pub(super) fn routes() -> Router<Console> {
    Router::new()
        .route("/api/services/{id}/scale", post(scale))
        .route("/api/services/{id}/image", post(change_image))
        .route("/api/services/{id}/variable", post(set_variable))
        .route("/api/services/{id}/restart", post(restart))
        .route("/api/services/{id}/run", post(run))
        .route("/api/services/{id}/stop", post(stop))
        .route("/api/services/{id}/start", post(start))
        .route("/api/services/{id}/rollback", post(roll_back))
        .route("/api/stacks/{name}/releases/{number}/rollback", post(roll_back_stack))
        .route("/api/services/{id}/remove", post(remove))
}

/// A change to a spec.
#[derive(Debug)]
enum Edit {
    /// `weft service scale`.
    Scale(u32),
    /// `weft service update --image`.
    Image(ImageRef),
    /// `weft service update --env-add` or `--env-rm`.
    Variable(Variable),
    /// `weft service update --force`.
    Force,
    /// `weft service restart`, which starts a stopped service instead.
    Restart,
}

impl Edit {
    fn apply(&self, spec: &mut wire::ServiceSpec) -> Result<()> {
        match self {
            Edit::Scale(replicas) => match (&mut spec.replicated, &mut spec.replicated_job) {
                (Some(mode), _) => mode.replicas = *replicas,
                (None, Some(mode)) => mode.completions = *replicas,
                (None, None) => {
                    return Err(ApiError::invalid(format!(
                        "service {} cannot be scaled: it has one task on every eligible node",
                        spec.name
                    )));
                }
            },
            Edit::Image(reference) => {
                service_change::set_image(spec.task.get_or_insert_default(), reference);
            }
            Edit::Variable(Variable { name, value }) => {
                let entries = &mut spec.task.get_or_insert_default().env;
                match value {
                    Some(value) => env::put(entries, format!("{name}={value}")),
                    None => entries.retain(|entry| env::name(entry) != name),
                }
            }
            Edit::Force | Edit::Restart => {
                service_change::force_update(spec.task.get_or_insert_default());
            }
        }
        Ok(())
    }
}

/// Applies an edit to the service as it is now, and again after a concurrent change.
async fn update(caller: Caller, target: String, edit: Edit) -> Result<Notes> {
    let mut attempts = 1;
    loop {
        let request = wire::ListServicesRequest { target: target.clone(), read: None };
        let found = caller.client.control().list_services(request).await?.into_inner().services;
        let old = found
            .into_iter()
            .find_map(|listing| listing.service)
            .ok_or_else(|| ApiError::not_found("service", &target))?;
        if old.stopped && matches!(edit, Edit::Restart) {
            return start(caller, Path(old.id)).await;
        }
        let mut spec = old.spec.clone().unwrap_or_default();
        edit.apply(&mut spec)?;
        let request = wire::UpdateServiceRequest {
            target: old.id.clone(),
            // Fails instead of overwriting a concurrent change.
            version: old.meta.as_ref().map_or(0, |meta| meta.version),
            spec: Some(spec),
            request_id: caller.request_id(),
            // Resolve even an unchanged name: the tag may point to a newer image.
            resolve_image: matches!(edit, Edit::Image(_)),
            ..wire::UpdateServiceRequest::default()
        };
        let sent = caller.client.send(&request, Control::update_service);
        match sent.await {
            Ok(response) => return Ok(Json(notes(old, response))),
            Err(error) if error.is_outdated() && attempts < service_change::ATTEMPTS => {
                attempts += 1;
            }
            Err(error) => return Err(error.into()),
        }
    }
}

/// Returns the manager's warnings, and notes on a new image.
fn notes(old: wire::Service, response: wire::UpdateServiceResponse) -> Vec<String> {
    let (before, after) = (image_of(old), response.service.and_then(image_of));
    let mut notes = response.warnings;
    let on_image =
        service_change::image_notes(after.as_ref(), before.as_ref(), response.image_refused);
    notes.extend(on_image);
    notes
}

fn image_of(service: wire::Service) -> Option<Image> {
    let service = Service::try_from(service).ok()?;
    service.spec.task.image.clone()
}

#[derive(Debug, Deserialize)]
struct Scale {
    replicas: u32,
}

async fn scale(
    caller: Caller,
    Path(target): Path<String>,
    Json(scale): Json<Scale>,
) -> Result<Notes> {
    update(caller, target, Edit::Scale(scale.replicas)).await
}

#[derive(Debug, Deserialize)]
struct NewImage {
    image: String,
}

async fn change_image(
    caller: Caller,
    Path(target): Path<String>,
    Json(new): Json<NewImage>,
) -> Result<Notes> {
    let reference =
        new.image.parse::<ImageRef>().map_err(|error| ApiError::invalid(error.to_string()))?;
    update(caller, target, Edit::Image(reference)).await
}

#[derive(Debug, Deserialize)]
struct Variable {
    name: String,
    /// `None` removes it.
    value: Option<String>,
}

async fn set_variable(
    caller: Caller,
    Path(target): Path<String>,
    Json(variable): Json<Variable>,
) -> Result<Notes> {
    env::check_name(&variable.name).map_err(ApiError::invalid)?;
    update(caller, target, Edit::Variable(variable)).await
}

async fn restart(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    update(caller, target, Edit::Restart).await
}

async fn run(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    update(caller, target, Edit::Force).await
}

async fn stop(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    let request = wire::StopServiceRequest { target, request_id: caller.request_id() };
    let sent = caller.client.send(&request, Control::stop_service);
    sent.await?;
    Ok(Json(Vec::new()))
}

async fn start(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    let request = wire::StartServiceRequest { target, request_id: caller.request_id() };
    let sent = caller.client.send(&request, Control::start_service);
    sent.await?;
    Ok(Json(Vec::new()))
}

async fn roll_back(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    let request = wire::RollbackServiceRequest {
        target,
        version: 0,
        request_id: caller.request_id(),
        force: false,
        docker: None,
    };
    let sent = caller.client.send(&request, Control::rollback_service);
    Ok(Json(sent.await?.warnings))
}

async fn remove(caller: Caller, Path(target): Path<String>) -> Result<Notes> {
    let request = wire::RemoveServiceRequest { target, request_id: caller.request_id() };
    let sent = caller.client.send(&request, Control::remove_service);
    Ok(Json(sent.await?.warnings))
}

#[derive(Debug, Serialize)]
struct Submitted {
    /// 0 if the stack has that content already.
    release: u64,
    notes: Vec<String>,
}

/// Submits the release. The list of releases has its progress and its outcome.
async fn roll_back_stack(
    caller: Caller,
    Path((stack, to)): Path<(String, u64)>,
) -> Result<Json<Submitted>> {
    let request = wire::RollbackStackRequest {
        stack,
        to,
        request_id: caller.request_id(),
        ..Default::default()
    };
    let sent = caller.client.send(&request, Control::rollback_stack);
    let submitted = sent.await?;
    Ok(Json(Submitted { release: submitted.number, notes: submitted.warnings }))
}
