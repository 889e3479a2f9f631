//! Plans what else changes when a volume goes to another stack. Pure.

use crate::error::ApiError;
use weft_core::admission;
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_core::volume_jobs::JobError;
use weft_deploy::ownership::recorded_owner;
use weft_proto::Name;
use weft_proto::command::Change;
use weft_proto::object::{BackupRepository, Volume};
use weft_proto::spec::{
    BIND_PATH_LABEL, DOCKER_STACK_LABEL, DUMP_LABEL, STACK_LABEL, is_only_of_stack, stack_of,
};

/// Returns the changes that follow from the new labels of a volume.
pub(super) fn follow(
    state: &State,
    scope: &Scope,
    old: &Volume,
    new: &Volume,
) -> Result<Vec<Change>, ApiError> {
    if !scope.has(&new.spec.labels) {
        let text = "the stack of a volume cannot be changed by its users: ask an operator";
        return Err(JobError::Invalid(text.to_owned()).into());
    }
    let mut changes = Vec::new();
    if stack_of(&new.spec.labels) != stack_of(&old.spec.labels) {
        check(state, scope, new)?;
        changes.extend(move_backups(state, old, new));
    }
    if recorded_owner(new) != recorded_owner(old) {
        changes.extend(release_same_source(state, new));
    }
    Ok(changes)
}

fn check(state: &State, scope: &Scope, volume: &Volume) -> Result<(), ApiError> {
    let name = &volume.spec.name;
    let labels = &volume.spec.labels;
    admission::check_volume_access(state, scope, name)?;
    // The label for access alone would leave it with its former owner.
    let is_complete = |stack: &str| {
        stack.parse::<Name>().is_ok()
            && is_only_of_stack(labels, stack)
            && labels.contains_key(DOCKER_STACK_LABEL)
    };
    if !stack_of(labels).is_some_and(is_complete) {
        let text = format!(
            "the stack of a volume cannot be changed by this label: run \"weft volume update \
             {name} --stack STACK\""
        );
        return Err(JobError::Invalid(text).into());
    }
    // Without an author it runs with the rights of its stack's users, which would change.
    if labels.contains_key(DUMP_LABEL) && volume.dump_author.is_none() {
        let text = format!(
            "who set the dump command of volume {name} is not recorded: check it, and set it again \
             with \"weft volume update {name} --label-add {DUMP_LABEL}=COMMAND\""
        );
        return Err(JobError::Refused(text).into());
    }
    Ok(())
}

/// The backups of an earlier volume with that name in a third stack stay with that stack.
fn move_backups(state: &State, old: &Volume, new: &Volume) -> Vec<Change> {
    state
        .backup_repositories()
        .filter(|it| it.volume.as_ref() == Some(&old.spec.name))
        .filter(|it| it.stack.as_deref() == stack_of(&old.spec.labels))
        .map(|it| {
            let mut moved = BackupRepository::clone(it);
            moved.stack = stack_of(&new.spec.labels).map(str::to_owned);
            moved.labels.remove(DOCKER_STACK_LABEL);
            moved.labels.remove(STACK_LABEL);
            Change::update(moved)
        })
        .collect()
}

/// A stack owns one volume for each relative directory, which is how its deployments find it.
fn release_same_source(state: &State, new: &Volume) -> Vec<Change> {
    let Some(stack) = recorded_owner(new) else { return Vec::new() };
    let Some(source) = new.spec.labels.get(BIND_PATH_LABEL) else { return Vec::new() };
    // Each replica has a volume of its own then.
    if source.contains("{{") {
        return Vec::new();
    }
    state
        .volumes()
        .filter(|it| it.id != new.id && recorded_owner(it) == Some(stack))
        .filter(|it| it.spec.labels.get(BIND_PATH_LABEL) == Some(source))
        .map(|it| {
            let mut released = Volume::clone(it);
            released.spec.labels.remove(DOCKER_STACK_LABEL);
            released.spec.labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
            Change::update(released)
        })
        .collect()
}
