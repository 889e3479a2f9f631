//! Decides which releases of a stack were good, and to which one it can return.

use crate::orchestrator;
use crate::store::State;
use std::mem::discriminant;
use std::sync::Arc;
use weft_proto::object::{
    Direction, ReleaseKind, ReleaseState, ReleaseStep, StackRelease, StepState,
};
use weft_proto::spec::ServiceSpec;

/// Checks whether everything that a release was to change has worked. A service that was broken
/// before and stayed as it was does not count against it.
pub fn is_good(release: &StackRelease) -> bool {
    let worked = |step: &ReleaseStep| {
        let is_untouched = !step.has_acted() && !step.unproven_before;
        step.state == StepState::Ready || is_untouched && step.before.as_ref() == step.content()
    };
    release.state == ReleaseState::Succeeded
        || release.state == ReleaseState::Paused
            && release.started
            && release.direction() != Direction::UndoAfterFailure
            && release.services.iter().all(worked)
}

/// Returns the last good release before the current content, among those of a stack, oldest first.
pub fn previous(releases: &[Arc<StackRelease>]) -> Option<&Arc<StackRelease>> {
    let newest_first = || releases.iter().rev();
    let current = newest_first().find(|it| it.started && it.state != ReleaseState::RolledBack)?;
    // A deployment that changes nothing, and fails, shows that the content does not work after all.
    let refutes = |later: &StackRelease, release: &StackRelease| {
        later.number >= release.number
            && later.state == ReleaseState::Paused
            && later.kind == ReleaseKind::Deploy
            && !later.services.iter().any(ReleaseStep::has_acted)
            && !differs(release, later)
    };
    let mut good =
        newest_first().filter(|it| is_good(it) && !newest_first().any(|later| refutes(later, it)));
    if is_good(current) {
        good.find(|it| {
            origin(it) < origin(current) && it.number < origin(current) && differs(it, current)
        })
    } else {
        // A rollback that has not succeeded is tried again.
        good.find(|it| current.restores.is_none_or(|restored| origin(it) <= restored))
    }
}

/// Returns the number of the release that first had this content.
pub fn origin(release: &StackRelease) -> u64 {
    release.restores.unwrap_or(release.number)
}

/// Checks whether two releases run other services, or other specs.
pub fn differs(earlier: &StackRelease, later: &StackRelease) -> bool {
    let running = |step: &&ReleaseStep| step.content().is_some() && !step.stopped;
    let is_changed = |step: &ReleaseStep| {
        let same = later.step(&step.spec.name).filter(running);
        same.is_none_or(|same| !same_content(&step.spec, &same.spec))
    };
    let is_added = |step: &ReleaseStep| earlier.step(&step.spec.name).filter(running).is_none();
    earlier.services.iter().filter(running).any(is_changed)
        || later.services.iter().filter(running).any(is_added)
}

/// Says why a stack cannot return to a release.
pub fn obstacle(state: &State, release: &StackRelease) -> Option<String> {
    // What people did by hand has no steps that could be missing.
    let may_be_partial = !is_good(release) && release.kind != ReleaseKind::Manual;
    if may_be_partial && !(release.started && release.state.has_ended()) {
        return Some("it has not been rolled out".to_owned());
    }
    release.services.iter().filter_map(ReleaseStep::content).find_map(|spec| missing(state, spec))
}

/// Names something that a spec needs, and that has been removed.
pub fn missing(state: &State, spec: &ServiceSpec) -> Option<String> {
    let task = &spec.task;
    let file = task.files.iter().find(|file| {
        let found = state.secret_or_config(file.secret_or_config);
        found.is_none_or(|found| !found.versions.contains_key(&file.version))
    });
    let what = match file {
        Some(file) => format!("{} {}", file.kind, file.name),
        None if task.stored_image().is_some_and(|id| state.image(id).is_none()) => {
            "the image".to_owned()
        }
        None if task.networks.iter().any(|it| !orchestrator::is_there(state, it.id)) => {
            "a network".to_owned()
        }
        None => return None,
    };
    Some(format!("{what} of service {} was removed", spec.name))
}

/// Returns `spec` as it would be stored in place of `current`: after the restarts that this has had,
/// and with the labels that it keeps.
pub fn restarted_like(spec: &ServiceSpec, current: &ServiceSpec) -> ServiceSpec {
    let count = current.task.force_update;
    // Writing to the task spec copies it.
    let mut spec =
        if spec.task.force_update == count { spec.clone() } else { spec.with_force_update(count) };
    spec.keep_labels_of(Some(current));
    spec.written_like(current)
}

/// Returns `spec` as it would be after the restarts and the scaling that `current` has had.
pub fn scaled_like(spec: &ServiceSpec, current: &ServiceSpec) -> ServiceSpec {
    let is_same_mode = discriminant(&spec.mode) == discriminant(&current.mode);
    let mode = if is_same_mode { current.mode } else { spec.mode };
    ServiceSpec { mode, ..restarted_like(spec, current) }
}

/// Checks whether a spec differs from a `later` one at most by restarts, scaling and kept labels that
/// were added, which are no releases.
pub fn same_content(earlier: &ServiceSpec, later: &ServiceSpec) -> bool {
    earlier == later || scaled_like(earlier, later) == *later
}
