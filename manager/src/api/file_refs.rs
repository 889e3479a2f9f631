//! Resolves the secrets and configs of a service spec, and validates its template placeholders.

use crate::api::error::ApiError;
use crate::api::secret_or_config::SecretOrConfigError;
use crate::api::{lookup, secret_or_config};
use crate::request_context::Scope;
use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::command::{Change, Precondition};
use weft_proto::convert::ConvertError;
use weft_proto::object::{ObjectKey, SecretOrConfig, Service};
use weft_proto::spec::{FileRef, SecretOrConfigKind, ServiceSpec, TaskSpec};
use weft_proto::template::{Field, Template, TemplateContext};
use weft_proto::{defaults, wire};

/// Replaces names by IDs, version 0 by the current version, and relative paths by absolute ones.
/// Objects outside `scope` are treated as absent, since a task could read them, unless the service's
/// current task spec `held` has them.
pub(super) fn resolve(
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
    let scope = if is_held { &Scope::default() } else { scope };
    let secret_or_config = lookup::secret_or_config(state, scope, kind, &file.material_id)?;
    file.material_id = secret_or_config.id.to_string();
    file.name = secret_or_config.spec.name.to_string();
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
pub(super) fn resolve_placeholders(
    state: &State,
    spec: &mut ServiceSpec,
    newer: Option<&SecretOrConfig>,
) -> Result<(), ApiError> {
    let mut labels = BTreeSet::new();
    let mut take = |template: &Template| {
        labels.extend(template.fields().filter_map(|field| match field {
            Field::ServiceLabel(key) => Some(key.clone()),
            Field::ServiceId
            | Field::ServiceName
            | Field::NodeId
            | Field::NodeHostname
            | Field::TaskId
            | Field::TaskName
            | Field::TaskSlot
            | Field::Secret(_)
            | Field::Config(_)
            | Field::Env(_) => None,
        }));
    };
    let task = &spec.task;
    let env = task.env.iter().map(|entry| {
        let name = entry.split_once('=').map_or("", |(name, _)| name);
        (format!("environment variable {name}"), entry.as_str())
    });
    let hostname = task.hostname.iter().map(|name| ("host name".to_owned(), name.as_str()));
    for (what, text) in env.chain(hostname).filter(|(_, text)| text.contains("{{")) {
        let template = Template::parse(text, TemplateContext::Spec);
        take(&template.map_err(|source| SecretOrConfigError::Template { what, source })?);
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
        take(&template);
    }
    let known = &spec.labels;
    let pinned = labels
        .into_iter()
        .filter_map(|key| Some((key.clone(), known.get(&key)?.clone())))
        .collect();
    if spec.task.template_labels != pinned {
        spec.task.template_labels = pinned;
    }
    Ok(())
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
    let missing = template.fields().find(|field| match field {
        Field::Secret(target) => !has(SecretOrConfigKind::Secret, target),
        Field::Config(target) => !has(SecretOrConfigKind::Config, target),
        Field::Env(name) => !has_env(name),
        Field::ServiceLabel(key) => !spec.labels.contains_key(key),
        Field::ServiceId
        | Field::ServiceName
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
pub(super) fn guards(state: &State, spec: &ServiceSpec) -> impl Iterator<Item = Change> {
    spec.task.files.iter().map(|file| {
        let key = ObjectKey::SecretOrConfig(file.kind, file.secret_or_config);
        let expect = state.version(key).map_or(Precondition::Any, Precondition::Version);
        Change::Guard { key, expect }
    })
}

/// Rejects a rollback to files that were removed.
pub(super) fn check_files_exist(state: &State, service: &Service) -> Result<(), ApiError> {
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
