//! Lets the image of a dependency fill a new volume, as under Compose. Pure.
//!
//! A volume gets the files of the first container that mounts it, and Compose creates containers in
//! the order of `depends_on`. To write services in that order is not enough, since their tasks are
//! prepared at the same time.
//!
//! A step waits only for earlier steps, and only until their containers exist. Those need nothing of
//! it: the scheduler already counts a pending step among the users of a volume or a network.

use crate::release::step_tasks;
use std::collections::{BTreeMap, BTreeSet};
use weft_core::store::State;
use weft_proto::NodeId;
use weft_proto::object::{ReleaseStep, StackRelease, StepGoal, StepState, Task};
use weft_proto::spec::{Mount, MountSource};
use weft_proto::task_state::TaskState;

/// Lists the dependencies that have yet to fill a volume which is new to a step. One that has failed
/// is listed only if the step requires it.
pub(super) fn awaited<'a>(
    state: &State,
    release: &'a StackRelease,
    step: &'a ReleaseStep,
) -> Vec<&'a ReleaseStep> {
    let mut new = filled_by(&step.spec.task.mounts);
    if let Some(before) = &step.before {
        new = &new - &filled_by(&before.task.mounts);
    }
    if new.is_empty() || step.goal != StepGoal::Deploy || release.goes_back() {
        return Vec::new();
    }
    let mut awaited = Vec::new();
    for (other, required) in dependencies(release, step) {
        let is_unfilled = |volume: &&str| !has_filled(state, other, volume);
        if !new.intersection(&filled_by(&other.spec.task.mounts)).any(is_unfilled) {
            continue;
        }
        let waits = match other.state {
            StepState::Pending => true,
            // The step's old tasks may have the room or the host port that the other one needs.
            StepState::Applied => {
                step.before.is_none() || !state.tasks_of_service(other.id).any(|it| it.lacks_room())
            }
            // Otherwise the deployment of the fix would find the wrong files, and succeed.
            StepState::Failed => required,
            // No task is coming, as with 0 replicas or a schedule.
            StepState::Ready | StepState::Skipped => false,
        };
        if waits {
            awaited.push(other);
        }
    }
    awaited
}

/// Returns the named volumes that these mounts would fill.
fn filled_by(mounts: &[Mount]) -> BTreeSet<&str> {
    mounts
        .iter()
        .filter_map(|mount| match &mount.source {
            MountSource::Volume(volume) if !volume.no_copy => volume.name.as_deref(),
            MountSource::Volume(_) | MountSource::Bind(_) | MountSource::Tmpfs(_) => None,
        })
        .collect()
}

/// Lists what a step depends on, also through others, and whether it requires that.
fn dependencies<'a>(
    release: &'a StackRelease,
    step: &'a ReleaseStep,
) -> Vec<(&'a ReleaseStep, bool)> {
    let steps = release.steps();
    let mut named: BTreeMap<usize, bool> = BTreeMap::new();
    for dependency in &step.after {
        named.extend(steps.position(&dependency.service).map(|at| (at, dependency.required)));
    }
    let mut found = Vec::new();
    // Each step comes after its dependencies, so all that name the last one have been seen.
    while let Some((at, required)) = named.pop_last() {
        let other = &steps[at];
        if other.goal != StepGoal::Deploy {
            continue;
        }
        for next in &other.after {
            if let Some(earlier) = steps.position(&next.service).filter(|it| *it < at) {
                *named.entry(earlier).or_default() |= required && next.required;
            }
        }
        found.push((other, required));
    }
    found
}

/// Checks whether a step's service has had a container with the volume, on each node that it has got.
/// It need not be ready, which may take the very service that waits for it.
fn has_filled(state: &State, step: &ReleaseStep, volume: &str) -> bool {
    let has_mounted = |task: &Task| {
        task.status.state >= TaskState::Starting
            && task.status.state != TaskState::Rejected
            && task.may_have_run()
            && filled_by(&task.spec.mounts).contains(volume)
    };
    let filled: BTreeSet<NodeId> = state
        .tasks_of_service(step.id)
        .filter(|task| has_mounted(task))
        .filter_map(|task| task.node)
        .collect();
    !filled.is_empty()
        && step_tasks::tasks(state, step.id)
            .into_iter()
            .filter(|task| task.is_wanted() && task.status.state >= TaskState::Assigned)
            .filter_map(|task| task.node)
            .all(|node| filled.contains(&node))
}
