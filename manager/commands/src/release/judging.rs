//! Judges the steps that a release has taken, and pauses the rolling updates of those that fail.

use crate::release::history::fail;
use crate::release::round::Round;
use crate::release::traffic::{self, Finding};
use crate::release::verdict::{self, Observed, Overview, Verdict};
use crate::release::{members, step_tasks};
use std::borrow::Cow;
use weft_core::orchestrator;
use weft_core::store::{State, status_update};
use weft_deploy::plan::is_paused;
use weft_proto::command::Change;
use weft_proto::object::{ReleaseStep, StackRelease, StepState};
use weft_proto::spec::FailureAction;

impl Round<'_> {
    /// Judges the steps that have been taken, and returns the verdicts of those that may still work.
    /// Returns `None` if the round ends here: a failure has to pause a rolling update at once, or the
    /// batch is full.
    pub(super) fn judge(&mut self) -> Option<Vec<Verdict>> {
        let (state, seen, release) = (self.state, self.seen, self.release.clone());
        let overview = &Overview::of(state, &release);
        let mut verdicts = Vec::new();
        let mut findings = traffic::judge(state, &release, &seen.traffic);
        for (at, step) in release.steps().iter().enumerate() {
            let finding = findings.remove(&step.id);
            // Most steps stay as they are in most rounds.
            let mut step = Cow::Borrowed(step);
            let mut changes = Vec::new();
            match judge_step(state, &release, overview, &mut step, finding, seen) {
                Some(Verdict::Failed { .. }) => {
                    let action = step.spec.update.failure_action;
                    changes.extend(pause(state, &step, action, &step.error, seen));
                }
                Some(verdict) => verdicts.push(verdict),
                None => {}
            }
            if let Cow::Owned(step) = step {
                self.write(at, step, changes);
            }
            if self.batch.is_full() {
                return None;
            }
        }
        (!self.batch.has_changes()).then_some(verdicts)
    }
}

/// Records in a step what its tasks and the `finding` about its routes show. Returns its verdict, if
/// it is under watch.
fn judge_step(
    state: &State,
    release: &StackRelease,
    overview: &Overview<'_>,
    step: &mut Cow<'_, ReleaseStep>,
    finding: Option<Finding>,
    seen: &Observed,
) -> Option<Verdict> {
    if !release.goes_back()
        && !step.has_run
        && let Some(service) = state.service(step.id)
        && step_tasks::has_started(state, step)
        && (step.runs_once()
            || service.run.is_none() && verdict::has_completed(state, release, step, service))
    {
        step.to_mut().has_run = true;
    }
    if step.state == StepState::Failed {
        return None;
    }
    // What the release has changed stays under watch until it ends.
    let is_watched = step.state == StepState::Ready && step.has_acted() && !step.spec.mode.is_job();
    let requests_fail = finding >= Some(Finding::Doubtful);
    if step.requests_fail != requests_fail {
        step.to_mut().requests_fail = requests_fail;
    }
    let own = (step.state == StepState::Applied || is_watched)
        .then(|| verdict::judge_in(overview, step, seen).0);
    let verdict = match (own, finding) {
        (None, None) => return None,
        (Some(failed @ Verdict::Failed { .. }), _) => failed,
        (_, Some(Finding::Failed(error))) => Verdict::Failed {
            error,
            task: step_tasks::culprit(step, &step_tasks::tasks(state, step.id)),
        },
        (None | Some(Verdict::Works), Some(_)) => Verdict::Monitored,
        (Some(own), _) => own,
    };
    let is_ready = match &verdict {
        Verdict::Failed { error, task } => {
            let failed = step.to_mut();
            fail(failed, error);
            failed.failed_task = *task;
            false
        }
        Verdict::Works => true,
        Verdict::Monitored => step.has_acted(),
        Verdict::Converging | Verdict::Stalled => false,
    };
    if is_ready && step.state != StepState::Ready {
        step.to_mut().state = StepState::Ready;
    }
    Some(verdict)
}

/// Returns the step whose failure ends the whole release. A first release has nothing to protect.
pub(super) fn fatal_failure(release: &StackRelease) -> Option<&ReleaseStep> {
    let steps = release.steps();
    let is_change = |step: &ReleaseStep| {
        step.has_acted() || members::changes_spec(step) || verdict::follows_its_owner(release, step)
    };
    steps.iter().find(|step| step.before.is_some())?;
    steps.iter().find(|it| it.state == StepState::Failed && it.rolls_back && is_change(it))
}

/// Fails the rolling update that a step has begun, even if that has completed since.
pub(super) fn pause(
    state: &State,
    step: &ReleaseStep,
    action: FailureAction,
    why: &str,
    seen: &Observed,
) -> Option<Change> {
    let service = state.service(step.id).filter(|it| {
        // A change on top of a canary, such as a new version of a secret, must not promote it.
        let is_own = members::same_content(&members::written_spec(step), &it.spec)
            || action == FailureAction::Pause && state.canary(it).is_some();
        step.has_acted() && !is_paused(it) && is_own
    })?;
    let update = service.update.as_ref().filter(|it| it.ended.is_none_or(|at| at >= step.since))?;
    let failed = orchestrator::failed_update(state, service, update, action, why, seen.now);
    (action != FailureAction::Continue).then(|| status_update(failed))
}
