//! Judges the steps that a release has taken, and pauses the rolling updates of those that fail.

use crate::release::history::fail;
use crate::release::round::Round;
use crate::release::traffic::{self, Finding};
use crate::release::verdict::{self, Observed, Overview, Verdict};
use crate::release::{members, step_tasks};
use weft_core::orchestrator;
use weft_core::store::{State, status_update};
use weft_deploy::plan::is_paused;
use weft_proto::command::Change;
use weft_proto::object::{ReleaseStep, StackRelease, StepState};
use weft_proto::spec::FailureAction;

/// What the steps that have been taken mean for a round.
pub(super) enum Judgment {
    /// It goes on, with the verdicts of the steps that may still work.
    Verdicts(Vec<Verdict>),
    /// It ends with this change, because a failure has to pause a rolling update at once.
    Pause(Box<Change>),
}

impl Round<'_> {
    /// Judges the steps that have been taken.
    pub(super) fn judge(&mut self) -> Judgment {
        let (state, seen, release) = (self.state, self.seen, self.release.clone());
        let overview = Overview::of(state, &release);
        let mut verdicts = Vec::new();
        let mut findings = traffic::judge(state, &release, &seen.traffic);
        let steps = self.release.steps_mut();
        for at in 0..steps.len() {
            let finding = findings.remove(&steps[at].id);
            match steps
                .update(at, |step| judge_step(state, &release, &overview, step, finding, seen))
            {
                Some(Verdict::Failed { .. }) => {
                    let step = &steps[at];
                    let action = step.spec.update.failure_action;
                    if let Some(change) = pause(state, step, action, &step.error, seen) {
                        return Judgment::Pause(Box::new(change));
                    }
                }
                Some(verdict) => verdicts.push(verdict),
                None => {}
            }
        }
        Judgment::Verdicts(verdicts)
    }
}

/// Records in a step what its tasks and the `finding` about its routes show. Returns its verdict, if
/// it is under watch.
fn judge_step(
    state: &State,
    release: &StackRelease,
    overview: &Overview<'_>,
    step: &mut ReleaseStep,
    finding: Option<Finding>,
    seen: &Observed,
) -> Option<Verdict> {
    if !release.goes_back()
        && let Some(service) = state.service(step.id)
    {
        let completes = || verdict::has_completed(state, release, step, service);
        step.has_run |= (step.runs_once() || service.run.is_none() && completes())
            && step_tasks::has_started(state, step);
    }
    if step.state == StepState::Failed {
        return None;
    }
    // What the release has changed stays under watch until it ends.
    let is_watched = step.state == StepState::Ready && step.has_acted() && !step.spec.mode.is_job();
    step.requests_fail = finding >= Some(Finding::Doubtful);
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
    match &verdict {
        Verdict::Failed { error, task } => {
            fail(step, error);
            step.failed_task = *task;
        }
        Verdict::Works => step.state = StepState::Ready,
        Verdict::Monitored if step.has_acted() => step.state = StepState::Ready,
        Verdict::Monitored | Verdict::Converging | Verdict::Stalled => {}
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
