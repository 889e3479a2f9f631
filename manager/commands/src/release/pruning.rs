//! Lets a service that a release removes serve until the others work. Pure.
//!
//! Its successor may need its published ports and routes. The successor is then *staged*: it runs
//! without them, and gets them in the transaction that removes the old service.

use crate::release::verdict::{Observed, Verdict};
use crate::release::{members, start, verdict};
use std::borrow::Cow;
use std::time::Duration;
use weft_core::store::State;
use weft_proto::label::KnownLabel;
use weft_proto::object::{Direction, ReleaseStep, StackRelease, StepAction, StepGoal, StepState};
use weft_proto::spec::{Resources, ServiceSpec};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// How long a task waits for other room before it gets that of a service which is to be removed.
const ROOM_WAIT: Duration = Duration::from_secs(3);

/// Checks whether a step is a removal that waits for the others. A service whose data another one
/// takes over cannot wait, and an automatic rollback removes what has failed.
pub(super) fn is_deferred(state: &State, release: &StackRelease, step: &ReleaseStep) -> bool {
    step.goal == StepGoal::Remove
        && step.state == StepState::Pending
        && release.direction() != Direction::UndoAfterFailure
        && !release.services.iter().any(|it| start::succeeds(state, release, it, &step.spec))
}

/// Returns the position of the next such removal.
pub(super) fn next(state: &State, release: &StackRelease) -> Option<usize> {
    release.steps().iter().position(|step| is_deferred(state, release, step))
}

/// Returns the step whose failure keeps the old services.
pub(super) fn obstacle(release: &StackRelease) -> Option<&ReleaseStep> {
    release.steps().iter().find(|step| {
        step.goal == StepGoal::Deploy
            && !step.error.is_empty()
            && (step.has_acted() || members::changes_spec(step))
    })
}

/// Checks whether the removals have begun. They then go on at once, so that no route is left without
/// a service.
pub(super) fn has_begun(release: &StackRelease) -> bool {
    release.steps().iter().any(|step| step.action == StepAction::Remove)
        && release.steps().iter().any(|step| step.staged)
}

/// Checks whether all services that the release has changed so far work.
pub(super) fn others_work(state: &State, release: &StackRelease, seen: &Observed) -> bool {
    let mut changed =
        release.steps().iter().filter(|it| it.goal == StepGoal::Deploy && it.has_acted());
    changed.all(|step| {
        !step.requests_fail && verdict::judge(state, release, step, seen).0 == Verdict::Works
    })
}

/// Checks whether a new task waits for an address, or for what the `removed` service holds on its nodes.
pub(super) fn is_in_the_way(
    state: &State,
    release: &StackRelease,
    removed: &ServiceSpec,
    now: Timestamp,
) -> bool {
    let holds_room = !removed.task.host_ports.is_empty()
        || !removed.task.reserved_generic.is_empty()
        || removed.task.reservations != Resources::default();
    let changed = release.steps().iter().filter(|step| step.has_acted());
    changed.flat_map(|step| state.tasks_of_service(step.id)).any(|task| {
        task.lacks_room()
            && (holds_room || task.status.state == TaskState::New)
            && now.since(task.meta.created_at) >= ROOM_WAIT
    })
}

/// Returns a refused step without its published ports and routes, if it may get them later. A service
/// that has some of its own would lose those.
pub(super) fn staged(
    state: &State,
    release: &StackRelease,
    step: &ReleaseStep,
) -> Option<ReleaseStep> {
    let old = members::named(state, &release.stack, &step.spec.name);
    let may_wait = step.goal == StepGoal::Deploy
        && !step.spec.mode.is_job()
        && old.is_none_or(|old| !start::takes_requests(state, old))
        && next(state, release).is_some();
    may_wait.then(|| ReleaseStep { spec: without_claims(&step.spec), staged: true, ..step.clone() })
}

/// Returns the spec that a step has given its service.
pub(super) fn written_spec(step: &ReleaseStep) -> Cow<'_, ServiceSpec> {
    if step.staged { Cow::Owned(without_claims(&step.spec)) } else { Cow::Borrowed(&step.spec) }
}

fn without_claims(spec: &ServiceSpec) -> ServiceSpec {
    let mut spec = ServiceSpec { ports: Vec::new(), ..spec.clone() };
    spec.labels.retain(|key, _| !KnownLabel::ROUTES.iter().any(|label| label.matches(key)));
    spec
}
