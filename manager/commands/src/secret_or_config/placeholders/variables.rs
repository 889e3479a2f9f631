//! Validates the secret variables of a spec, so that no node gets a value that it cannot pass on.

use crate::error_kind::{Classify, ErrorKind};
use std::collections::{BTreeMap, BTreeSet};
use weft_core::store::{Claim, State};
use weft_proto::label::KnownLabel;
use weft_proto::object::{Data, ObjectKey, SecretOrConfig};
use weft_proto::spec::secret_variable::{ExpandError, SecretVariables, ValueError, reference};
use weft_proto::spec::{
    BIND_PATH_LABEL, FileRef, SecretOrConfigKind, SecretOrConfigName, ServiceSpec, TaskSpec,
    stack_of,
};

/// Explains why a service cannot have its secret variables. It quotes no value, and names no service,
/// which the caller may not be allowed to see.
#[derive(Debug, thiserror::Error)]
pub(super) enum VariableError {
    #[error("secret {name} is used as a variable, but {source}")]
    Value {
        name: SecretOrConfigName,
        #[source]
        source: ValueError,
    },
    #[error("secret {0} holds the files of a bind mount, so it cannot be a variable")]
    Tree(SecretOrConfigName),
    #[error(
        "secret {0} is a template, and the value of a variable is never expanded: create it without \
         --template, or mount it as a file"
    )]
    Template(SecretOrConfigName),
    #[error(
        "secret {name} contains the secret variable in {variable}, and a service that is not \
         deployed with both would get the reference as text: deploy all services that mount it from \
         the stack's files, or give the others a secret of their own"
    )]
    Unexpanded { name: SecretOrConfigName, variable: SecretOrConfigName },
    #[error(transparent)]
    Expand(#[from] ExpandError),
}

impl Classify for VariableError {
    fn kind(&self) -> ErrorKind {
        ErrorKind::InvalidArgument
    }
}

/// Drops the variables that no text refers to, so that their secrets no longer reach the tasks or restart
/// them. A file with variables keeps all, since its next version may refer to any.
pub(super) fn drop_unused(spec: &mut ServiceSpec) {
    let task = &spec.task;
    if task.files.iter().any(FileRef::has_variables) {
        return;
    }
    let is_needed = |file: &&FileRef| !file.is_variable() || refers_to(task, &file.name);
    let needed: Vec<FileRef> = task.files.iter().filter(is_needed).cloned().collect();
    // Writing copies a spec that tasks share.
    if needed.len() < task.files.len() {
        spec.task.files = needed;
    }
}

/// Expands all that a node will. `newer` is a version that is about to replace the one in the state.
pub(super) fn check(
    state: &State,
    task: &TaskSpec,
    newer: Option<&SecretOrConfig>,
) -> Result<(), VariableError> {
    let find = |file: &FileRef| {
        let held = state.secret_or_config(file.secret_or_config).map(|held| &**held);
        let secret = newer.filter(|newer| newer.id == file.secret_or_config).or(held)?;
        Some((secret, &secret.versions.get(&file.version)?.data))
    };
    let mut variables = SecretVariables::default();
    for file in task.files.iter().filter(|file| file.is_variable()) {
        let Some((secret, data)) = find(file) else { continue };
        let name = file.name.clone();
        if secret.spec.labels.contains_key(BIND_PATH_LABEL) {
            return Err(VariableError::Tree(name));
        }
        if secret.spec.template {
            return Err(VariableError::Template(name));
        }
        variables
            .insert(file.name.as_str(), data.bytes())
            .map_err(|source| VariableError::Value { name, source })?;
    }
    for file in task.files.iter().filter(|file| !file.is_variable() && !file.is_tree()) {
        let Some((secret, data)) = find(file) else { continue };
        let is_expanded = |name: &SecretOrConfigName| {
            file.has_variables() && variables.is_used_in(&reference(name.as_str()))
        };
        let mut contained = contained_variables(state, secret, data).into_iter();
        if let Some(variable) = contained.find(|name| !is_expanded(name)) {
            return Err(VariableError::Unexpanded { name: file.name.clone(), variable });
        }
        if file.has_variables() {
            variables.expand_file(data)?;
        }
    }
    if variables.is_empty() {
        return Ok(());
    }
    let entries = task.env.iter().filter_map(|entry| entry.split_once('='));
    let env: BTreeMap<String, String> =
        entries.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    variables.expand_env(&env)?;
    variables.expand_command(&Vec::from_iter(program(task).cloned()))?;
    if let Some(health) = &task.health {
        variables.expand_command(&health.command)?;
    }
    Ok(())
}

/// Finds the references in a stack's secret to the secret variables of that stack. Any others are text.
fn contained_variables(
    state: &State,
    secret: &SecretOrConfig,
    data: &Data,
) -> Vec<SecretOrConfigName> {
    let is_variable = |it: &SecretOrConfig| it.spec.labels.contains_key(KnownLabel::Variable.key());
    let stack = stack_of(&secret.spec.labels);
    if secret.kind != SecretOrConfigKind::Secret || stack.is_none() || is_variable(secret) {
        return Vec::new();
    }
    let text = std::str::from_utf8(data.bytes()).unwrap_or_default();
    let empty = reference("");
    let rests = text.split(empty.trim_end_matches('}')).skip(1);
    let names: BTreeSet<&str> = rests.filter_map(|rest| Some(rest.split_once('}')?.0)).collect();
    let variable = |name: &str| {
        let claim = Claim::SecretOrConfigName(SecretOrConfigKind::Secret, name.parse().ok()?);
        let ObjectKey::SecretOrConfig(_, id) = state.holder(&claim)? else { return None };
        let found = state.secret_or_config(id)?;
        let is_own = is_variable(found) && stack_of(&found.spec.labels) == stack;
        is_own.then(|| found.spec.name.clone())
    };
    names.into_iter().filter_map(variable).collect()
}

fn refers_to(task: &TaskSpec, secret: &SecretOrConfigName) -> bool {
    let reference = reference(secret.as_str());
    let health = task.health.iter().flat_map(|health| &health.command);
    task.env.iter().chain(program(task)).chain(health).any(|text| text.contains(&reference))
}

/// Lists the words of the entrypoint and the command.
fn program(task: &TaskSpec) -> impl Iterator<Item = &String> {
    let entrypoint = task.image.iter().flat_map(|image| image.entrypoint.iter().flatten());
    entrypoint.chain(&task.command)
}
