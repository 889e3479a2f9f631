//! Lets a service that a release removes serve until the others work. Pure.
//!
//! Its successor may need its published ports and routes. The successor is then *staged*: it runs
//! without them, and gets them in the transaction that removes the old service.

use crate::error::ApiError;
use crate::release::round::{Round, author_scope, skipped};
use crate::release::step::Writer;
use crate::release::verdict::{Observed, Verdict};
use crate::release::{members, start, verdict};
use std::time::Duration;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::command::Change;
use weft_proto::object::{Direction, ReleaseStep, StackRelease, StepAction, StepGoal, StepState};
use weft_proto::spec::{Resources, ServiceSpec};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// How long a task waits for other room before it gets that of a service which is to be removed.
const ROOM_WAIT: Duration = Duration::from_secs(3);

impl Round<'_> {
    /// Takes a refused step without the ports and routes that a service which is to be removed has.
    pub(super) fn stage(&self, step: &ReleaseStep) -> Option<Decision<ReleaseStep>> {
        let mut taken = self.take(&staged(self.state, &self.release, step)?).ok()?;
        taken.outcome.spec.ports.clone_from(&step.spec.ports);
        taken.outcome.spec.labels.clone_from(&step.spec.labels);
        taken.outcome.staged = taken.outcome.state == StepState::Applied;
        Some(taken)
    }

    /// Removes the next service once the others work, and gives a staged one what that frees.
    pub(super) fn prune(&mut self, others_wait: bool) -> Option<Vec<Change>> {
        let (state, release) = (self.state, &self.release);
        let next = next(state, release);
        if let Some(failed) = obstacle(release) {
            let at = next?;
            let kept = skipped(&release.steps()[at], &failed.spec.name);
            self.release.steps_mut().set(at, kept);
            return None;
        }
        let is_due = next.is_none_or(|at| {
            has_begun(release)
                || is_in_the_way(state, release, &release.steps()[at].spec, self.seen.now)
                || !others_wait && others_work(state, release, self.seen)
        });
        if !is_due {
            return None;
        }
        let mut changes = Vec::new();
        if let Some(at) = next {
            changes = self.record(at, self.take(&release.steps()[at]))?;
        }
        changes.extend(self.hand_over(&changes).unwrap_or_default());
        Some(changes).filter(|changes| !changes.is_empty())
    }

    /// Gives a staged service its ports and routes, if they are free after the `removal`.
    fn hand_over(&mut self, removal: &[Change]) -> Option<Vec<Change>> {
        let (state, release) = (self.state, &self.release);
        let complete = |step: &ReleaseStep| -> Result<_, ApiError> {
            let writer = Writer {
                scope: &author_scope(state, release)?,
                now: self.seen.now,
                new_id: self.new_id,
            };
            let after =
                if removal.is_empty() { state.clone() } else { writer.apply(state, removal)? };
            let mut taken = writer.take(&after, release, step)?;
            writer.apply(&after, &taken.changes)?;
            (taken.outcome.action, taken.outcome.staged) = (step.action, false);
            Ok(taken)
        };
        let may_be_freed_later = next(state, release).is_some();
        let staged = release.steps().iter().enumerate().filter(|(_, step)| step.staged);
        let (at, taken) = staged
            .map(|(at, step)| (at, complete(step)))
            .find(|(_, taken)| taken.is_ok() || !may_be_freed_later)?;
        self.record(at, taken)
    }
}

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
fn obstacle(release: &StackRelease) -> Option<&ReleaseStep> {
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
fn others_work(state: &State, release: &StackRelease, seen: &Observed) -> bool {
    let overview = verdict::Overview::of(state, release);
    let mut changed =
        release.steps().iter().filter(|it| it.goal == StepGoal::Deploy && it.has_acted());
    changed.all(|step| {
        !step.requests_fail && verdict::judge_in(&overview, step, seen).0 == Verdict::Works
    })
}

/// Checks whether a new task waits for an address, or for what the `removed` service holds on its nodes.
fn is_in_the_way(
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
fn staged(state: &State, release: &StackRelease, step: &ReleaseStep) -> Option<ReleaseStep> {
    let old = members::named(state, &release.stack, &step.spec.name);
    let may_wait = step.goal == StepGoal::Deploy
        && !step.spec.mode.is_job()
        && old.is_none_or(|old| !start::takes_requests(state, old))
        && next(state, release).is_some();
    may_wait.then(|| ReleaseStep {
        spec: members::without_claims(&step.spec),
        staged: true,
        ..step.clone()
    })
}
