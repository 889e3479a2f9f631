//! Resolves the secrets and configs of a service spec, and validates its template placeholders.

use crate::api::error::ApiError;
use crate::api::secret_or_config::SecretOrConfigError;
use crate::api::{feature_gate, lookup, secret_or_config};
use crate::auth::request_context::Scope;
use crate::store::{Claim, State, is_template_program};
use std::collections::BTreeSet;
use weft_proto::command::{Change, Precondition};
use weft_proto::convert::ConvertError;
use weft_proto::object::{ObjectKey, SecretOrConfig, Service, Task};
use weft_proto::spec::{FileRef, SecretOrConfigKind, ServiceSpec, TaskSpec, TemplatePlace};
use weft_proto::template::{Field, Template, TemplateContext};
use weft_proto::{NodeId, ServiceId, defaults, wire};

/// Replaces names by IDs, version 0 by the current version, and relative paths by absolute ones.
/// Objects outside `scope` are treated as absent, since a task could read them, unless the service's
/// current task spec `held` has them.
pub(in crate::api) fn resolve(
    state: &State,
    scope: &Scope,
    held: Option<&TaskSpec>,
    spec: &mut wire::ServiceSpec,
) -> Result<(), ApiError> {
    let files = spec.task.iter_mut().flat_map(|task| &mut task.files);
    for (index, file) in files.enumerate() {
        let place = format!("service.task.files[{index}]");
        resolve_one(state, scope, held, file, &place)?;
    }
    Ok(())
}

fn resolve_one(
    state: &State,
    scope: &Scope,
    held: Option<&TaskSpec>,
    file: &mut wire::FileReference,
    place: &str,
) -> Result<(), ApiError> {
    let kind = wire::MaterialKind::try_from(file.kind).unwrap_or_default();
    let kind = SecretOrConfigKind::try_from(kind)
        .map_err(|error: ConvertError| error.within("kind").within(place))?;
    let mut mounted = held.into_iter().flat_map(|task| &task.files);
    let is_held = mounted.any(|one| one.secret_or_config.as_str() == file.material_id);
    let scope = if is_held { &Scope::Root } else { scope };
    let secret_or_config = lookup::secret_or_config(state, scope, kind, &file.material_id)?;
    file.material_id = secret_or_config.id.to_string();
    file.name = secret_or_config.spec.name.to_string();
    // An older client drops this field when it updates a service.
    let mut trees = held.into_iter().flat_map(|task| &task.files).filter(|one| one.is_tree());
    file.tree |= trees.any(|one| one.secret_or_config == secret_or_config.id);
    if file.version == 0 {
        file.version = secret_or_config.current();
    }
    if !secret_or_config.versions.contains_key(&file.version) {
        return Err(SecretOrConfigError::VersionGone {
            kind,
            name: secret_or_config.spec.name.clone(),
            version: file.version,
        }
        .into());
    }
    if file.target.is_empty() {
        file.target.clone_from(&file.name);
    }
    file.target = absolute_path(kind, &file.target);
    Ok(())
}

/// Makes a path absolute as Swarm mode does: secrets go to their directory, configs to the root.
fn absolute_path(kind: SecretOrConfigKind, target: &str) -> String {
    match kind {
        _ if target.starts_with('/') => target.to_owned(),
        SecretOrConfigKind::Secret => format!("{}/{target}", defaults::SECRETS_DIR),
        SecretOrConfigKind::Config => format!("/{target}"),
    }
}

/// Validates every placeholder, and copies the service labels that placeholders refer to into the
/// task spec. `newer` is a version that is about to replace the one in the state.
pub(in crate::api) fn resolve_placeholders(
    state: &State,
    spec: &mut ServiceSpec,
    newer: Option<&SecretOrConfig>,
) -> Result<(), ApiError> {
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
        if is_template_program(&version.data) {
            let what = || Some(format!("the template in {} {}", file.kind, file.name));
            feature_gate::check_compose_option(state, what)?;
        }
        fields.extend(template.fields().cloned());
    }
    let pinned = if fields.contains(&Field::ServiceLabels) {
        spec.labels.clone()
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
        let target = absolute_path(kind, target);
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

/// Guards the transaction: the files must still exist, unmodified, when the service is written.
pub(in crate::api) fn guards(state: &State, spec: &ServiceSpec) -> impl Iterator<Item = Change> {
    spec.task.files.iter().map(|file| {
        let key = ObjectKey::SecretOrConfig(file.kind, file.secret_or_config);
        let expect = state.version(key).map_or(Precondition::Any, Precondition::Version);
        Change::Guard { key, expect }
    })
}

/// Rejects a rollback to files that were removed.
pub(in crate::api) fn check_files_exist(state: &State, service: &Service) -> Result<(), ApiError> {
    let gone = service.spec.task.files.iter().find(|file| {
        let secret_or_config = state.secret_or_config(file.secret_or_config);
        secret_or_config
            .is_none_or(|secret_or_config| !secret_or_config.versions.contains_key(&file.version))
    });
    match gone {
        None => Ok(()),
        Some(file) => Err(SecretOrConfigError::RollbackImpossible {
            service: service.spec.name.clone(),
            kind: file.kind,
            name: file.name.clone(),
        }
        .into()),
    }
}
