//! Lets a service that a release removes serve until the others work. Pure.
//!
//! Its successor may need its published ports and routes. The successor is then *staged*: it runs
//! without them, and gets them in the transaction that removes the old service.

use crate::release::round::{Round, Taken, skipped};
use crate::release::successors::Successors;
use crate::release::verdict::{Observed, Overview, Verdict};
use crate::release::{members, start, verdict};
use std::collections::BTreeSet;
use std::time::Duration;
use weft_core::store::State;
use weft_proto::object::{Direction, ReleaseStep, StackRelease, StepAction, StepGoal, StepState};
use weft_proto::spec::{Resources, ServiceSpec};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// How long a task waits for other room before it gets that of a service which is to be removed.
const ROOM_WAIT: Duration = Duration::from_secs(3);

impl Round<'_> {
    /// Takes a refused step without the ports and routes that a service which is to be removed has.
    pub(super) fn stage(&self, step: &ReleaseStep) -> Option<Taken> {
        if self.removals.is_empty() {
            return None;
        }
        let mut taken = self.take(&staged(&self.scratch, &self.release, step)?).ok()?;
        taken.step.spec.ports.clone_from(&step.spec.ports);
        taken.step.spec.labels.clone_from(&step.spec.labels);
        taken.step.staged = taken.step.state == StepState::Applied;
        Some(taken)
    }

    /// Removes services once the others work, and gives the staged ones what that frees.
    pub(super) fn prune(&mut self, others_wait: bool) {
        if let Some(failed) = obstacle(&self.release).map(|it| it.spec.name.clone()) {
            while !self.batch.is_full()
                && let Some(at) = self.removals.pop_first()
            {
                let kept = skipped(&self.release.steps()[at], &failed);
                self.write(at, kept, Vec::new());
            }
            return;
        }
        let has_staged = self.release.steps().iter().any(|step| step.staged);
        let mut all_work = !others_wait && others_work(self.state, &self.release, self.seen);
        while !self.batch.is_full() && self.is_due(all_work) {
            let count = self.removals.len();
            if let Some(at) = self.removals.first().copied() {
                match self.take(&self.release.steps()[at]) {
                    Ok(taken) if self.batch.precedes(&taken.changes) => return,
                    Ok(taken) => self.record(at, taken),
                    Err(error) => return self.refuse(at, &error),
                }
                if self.release.steps()[at].state != StepState::Pending {
                    self.removals.remove(&at);
                }
            }
            // This joins the removal even in a full batch, so that no route is left without a service.
            if has_staged && self.hand_over() {
                all_work = false;
            } else if self.removals.len() == count {
                return;
            }
        }
    }

    /// Checks whether the next removal is due, or else a staged service that has waited for the last one.
    fn is_due(&self, all_work: bool) -> bool {
        let (state, release) = (&self.scratch, &self.release);
        let Some(&at) = self.removals.first() else { return has_begun(release) };
        all_work
            || has_begun(release)
            || is_in_the_way(state, release, &release.steps()[at].spec, self.seen.now)
    }

    /// Gives a staged service its ports and routes, if they are free. Returns whether one has got them.
    fn hand_over(&mut self) -> bool {
        let may_be_freed_later = !self.removals.is_empty();
        let staged = self.release.steps().iter().enumerate().filter(|(_, step)| step.staged);
        let found = staged
            .map(|(at, step)| (at, step.action, self.take_at_once(step)))
            .find(|(_, _, taken)| taken.is_ok() || !may_be_freed_later);
        match found {
            Some((at, action, Ok(mut taken))) => {
                (taken.step.action, taken.step.staged) = (action, false);
                self.record(at, taken);
                true
            }
            Some((at, _, Err(error))) => {
                self.refuse(at, &error);
                false
            }
            None => false,
        }
    }
}

/// Returns the positions of the removals that wait for the other steps. A service whose data another one
/// takes over cannot wait, and an automatic rollback removes what has failed.
pub(super) fn deferred(state: &State, release: &StackRelease) -> BTreeSet<usize> {
    let steps = release.steps();
    let is_pending_removal =
        |at: &usize| steps[*at].goal == StepGoal::Remove && steps[*at].state == StepState::Pending;
    let mut removals: BTreeSet<usize> = (0..steps.len()).filter(is_pending_removal).collect();
    if removals.is_empty() || release.direction() == Direction::UndoAfterFailure {
        return BTreeSet::new();
    }
    let successors = Successors::among(state, &release.stack, steps);
    removals.retain(|at| successors.of(&steps[*at].spec).is_none());
    removals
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
    let mut changed =
        release.steps().iter().filter(|it| it.goal == StepGoal::Deploy && it.has_acted());
    let overview = &Overview::of(state, release);
    changed.all(|step| {
        !step.requests_fail && verdict::judge_in(overview, step, seen).0 == Verdict::Works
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
        && old.is_none_or(|old| !start::takes_requests(state, old));
    may_wait.then(|| ReleaseStep {
        spec: members::without_claims(&step.spec),
        staged: true,
        ..step.clone()
    })
}
