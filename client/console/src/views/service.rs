//! Serves the whole spec of a service, and what a rollback would change.

use crate::error::{ApiError, Result};
use crate::json::Json;
use crate::state::User;
use axum::extract::Path;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use weft_client::in_use::InUse;
use weft_client::settings::NetworkNames;
use weft_client::{STALE, settings};
use weft_proto::convert::SharedTask;
use weft_proto::spec::{FileRef, ServiceSpec, secret_variable};
use weft_proto::wire;

#[derive(Debug, Serialize)]
pub(super) struct Spec {
    /// As written; empty for a host process.
    image: String,
    /// It has labels of HTTP routes.
    routed: bool,
    settings: Vec<Setting>,
    /// `None` if there is no previous spec.
    rollback: Option<Rollback>,
    /// By the ID of a task, its image, if that is not the service's.
    other_images: BTreeMap<String, String>,
    /// Says what tasks use instead of this spec, and of the newest secrets and configs.
    in_use: Vec<String>,
    secret_variables: Vec<SecretVariable>,
}

/// A secret that tasks get in place of a text, without a file.
#[derive(Debug, Serialize)]
struct SecretVariable {
    id: String,
    name: String,
    /// That text.
    reference: String,
}

#[derive(Debug, Serialize)]
struct Setting {
    group: &'static str,
    name: &'static str,
    values: Vec<Value>,
}

#[derive(Debug, Serialize)]
struct Value {
    text: String,
    /// The page of the object that it names, as in `volumes/db`; empty if there is none.
    link: String,
}

#[derive(Debug, Serialize)]
struct Rollback {
    /// The spec of its tasks differs. After a restart it does, without any change to show.
    replaces_tasks: bool,
    changes: Vec<Change>,
}

/// The values of a setting that a rollback removes and adds.
#[derive(Debug, Serialize)]
struct Change {
    name: &'static str,
    removed: Vec<String>,
    added: Vec<String>,
}

pub(super) async fn spec(user: User, Path(target): Path<String>) -> Result<Json<Spec>> {
    let mut control = user.cluster.control().await?;
    let request = wire::ListServicesRequest { target: target.clone(), read: STALE };
    let found = control.list_services(request).await?.into_inner().services;
    let (in_use, service) = found
        .into_iter()
        .find_map(|listing| Some((InUse::of(&listing), listing.service?)))
        .ok_or_else(|| ApiError::not_found("service", &target))?;
    let request = wire::ListNetworksRequest { target: String::new(), read: STALE };
    let networks = control.list_networks(request).await?.into_inner().networks;
    let request =
        wire::ListTasksRequest { service: target, read: STALE, ..wire::ListTasksRequest::all() };
    let tasks = control.list_tasks(request).await?.into_inner().take_tasks();
    let names: NetworkNames =
        networks.into_iter().filter_map(|it| Some((it.id.parse().ok()?, it.spec?.name))).collect();
    Ok(Json(describe(service, &in_use, &tasks, &names)?))
}

fn describe(
    service: wire::Service,
    in_use: &InUse,
    tasks: &[SharedTask],
    networks: &NetworkNames,
) -> Result<Spec> {
    let spec = service.spec.unwrap_or_default();
    let image = image_name(spec.task.as_ref());
    let spec = ServiceSpec::try_from(spec)?;
    let current = settings_of(&spec, networks);
    let previous = service.previous.map(ServiceSpec::try_from).transpose()?;
    let rollback = previous.map(|previous| {
        let restored = spec.rollback_target(&previous);
        Rollback {
            replaces_tasks: restored.task != spec.task,
            changes: changes(&current, &settings_of(&restored, networks)),
        }
    });
    let other_images = tasks
        .iter()
        .map(|(task, spec)| (task.id.clone(), image_name(spec.as_deref())))
        .filter(|(_, name)| *name != image)
        .collect();
    let routed = spec.labels.keys().any(|key| weft_routes::is_route_label(key));
    let variables = spec.task.files.iter().filter(|file| file.is_variable());
    Ok(Spec {
        image,
        routed,
        settings: current,
        rollback,
        other_images,
        in_use: in_use.program_note().into_iter().chain(in_use.version_notes()).collect(),
        secret_variables: variables.map(variable).collect(),
    })
}

fn variable(file: &FileRef) -> SecretVariable {
    SecretVariable {
        id: file.secret_or_config.to_string(),
        name: file.name.to_string(),
        reference: secret_variable::reference(file.name.as_str()),
    }
}

fn settings_of(spec: &ServiceSpec, networks: &NetworkNames) -> Vec<Setting> {
    let value = |value: settings::Value| Value { text: value.in_full(), link: value.link };
    let setting = |settings::Setting { group, name, values }| Setting {
        group,
        name,
        values: values.into_iter().map(value).collect(),
    };
    settings::settings(spec, networks).into_iter().map(setting).collect()
}

fn image_name(task: Option<&wire::TaskSpec>) -> String {
    let image = task.and_then(|task| task.image.as_ref());
    image.map(|image| image.reference.clone()).unwrap_or_default()
}

fn changes(current: &[Setting], restored: &[Setting]) -> Vec<Change> {
    let mut seen = BTreeSet::new();
    current
        .iter()
        .chain(restored)
        .map(|setting| setting.name)
        .filter(|name| seen.insert(*name))
        .map(|name| Change {
            name,
            removed: only_in(current, restored, name),
            added: only_in(restored, current, name),
        })
        .filter(|change| !change.removed.is_empty() || !change.added.is_empty())
        .collect()
}

/// Returns the values of a setting that `other` lacks.
fn only_in(own: &[Setting], other: &[Setting], name: &str) -> Vec<String> {
    let others = texts(other, name);
    let mut texts = texts(own, name);
    texts.retain(|text| !others.contains(text));
    texts
}

fn texts(settings: &[Setting], name: &str) -> Vec<String> {
    let named = settings.iter().filter(|setting| setting.name == name);
    named.flat_map(|setting| &setting.values).map(|value| value.text.clone()).collect()
}
