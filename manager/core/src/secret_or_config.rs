//! Tracks which versions of secrets and configs are in use, and drops the others. Pure.
//!
//! A service's spec names the version of each that its tasks run with. So a new version is a new
//! spec: it reaches the tasks by a rolling update under the service's own policy, and a rollback
//! restores the former data. A version is kept while a spec, the spec before it, a kept release, or
//! a task that has not ended names it.
//!
//! The newest version may be one that was rolled back. So whoever names no version gets the one
//! [in use](version_in_use).

use crate::images::registry_logins;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use weft_proto::SecretOrConfigId;
use weft_proto::command::Change;
use weft_proto::object::{SecretOrConfig, Service};
use weft_proto::spec::{FileRef, ServiceSpec, TaskSpec, stack_of};

/// Checks whether tasks with this spec get it as a file.
pub fn uses(spec: &TaskSpec, id: SecretOrConfigId) -> bool {
    spec.files.iter().any(|file| file.secret_or_config == id)
}

/// Returns the version of it that tasks with this spec get.
pub fn version_of(spec: &TaskSpec, id: SecretOrConfigId) -> Option<u64> {
    let files = spec.files.iter().filter(|file| file.secret_or_config == id);
    files.map(|file| file.version).max()
}

/// Returns the version that a service with the task spec `held` has, or else the newest one among
/// the services of its stack.
pub fn version_in_stack(
    state: &State,
    id: SecretOrConfigId,
    held: Option<&TaskSpec>,
    stack: Option<&str>,
) -> Option<u64> {
    held.and_then(|held| version_of(held, id)).or_else(|| {
        let members = state.services().filter(|it| stack_of(&it.spec.labels) == stack);
        members.filter_map(|service| version_of(&service.spec.task, id)).max()
    })
}

/// Returns the version for a service that asks for none: the one [in its stack](version_in_stack), or
/// else the newest that any service has. Only what nobody uses gives its current version.
pub fn version_in_use(
    state: &State,
    secret_or_config: &SecretOrConfig,
    held: Option<&TaskSpec>,
    stack: Option<&str>,
) -> u64 {
    let id = secret_or_config.id;
    // The usual case needs no search.
    if secret_or_config.versions.len() == 1 {
        return secret_or_config.current();
    }
    version_in_stack(state, id, held, stack)
        .or_else(|| state.services().filter_map(|it| version_of(&it.spec.task, id)).max())
        .unwrap_or_else(|| secret_or_config.current())
}

/// Gives each file of a spec the version that `choose` returns for it, if any.
pub fn set_versions(spec: &mut ServiceSpec, choose: impl Fn(&FileRef) -> Option<u64>) {
    for at in 0..spec.task.files.len() {
        let file = &spec.task.files[at];
        // Writing to the task spec copies it.
        if let Some(version) = choose(file).filter(|version| *version != file.version) {
            spec.task.files[at].version = version;
        }
    }
}

/// Returns the services whose spec uses it, by ID.
pub fn users(state: &State, id: SecretOrConfigId) -> impl Iterator<Item = &Arc<Service>> {
    let services = state.services();
    services.filter(move |service| uses(&service.spec.task, id))
}

/// Returns the versions in use: those named by specs, the specs before them, releases and live tasks.
pub fn needed(state: &State) -> BTreeMap<SecretOrConfigId, BTreeSet<u64>> {
    let mut needed: BTreeMap<SecretOrConfigId, BTreeSet<u64>> = BTreeMap::new();
    let mut add = |spec: &TaskSpec| {
        for file in &spec.files {
            needed.entry(file.secret_or_config).or_default().insert(file.version);
        }
    };
    for service in state.services() {
        add(&service.spec.task);
        if let Some(previous) = &service.previous {
            add(&previous.task);
        }
    }
    state.released_specs().for_each(&mut add);
    for task in state.tasks() {
        if !task.status.state.is_terminal() {
            add(&task.spec);
        }
    }
    needed
}

/// Returns the changes that drop unused registry logins, and the unused versions of what stays.
pub fn tidy(state: &State) -> Vec<Change> {
    let unused = registry_logins::unused(state);
    let mut changes = forgotten(state);
    changes.retain(|change| {
        !matches!(change, Change::Put { object, .. } if unused.iter().any(|login| login.key() == object.key()))
    });
    changes.extend(unused.into_iter().map(Change::remove));
    changes
}

/// Returns the changes that drop the data of unused versions. The current version always stays.
pub fn forgotten(state: &State) -> Vec<Change> {
    let mut several = state.secret_records().filter(|m| m.versions.len() > 1);
    if several.next().is_none() {
        return Vec::new();
    }
    let needed = needed(state);
    let kept = state.secret_records().map(|secret_or_config| {
        (secret_or_config, kept(secret_or_config, needed.get(&secret_or_config.id)))
    });
    kept.filter(|(secret_or_config, kept)| secret_or_config.versions.len() != kept.versions.len())
        .map(|(_, kept)| Change::update(kept))
        .collect()
}

/// Returns the secret or config with its current version, those that are being rolled out, and the
/// `needed` ones. They have no data, which the store keeps.
pub fn kept(secret_or_config: &SecretOrConfig, needed: Option<&BTreeSet<u64>>) -> SecretOrConfig {
    let mut kept = secret_or_config.clone().without_data();
    let current = kept.current();
    kept.versions.retain(|number, _| {
        *number == current
            || secret_or_config.rollouts.contains_key(number)
            || needed.is_some_and(|needed| needed.contains(number))
    });
    kept
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;
    use crate::store::apply;
    use weft_proto::CommandId;
    use weft_proto::command::Command;
    use weft_proto::task_state::TaskState;
    use weft_proto::time::Timestamp;

    fn numbers(state: &State, id: SecretOrConfigId) -> Vec<u64> {
        state.secret_or_config(id).unwrap().versions.keys().copied().collect()
    }

    fn tidied(state: &State) -> State {
        let command = Command {
            // A distinct ID, since a duplicate would be applied only once.
            id: CommandId::from_entropy(1_000 + u128::from(state.revision())),
            at: Timestamp::from_millis(1),
            changes: forgotten(state),
            actor: None,
        };
        let applied = apply(state, state.index() + 1, &command);
        applied.result.unwrap();
        applied.state
    }

    #[test]
    fn versions_are_kept_only_for_specs_rollbacks_and_live_tasks() {
        let secret_or_config = secret(1, 5);
        let mut web = service(1, 1);
        web.spec.task.files = vec![file(&secret_or_config, 5)];
        let mut before = web.spec.clone();
        before.task.files = vec![file(&secret_or_config, 4)];
        web.previous = Some(Box::new(before.clone()));
        let mut old = task(1, &web).state(TaskState::Running);
        old.spec.files = vec![file(&secret_or_config, 2)];
        let mut gone = task(2, &web);
        gone.spec.files = vec![file(&secret_or_config, 1)];
        gone.status.state = TaskState::Failed;
        let id = secret_or_config.id;
        let now = state(vec![secret_or_config.into(), web.into(), old.clone().into(), gone.into()]);
        let tidy = tidied(&now);
        assert_eq!(numbers(&tidy, id), [2, 4, 5]);
        let data = |state: &State, n| state.secret_or_config(id).unwrap().versions[&n].data.clone();
        assert_eq!(data(&tidy, 4), data(&now, 4), "what stays keeps its data");
        assert!(forgotten(&tidy).is_empty());

        old.status.state = TaskState::Shutdown;
        let mut ended = tidy.to_snapshot();
        ended.objects.retain(|object| object.key() != weft_proto::object::ObjectKey::Task(old.id));
        ended.objects.push(old.into());
        assert_eq!(numbers(&tidied(&State::from_snapshot(ended)), id), [4, 5]);
    }

    #[test]
    fn unused_secret_keeps_its_current_version() {
        let now = state(vec![secret(1, 3).into(), secret(2, 1).into()]);
        let tidy = tidied(&now);
        assert_eq!(numbers(&tidy, secret_or_config_id(1)), [3]);
        assert_eq!(numbers(&tidy, secret_or_config_id(2)), [1]);
    }
}
