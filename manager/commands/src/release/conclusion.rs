//! Ends a release, holds it as a canary, or begins to undo it.

use crate::release::judging::{fatal_failure, pause};
use crate::release::members::changes_spec;
use crate::release::round::Round;
use crate::release::verdict::Verdict;
use crate::release::{probes, replacement, rollback, step_tasks, traffic};
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_proto::command::Change;
use weft_proto::object::{
    Direction, ReleaseKind, ReleaseState, ReleaseStep, StackRelease, StepGoal, StepState, Steps,
    Task, UpdateState,
};
use weft_proto::spec::FailureAction;

impl Round<'_> {
    /// Checks whether the release ends early for the next one, which may well be its fix.
    pub(super) fn gives_way(&self, next: &StackRelease, verdicts: &[Verdict]) -> bool {
        let release = &self.release;
        let is_stalled = verdicts.contains(&Verdict::Stalled)
            && verdicts.iter().all(|it| matches!(it, Verdict::Stalled | Verdict::Works));
        let is_overruled = next.kind == ReleaseKind::Rollback && !release.goes_back();
        let migrates =
            release.steps().iter().any(|it| it.awaited && step_tasks::is_working(self.state, it));
        let is_replaced = replacement::replaces(self.state, next, release);
        let is_held = release.state == ReleaseState::Canary;
        !migrates && (is_stalled || is_overruled || is_replaced || is_held)
    }

    /// Ends the release, holds it or begins to undo it, if it has come that far.
    pub(super) fn conclude(&mut self, verdicts: &[Verdict]) {
        let (state, release) = (self.state, &self.release);
        let steps = release.steps();

        let mut reason = String::new();
        if fatal_failure(release).is_some() {
            // Whether going back is safe depends on how these end.
            let remounts = |it: &ReleaseStep| it.has_acted() && it.remounts();
            if steps.iter().any(|it| {
                it.is_open() && (remounts(it) || rollback::may_change_data(state, release, it))
            }) {
                return;
            }
            match rollback::undo(state, release) {
                Ok(undo) if undo.is_empty() => return self.close(ReleaseState::RolledBack),
                Ok(undo) => {
                    self.release.undo = undo;
                    self.release.state = ReleaseState::RollingBack;
                    return;
                }
                Err(risk) => {
                    reason = format!(
                        "the stack as a whole was not rolled back, because {risk}{}",
                        outages(state, steps)
                    )
                }
            }
        }
        let rolls_back = |step: &ReleaseStep| {
            step.has_acted() && update_state(state, step) == Some(UpdateState::RollingBack)
        };
        if steps.iter().any(|step| step.is_open() || rolls_back(step)) {
            return;
        }
        if steps.iter().any(|step| !step.error.is_empty()) {
            self.release.reason = match release.direction() {
                Direction::Forward | Direction::RollbackByUser => reason,
                Direction::UndoAfterFailure => "its rollback has failed too".to_owned(),
            };
            return self.close(ReleaseState::Paused);
        }
        if verdicts.iter().any(|verdict| *verdict != Verdict::Works) {
            return;
        }
        if release.direction() == Direction::UndoAfterFailure {
            self.close(ReleaseState::RolledBack);
        } else if release.state != ReleaseState::Canary {
            self.note_unverified();
            match self.release.canary {
                Some(_) => self.release.state = ReleaseState::Canary,
                None => self.close(ReleaseState::Succeeded),
            }
        }
    }

    fn note_unverified(&mut self) {
        let release = self.release.clone();
        let routed: BTreeSet<_> = probes::routed(self.state, &release).map(|it| it.id).collect();
        let traffic = &self.seen.traffic;
        self.release.services.update_all(|step| {
            if step.baseline.is_some() && routed.contains(&step.id) {
                step.unverified = traffic::unverified(&release, step, traffic).unwrap_or_default();
            }
        });
    }

    /// Ends the release once nothing that it has begun goes on unwatched.
    pub(super) fn close(&mut self, end: ReleaseState) {
        let state = self.state;
        let why = format!("release {} is {end}", self.release.number);
        let is_cancelled = end == ReleaseState::Cancelled && self.release.started;
        self.release.closing = Some(end);
        let steps = self.release.steps().clone();
        for (at, step) in steps.iter().enumerate().filter(|(_, it)| it.goal != StepGoal::Leave) {
            let Some(service) = state.service(step.id).filter(|it| !it.stopped) else { continue };
            let is_own_job =
                step.runs_once() && step.has_acted() && step.state == StepState::Applied;
            let is_in_the_way =
                (step.awaited || changes_spec(step)) && step_tasks::is_working(state, step);
            if is_cancelled && (is_own_job || is_in_the_way) {
                let stop = Change::update(orchestrator::stopped(service));
                self.write(at, ReleaseStep { stopped: true, ..step.clone() }, vec![stop]);
            } else if update_state(state, step) == Some(UpdateState::Updating)
                && let Some(change) = pause(state, step, FailureAction::Pause, &why, self.seen)
            {
                self.write(at, step.clone(), vec![change]);
            }
            if self.batch.is_full() {
                return;
            }
        }
        if !self.batch.has_changes() {
            ended(&mut self.release, end);
        }
    }
}

/// Names the failed services that have no old task left.
fn outages(state: &State, steps: &Steps) -> String {
    let is_down = |step: &&ReleaseStep| {
        let is_old = |task: &Arc<Task>| task.is_wanted() && task.spec != step.spec.task;
        step.state == StepState::Failed
            && step.has_acted()
            && !step.runs_once()
            && !state.tasks_of_service(step.id).any(is_old)
    };
    let text = |step: &ReleaseStep| {
        let is_slow = state.tasks_of_service(step.id).any(|task| step_tasks::is_overdue(task));
        let outlook =
            if is_slow { "its new task keeps starting" } else { "stays broken until you act" };
        format!("; {} has no old task left, and {outlook}", step.spec.name)
    };
    steps.iter().filter(is_down).map(text).collect()
}

/// Marks a release as ended. One that never started keeps no images and secrets.
pub(super) fn ended(release: &mut StackRelease, state: ReleaseState) {
    release.state = state;
    release.closing = None;
    if state == ReleaseState::Succeeded {
        release.services.update_all(|step| step.baseline = None);
    }
    if !release.started {
        release.services = Steps::default();
    }
}

/// Returns the reason of a release that `next` has replaced.
pub(super) fn superseded_by(next: &StackRelease) -> String {
    format!("release {} by {} has taken its place", next.number, next.source.author_name)
}

fn update_state(state: &State, step: &ReleaseStep) -> Option<UpdateState> {
    Some(state.service(step.id).filter(|it| !it.stopped)?.update.as_ref()?.state)
}
