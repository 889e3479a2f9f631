//! Refuses what would bring back the value of a secret that was replaced by hand, as a leaked one is. Pure.
//!
//! A rollback keeps the new version of such a secret. But the old value may also be in the file that is
//! deployed next, or be plain text in a release from before its variable became secret.

use crate::release::error::ReleaseError;
use crate::release::history::History;
use crate::release::{members, versions};
use weft_core::secret_or_config::{users, version_of};
use weft_core::store::State;
use weft_proto::Name;
use weft_proto::object::{Data, SecretOrConfig, StackRelease};
use weft_proto::spec::secret_variable::reference;
use weft_proto::spec::{FileRef, TaskSpec, stack_of};
use weft_proto::time::Timestamp;

/// Refuses the data that a deployment sends for a secret, if a kept release had it until it was replaced.
pub(crate) fn check_deployment(
    state: &State,
    secret: &SecretOrConfig,
    data: &Data,
    now: Timestamp,
) -> Result<(), ReleaseError> {
    let has_data = |version: u64| secret.versions.get(&version).is_some_and(|it| it.data == *data);
    let mut in_use = users(state, secret.id).filter_map(|it| version_of(&it.spec.task, secret.id));
    if !secret.versions.keys().copied().any(has_data) || in_use.any(has_data) {
        return Ok(());
    }
    let Some(Ok(stack)) = stack_of(&secret.spec.labels).map(str::parse::<Name>) else {
        return Ok(());
    };
    let history = History::of(state, &stack, now);
    let is_sent = |file: &FileRef| file.secret_or_config == secret.id && has_data(file.version);
    let mut releases = history.releases.iter();
    if releases.any(|release| versions::has_replaced(state, &history, release, &is_sent)) {
        return Err(ReleaseError::ReplacedValue(secret.spec.name.clone()));
    }
    Ok(())
}

/// Refuses a rollback that puts plain text in place of a secret variable that was replaced since.
pub(super) fn check_rollback(
    state: &State,
    history: &History,
    target: &StackRelease,
) -> Result<(), ReleaseError> {
    for step in &target.services {
        let Some(service) = members::named(state, &history.stack, &step.spec.name) else {
            continue;
        };
        let (then, now) = (&step.spec.task, &service.spec.task);
        for variable in now.files.iter().filter(|file| file.is_variable()) {
            let is_variable = |file: &FileRef| file.secret_or_config == variable.secret_or_config;
            let mut later = history.releases.iter().filter(|it| it.number > target.number);
            if version_of(then, variable.secret_or_config).is_none()
                && has_text_in_place_of(&reference(variable.name.as_str()), then, now)
                && later.any(|it| versions::has_replaced(state, history, it, &is_variable))
            {
                return Err(ReleaseError::ReplacedPlainValue {
                    number: target.number,
                    service: step.spec.name.clone(),
                    secret: variable.name.clone(),
                });
            }
        }
    }
    Ok(())
}

/// Checks whether `then` has a variable or an argument in which `now` has a reference.
fn has_text_in_place_of(reference: &str, then: &TaskSpec, now: &TaskSpec) -> bool {
    let is_set = |name: &str| then.env.iter().any(|it| it.split('=').next() == Some(name));
    let mut variables = now.env.iter().filter_map(|entry| entry.split_once('='));
    let mut arguments = now.command.iter().take(then.command.len());
    variables.any(|(name, value)| value.contains(reference) && is_set(name))
        || arguments.any(|word| word.contains(reference))
}
