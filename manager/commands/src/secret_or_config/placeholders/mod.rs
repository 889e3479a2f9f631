//! Validates the placeholders in a spec, and in its secrets and configs.

mod variables;

use crate::error::ApiError;
use crate::secret_or_config;
use crate::secret_or_config::SecretOrConfigError;
use std::collections::BTreeSet;
use weft_core::store::{Claim, State};
use weft_proto::object::{ObjectKey, SecretOrConfig, Task};
use weft_proto::spec::{FileRef, SecretOrConfigKind, ServiceSpec, TaskSpec, TemplatePlace};
use weft_proto::template::{Field, Template, TemplateContext};
use weft_proto::{NodeId, ServiceId};

/// Validates every placeholder and secret variable, drops the variables that nothing uses, and copies
/// the service labels that placeholders refer to into the task spec. `newer` is a version that is about
/// to replace the one in the state.
pub fn resolve_placeholders(
    state: &State,
    spec: &mut ServiceSpec,
    newer: Option<&SecretOrConfig>,
) -> Result<(), ApiError> {
    variables::drop_unused(spec);
    variables::check(state, &spec.task, newer)?;
    let mut fields = BTreeSet::new();
    let task = &spec.task;
    let stored = stored_task(state, spec);
    for (place, text) in task.templates() {
        let template = Template::parse(text, TemplateContext::Spec);
        let template = match (place, template) {
            (_, Ok(template)) => template,
            // Any text is valid there.
            (TemplatePlace::Mount(_) | TemplatePlace::Label(_), Err(_)) => continue,
            (TemplatePlace::Variable(_) | TemplatePlace::Hostname, Err(source)) => {
                return Err(
                    SecretOrConfigError::Template { what: place.to_string(), source }.into()
                );
            }
        };
        let keeps_value = |field: &&Field| !stays_empty(stored, place, text, field);
        fields.extend(template.fields().filter(keeps_value).cloned());
    }
    for file in &task.files {
        let newer = newer.filter(|newer| newer.id == file.secret_or_config);
        let held = state.secret_or_config(file.secret_or_config);
        let Some(secret_or_config) = newer.or(held.map(|held| &**held)) else {
            continue;
        };
        let version = secret_or_config.versions.get(&file.version);
        let (true, Some(version)) = (secret_or_config.spec.template, version) else {
            continue;
        };
        let template = secret_or_config::template(file.kind, &file.name, &version.data)?;
        check_placeholders(spec, file, &template)?;
        fields.extend(template.fields().cloned());
    }
    let pinned = if fields.contains(&Field::ServiceLabels) {
        // A service gets and keeps those without a change of its file, which must restart no task.
        let mut all = spec.labels.clone();
        all.retain(|key, _| weft_proto::spec::KeptLabel::with_key(key).is_none());
        all
    } else {
        let label = |field: &Field| {
            let Field::ServiceLabel(key) = field else { return None };
            Some((key.clone(), spec.labels.get(key)?.clone()))
        };
        fields.iter().filter_map(label).collect()
    };
    if spec.task.template_labels != pinned {
        spec.task.template_labels = pinned;
    }
    try_templates(state, spec)
}

/// Returns the task spec that the service has now.
fn stored_task<'a>(state: &'a State, spec: &ServiceSpec) -> Option<&'a TaskSpec> {
    let ObjectKey::Service(id) = state.holder(&Claim::ServiceName(spec.name.folded()))? else {
        return None;
    };
    Some(&state.service(id)?.spec.task)
}

/// Checks whether a label was left empty in this mount or container label, as releases up to 0.2.0
/// did. Filling it in now would give the task another volume, or restart it.
fn stays_empty(stored: Option<&TaskSpec>, place: TemplatePlace, text: &str, field: &Field) -> bool {
    let (Some(stored), Field::ServiceLabel(key)) = (stored, field) else {
        return false;
    };
    matches!(place, TemplatePlace::Mount(_) | TemplatePlace::Label(_))
        && !stored.template_labels.contains_key(key)
        && !Template::is_program(text, TemplateContext::Spec)
        && stored.templates().iter().any(|(_, old)| *old == text)
}

/// Expands the templates of a spec for its first task, which finds most mistakes. Each node checks
/// its own tasks again.
fn try_templates(state: &State, spec: &ServiceSpec) -> Result<(), ApiError> {
    if spec.task.templates().is_empty() {
        return Ok(());
    }
    let node = state.nodes().max_by_key(|node| node.description.hostname.len());
    let (node, hostname) =
        node.map_or((NodeId::FIRST, "node"), |n| (n.id, &n.description.hostname));
    let task = Task::planned(ServiceId::FIRST, spec, 1);
    Ok(task.check_templates(node, hostname).map_err(SecretOrConfigError::TemplateFails)?)
}

/// Checks that the service has everything that the placeholders of a file refer to.
fn check_placeholders(
    spec: &ServiceSpec,
    file: &FileRef,
    template: &Template,
) -> Result<(), SecretOrConfigError> {
    let task = &spec.task;
    let has = |kind: SecretOrConfigKind, target: &str| {
        let target = kind.absolute_path(target);
        task.files.iter().any(|other| other.kind == kind && other.target == target)
    };
    let has_env = |name: &str| {
        task.env.iter().any(|entry| entry.split_once('=').is_some_and(|(known, _)| known == name))
    };
    let missing = template.required().into_iter().find(|field| match field {
        Field::Secret(target) => !has(SecretOrConfigKind::Secret, target),
        Field::Config(target) => !has(SecretOrConfigKind::Config, target),
        Field::Env(name) => !has_env(name),
        Field::ServiceLabel(key) => !spec.labels.contains_key(key),
        Field::ServiceId
        | Field::ServiceName
        | Field::ServiceLabels
        | Field::NodeOs
        | Field::NodeArchitecture
        | Field::NodeId
        | Field::NodeHostname
        | Field::TaskId
        | Field::TaskName
        | Field::TaskSlot => false,
    });
    match missing {
        None => Ok(()),
        Some(field) => Err(SecretOrConfigError::Unanswered {
            kind: file.kind,
            name: file.name.clone(),
            field: field.to_string(),
        }),
    }
}
