//! Holds a step back although the services that it waits for are running. Pure.

use crate::release::step_tasks;
use std::time::Duration;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_core::volumes::quorum;
use weft_proto::object::{ReleaseStep, StackRelease, StepAction, StepGoal, StepState, Task};
use weft_proto::spec::ServiceSpec;
use weft_proto::time::Timestamp;

/// How long a member of a quorum runs before the next one stops, unless the release monitors for less:
/// the election timeout of MongoDB, and longer than those of etcd and ZooKeeper.
const REJOIN: Duration = Duration::from_secs(10);

fn running<'a>(state: &'a State, step: &ReleaseStep) -> impl Iterator<Item = &'a Task> + use<'a> {
    let tasks = step_tasks::tasks(state, step.id).into_iter();
    tasks.filter(|task| task.is_running())
}

/// Checks whether Docker would not have called a dependency healthy yet. Many checks pass before the
/// server is ready, and work under Compose only because the first one comes late.
pub(super) fn is_healthy_early(state: &State, dependency: &ReleaseStep, now: Timestamp) -> bool {
    running(state, dependency).any(|task| {
        let delay = task.status.dependents_delay;
        !delay.is_zero() && now < task.status.at.after(delay)
    })
}

/// Checks whether a step stops what may be a member of a quorum. A service that is down has nothing to
/// lose by going ahead.
pub(super) fn stops_member(state: &State, step: &ReleaseStep) -> bool {
    step.goal == StepGoal::Deploy
        && quorum::may_have_peers(&step.spec)
        && state.service(step.id).is_some_and(|it| !step.spec.task.keeps_tasks_of(&it.spec.task))
        && running(state, step).next().is_some()
}

/// Checks whether the release has updated what may be a member of a quorum, and that is not back yet.
pub(super) fn is_absent_member(
    state: &State,
    release: &StackRelease,
    member: &ReleaseStep,
    now: Timestamp,
) -> bool {
    let is_absent = || match member.state {
        StepState::Applied => true,
        // The others may have to go back too before it can work.
        StepState::Failed => !release.goes_back(),
        StepState::Ready => running(state, member)
            .any(|task| now < task.status.at.after(REJOIN.min(member.monitor))),
        StepState::Pending | StepState::Skipped => false,
    };
    // A new member may need the others to be told of it.
    let is_updated = member.has_acted() && member.action != StepAction::Create;
    is_updated && quorum::may_have_peers(&member.spec) && is_absent()
}

/// Checks whether the release restarts a dependency, which its clients must not be blamed for.
pub(super) fn is_restarted(state: &State, dependency: &ReleaseStep) -> bool {
    dependency.replaces_tasks() && state.service(dependency.id).is_some()
}

/// Checks whether a step comes first although the file does not say so: it restarts a service with
/// data, which depends on nothing, and needs no port or route that a client may free.
pub(super) fn is_database(state: &State, step: &ReleaseStep) -> bool {
    let keeps_claims = |old: &ServiceSpec| {
        (&old.ports, &old.task.host_ports, &old.labels)
            == (&step.spec.ports, &step.spec.task.host_ports, &step.spec.labels)
    };
    step.after.is_empty()
        && is_restarted(state, step)
        && step.before.as_ref().is_some_and(keeps_claims)
        && has_data(state, step)
}

/// Checks whether a step comes after all [databases](is_database).
pub(super) fn may_be_client(state: &State, step: &ReleaseStep) -> bool {
    step.replaces_tasks() && !has_data(state, step)
}

fn has_data(state: &State, step: &ReleaseStep) -> bool {
    let service = state.service(step.id);
    service.is_some_and(|it| orchestrator::exclusive_data_of_service(state, it).is_some())
}
