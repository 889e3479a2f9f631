//! Chooses the versions of secrets and configs that a release gives its services. Pure.
//!
//! A version changes only if somebody asks for that. A deployment asks by sending other data. A
//! rollback asks to undo deployments, and so neither for a secret that was replaced by hand nor for a
//! version that was rolled back.

use crate::release::history::History;
use crate::release::members;
use std::collections::BTreeMap;
use weft_core::secret_or_config::{set_versions, version_in_stack, version_in_use, version_of};
use weft_core::store::State;
use weft_proto::object::{ReleaseKind, ReleaseStep, StackRelease, StepGoal, StepState, Steps};
use weft_proto::spec::{FileRef, SecretOrConfigKind, ServiceSpec};
use weft_proto::{Name, SecretOrConfigId};

/// Gives the step of a deployment the versions in use, unless it has brought other data.
pub(super) fn keep_unchanged(state: &State, release: &StackRelease, step: &mut ReleaseStep) {
    if step.goal != StepGoal::Deploy || release.goes_back() {
        return;
    }
    let held = members::named(state, &release.stack, &step.spec.name).map(|it| &*it.spec.task);
    let keeps = &step.keeps_versions;
    set_versions(&mut step.spec, |file| {
        let id = file.secret_or_config;
        let versions = &state.secret_or_config(id)?.versions;
        // The usual case needs no search.
        if versions.len() == 1 {
            return None;
        }
        let used = version_in_stack(state, id, held, Some(release.stack.as_str()))?;
        let data = |number| versions.get(&number).map(|version| &version.data);
        (keeps.contains(&id) || data(used) == data(file.version)).then_some(used)
    });
    // What another command has done to those since the release began is not for it to undo.
    if let Some((before, held)) = step.before.as_mut().zip(held) {
        set_versions(before, |file| {
            version_of(held, file.secret_or_config)
                .filter(|_| keeps.contains(&file.secret_or_config))
        });
    }
}

/// Returns a release with the versions that a rollback to it gives. If the user has named it, that
/// asks for those of its versions that were rolled back since.
pub(super) fn for_rollback(
    state: &State,
    history: &History,
    target: &StackRelease,
    is_named: bool,
) -> StackRelease {
    let mut release = target.clone();
    release.services.update_all(|step| {
        let is_untouched = step.before.as_ref() == Some(&step.spec);
        let service = step.spec.name.clone();
        let way = WayBack { state, history, target: target.number, service: &service, is_named };
        set_versions(&mut step.spec, |file| way.version(file));
        if is_untouched {
            step.before = Some(step.spec.clone());
        }
    });
    release
}

/// Checks whether one of the `chosen` secrets of a release was replaced by hand since.
pub(super) fn has_replaced(
    state: &State,
    history: &History,
    release: &StackRelease,
    chosen: &dyn Fn(&FileRef) -> bool,
) -> bool {
    release.services.iter().any(|step| {
        let service = &step.spec.name;
        let way = WayBack { state, history, target: release.number, service, is_named: true };
        let mut files = step.spec.task.files.iter().filter(|file| chosen(file));
        files.any(|file| way.version(file).is_some_and(|kept| kept > file.version))
    })
}

/// Returns the versions that the services which have failed in a manual change still fall back to, for
/// the secrets and configs that it has replaced. One entry of the history may also have replacements that
/// had completed before.
pub(super) fn before_failure(
    state: &State,
    manual: &StackRelease,
) -> BTreeMap<SecretOrConfigId, u64> {
    let mut versions = BTreeMap::new();
    for step in manual.services.iter().filter(|step| step.state == StepState::Failed) {
        let fallback = state.service(step.id).and_then(|service| service.fallback_spec());
        let files = fallback.into_iter().flat_map(|spec| &spec.task.files);
        let replaced = files.filter(|file| {
            version_of(&step.spec.task, file.secret_or_config).is_some_and(|it| it > file.version)
        });
        versions.extend(replaced.map(|file| (file.secret_or_config, file.version)));
    }
    versions
}

/// Returns `target` with the versions that its services had before a manual change, or before the part of
/// it that has failed.
pub(super) fn before_change(
    state: &State,
    mut target: StackRelease,
    manual: &StackRelease,
) -> StackRelease {
    let working = before_failure(state, manual);
    target.services.update_all(|step| {
        if !working.is_empty() {
            set_versions(&mut step.spec, |file| working.get(&file.secret_or_config).copied());
        } else if let Some(before) = manual.step(&step.spec.name).and_then(|it| it.before.as_ref())
        {
            set_versions(&mut step.spec, |file| version_of(&before.task, file.secret_or_config));
        }
    });
    target
}

/// What has given a service a version.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Deployment,
    /// Of the whole stack.
    Rollback,
    /// An update of the secret or config, or a rollback of the service.
    Other,
}

/// The rollback of one service.
struct WayBack<'a> {
    state: &'a State,
    history: &'a History,
    target: u64,
    service: &'a Name,
    is_named: bool,
}

impl WayBack<'_> {
    /// Returns the version in place of the one that the target has.
    fn version(&self, file: &FileRef) -> Option<u64> {
        let (state, stack) = (self.state, &self.history.stack);
        let secret_or_config = state.secret_or_config(file.secret_or_config)?;
        let held = members::named(state, stack, self.service).map(|it| &*it.spec.task);
        let now = version_in_use(state, secret_or_config, held, Some(stack.as_str()));
        if now == file.version {
            return None;
        }
        let is_held = held.is_some_and(|held| version_of(held, secret_or_config.id).is_some());
        let mut changes = self.changes(secret_or_config.id, is_held);
        changes.push((now, Cause::Other));
        // For each version that the service has had: what the rollback would have given it then.
        let mut results = BTreeMap::from([(file.version, file.version)]);
        let (mut had, mut result) = (file.version, file.version);
        for (version, cause) in changes {
            result = match (cause, results.get(&version)) {
                _ if version == had => continue,
                (Cause::Deployment, _) => result,
                (Cause::Other, _) if version > had => match file.kind {
                    // Its old value rarely works, and may have leaked.
                    SecretOrConfigKind::Secret => version,
                    SecretOrConfigKind::Config => result,
                },
                (Cause::Rollback | Cause::Other, Some(known)) => *known,
                (Cause::Other, None) if !self.is_named => version,
                // A replacement that has shared its entry of the history with the next one.
                (Cause::Rollback, None)
                    if version > file.version && file.kind == SecretOrConfigKind::Secret =>
                {
                    version
                }
                (Cause::Rollback | Cause::Other, None) => file.version,
            };
            results.insert(version, result);
            had = version;
        }
        Some(result)
    }

    /// Lists the versions that the releases after the target have found and written. For a service that
    /// does not use it now, those of the whole stack count.
    fn changes(&self, id: SecretOrConfigId, is_held: bool) -> Vec<(u64, Cause)> {
        let newest = |steps: &Steps, spec: fn(&ReleaseStep) -> Option<&ServiceSpec>| {
            let version = |step: &ReleaseStep| version_of(&spec(step)?.task, id);
            if is_held {
                steps.named(self.service).and_then(version)
            } else {
                steps.iter().filter_map(version).max()
            }
        };
        let mut changes = Vec::new();
        for release in
            self.history.releases.iter().filter(|it| it.started && it.number > self.target)
        {
            let cause = match release.kind {
                ReleaseKind::Deploy => Cause::Deployment,
                ReleaseKind::Rollback => Cause::Rollback,
                ReleaseKind::Manual => Cause::Other,
            };
            changes.extend(newest(&release.services, found).map(|it| (it, Cause::Other)));
            changes.extend(newest(&release.services, written).map(|it| (it, cause)));
            changes.extend(newest(&release.undo, written).map(|it| (it, Cause::Rollback)));
        }
        changes
    }
}

fn found(step: &ReleaseStep) -> Option<&ServiceSpec> {
    step.before.as_ref()
}

fn written(step: &ReleaseStep) -> Option<&ServiceSpec> {
    (step.goal == StepGoal::Deploy && step.has_acted()).then_some(&step.spec)
}
