//! Changes, stops, starts and removes services.

use crate::actions::change::{Action, Change, Plan};
use crate::actions::send::Basis;
use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::state::Console;
use axum::Router;
use axum::extract::Path;
use axum::response::Response;
use axum::routing::post;
use serde::Deserialize;
use serde_json::{Value, json};
use weft_client::{Client, env, service_change};
use weft_proto::spec::ImageRef;
use weft_proto::wire::check_change_request::Change as Request;
use weft_proto::wire::seen_version::Object;
use weft_proto::{seen, wire};

pub(super) fn routes() -> Router<Console> {
    let without_input = |command: Command| {
        post(move |change: Change, Path(target): Path<String>| {
            change.answer(OnService { target, command })
        })
    };
    Router::new()
        .route("/api/services/{id}/scale", post(scale))
        .route("/api/services/{id}/image", post(change_image))
        .route("/api/services/{id}/variable", post(set_variable))
        .route("/api/services/{id}/restart", without_input(Command::Restart))
        .route("/api/services/{id}/run", without_input(Command::Update(Edit::Force)))
        .route("/api/services/{id}/stop", without_input(Command::Stop))
        .route("/api/services/{id}/start", without_input(Command::Start))
        .route("/api/services/{id}/rollback", without_input(Command::Rollback))
        .route("/api/services/{id}/remove", without_input(Command::Remove))
}

/// A subcommand of `weft service`.
#[derive(Clone, Debug)]
enum Command {
    Update(Edit),
    /// Starts a stopped service instead.
    Restart,
    Stop,
    Start,
    Rollback,
    Remove,
}

/// A change to a spec.
#[derive(Clone, Debug)]
enum Edit {
    Nothing,
    /// `--replicas`.
    Scale(u32),
    /// `--image`.
    Image(String),
    /// `--env-add` or `--env-rm`.
    Variable(Variable),
    /// `--force`.
    Force,
}

impl Edit {
    fn apply(&self, spec: &mut wire::ServiceSpec) -> Result<()> {
        match self {
            Edit::Nothing => {}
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
            Edit::Image(name) => {
                let reference = name
                    .parse::<ImageRef>()
                    .map_err(|error| ApiError::invalid(error.to_string()))?;
                service_change::set_image(spec.task.get_or_insert_default(), &reference);
            }
            Edit::Variable(variable) => {
                variable.apply(&mut spec.task.get_or_insert_default().env)?
            }
            Edit::Force => service_change::force_update(spec.task.get_or_insert_default()),
        }
        Ok(())
    }
}

struct OnService {
    target: String,
    command: Command,
}

impl Action for OnService {
    async fn plan(&self, client: &Client) -> Result<Plan> {
        let request = wire::ListServicesRequest { target: self.target.clone(), read: None };
        let found = client.control().list_services(request).await?.into_inner().services;
        let old = found
            .into_iter()
            .find_map(|listing| listing.service)
            .ok_or_else(|| ApiError::not_found("service", &self.target))?;
        let spec = old.spec.clone().unwrap_or_default();
        let version = seen::spec_version(old.meta, old.spec_version);
        Ok(Plan {
            subject: format!("service {}", spec.name),
            seen: Some(seen::at(Object::Service(old.id.clone()), version)),
            shown: shown(spec),
            request: self.command.request(&old),
            basis: Basis::Service(Box::new(old)),
        })
    }
}

/// The values that the fields of a dialog start with.
fn shown(spec: wire::ServiceSpec) -> Value {
    let completions = spec.replicated_job.map(|mode| mode.completions);
    let task = spec.task.unwrap_or_default();
    json!({
        "replicas": spec.replicated.map(|mode| mode.replicas).or(completions),
        "image": task.image.unwrap_or_default().reference,
        "variables": task.env,
    })
}

impl Command {
    fn request(&self, old: &wire::Service) -> Result<Request> {
        let (target, request_id) = (old.id.clone(), String::new());
        let version = old.meta.unwrap_or_default().version;
        Ok(match self {
            Command::Update(edit) => {
                let mut spec = old.spec.clone().unwrap_or_default();
                edit.apply(&mut spec)?;
                Request::UpdateService(wire::UpdateServiceRequest {
                    target,
                    version,
                    spec: Some(spec),
                    // Resolve even an unchanged name: the tag may point to a newer image.
                    resolve_image: matches!(edit, Edit::Image(_)),
                    ..Default::default()
                })
            }
            Command::Restart if !old.stopped => Command::Update(Edit::Force).request(old)?,
            Command::Restart | Command::Start => {
                Request::StartService(wire::StartServiceRequest { target, request_id })
            }
            Command::Stop => Request::StopService(wire::StopServiceRequest { target, request_id }),
            Command::Rollback => Request::RollbackService(wire::RollbackServiceRequest {
                target,
                version,
                ..Default::default()
            }),
            Command::Remove => {
                Request::RemoveService(wire::RemoveServiceRequest { target, request_id })
            }
        })
    }
}

#[derive(Debug, Deserialize)]
struct Scale {
    replicas: Option<u32>,
}

async fn scale(
    change: Change,
    Path(target): Path<String>,
    Json(new): Json<Scale>,
) -> Result<Response> {
    let edit = change.typed_or("replicas", new.replicas.map(Edit::Scale), Edit::Nothing)?;
    change.answer(OnService { target, command: Command::Update(edit) }).await
}

/// What is checked until the user has typed an image or a variable. A restart would not do: managers
/// allow that to users who may not change what the tasks run.
fn change_of_the_task() -> Edit {
    let name = "CONSOLE_CHECK".to_owned();
    Edit::Variable(Variable { name, value: Some(String::new()), is_new: false })
}

#[derive(Debug, Deserialize)]
struct NewImage {
    image: Option<String>,
}

async fn change_image(
    change: Change,
    Path(target): Path<String>,
    Json(new): Json<NewImage>,
) -> Result<Response> {
    let edit = change.typed_or("image", new.image.map(Edit::Image), change_of_the_task())?;
    change.answer(OnService { target, command: Command::Update(edit) }).await
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct Variable {
    name: String,
    /// `None` removes it.
    value: Option<String>,
    /// The user adds it, and so has not seen a value that it would replace.
    is_new: bool,
}

impl Variable {
    fn apply(&self, entries: &mut Vec<String>) -> Result<()> {
        let Variable { name, value, is_new } = self;
        if env::check_name(name).is_err() {
            return Err(ApiError::invalid(format!(
                "invalid name {name:?} of a variable: type it without spaces, quotes or \"=\""
            )));
        }
        if *is_new && entries.iter().any(|entry| env::name(entry) == name) {
            return Err(ApiError::invalid(format!(
                "the service already has a variable {name}: change that one, or type another name"
            )));
        }
        match value {
            Some(value) => env::put(entries, format!("{name}={value}")),
            None => entries.retain(|entry| env::name(entry) != name),
        }
        Ok(())
    }
}

async fn set_variable(
    change: Change,
    Path(target): Path<String>,
    Json(variable): Json<Variable>,
) -> Result<Response> {
    let typed = (!variable.name.is_empty()).then_some(Edit::Variable(variable));
    let edit = change.typed_or("name", typed, change_of_the_task())?;
    change.answer(OnService { target, command: Command::Update(edit) }).await
}
