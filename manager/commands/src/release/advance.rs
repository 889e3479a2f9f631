//! Decides the next transaction of a stack's releases. Each writes at most one service, together
//! with the release, so a new leader continues exactly where the old one stopped.

use crate::error::ApiError;
use crate::image::registry_login::NewId;
use crate::release::error::ReleaseError;
use crate::release::history::fail;
use crate::release::members::changes_spec;
use crate::release::step::Writer;
use crate::release::traffic::{self, Finding};
use crate::release::verdict::{Observed, Verdict};
use crate::release::{
    members, new_volumes, pacing, probes, pruning, rollback, start, step, step_tasks, verdict,
};
use std::sync::Arc;
use weft_core::caller::{Grant, Scope};
use weft_core::orchestrator;
use weft_core::store::{State, status_update};
use weft_core::transaction::Decision;
use weft_deploy::plan::is_paused;
use weft_proto::Name;
use weft_proto::command::Change;
use weft_proto::object::{
    Author, Direction, ReleaseKind, ReleaseState, ReleaseStep, StackRelease, StepGoal, StepState,
    Task, UpdateState,
};
use weft_proto::spec::FailureAction;

/// Returns the next transaction; none if the releases can only wait. The outcome is whether it takes
/// a step in the name of the release's author.
pub(crate) fn advance(
    state: &State,
    stack: &Name,
    seen: &Observed,
    new_id: NewId<'_>,
) -> Decision<bool> {
    let open = state.open_releases(stack.as_str());
    let Some((old, waiting)) = open.split_first() else {
        return Decision { changes: Vec::new(), outcome: false };
    };
    let next = waiting.iter().find(|it| it.closing.is_none()).map(|it| &***it);
    let mut round =
        Round { state, seen, new_id, next, release: StackRelease::clone(old), took_step: false };
    let mut changes = round.run().unwrap_or_default();
    if round.release != ***old || !changes.is_empty() {
        changes.push(Change::update(round.release));
    }
    Decision { changes, outcome: round.took_step }
}

struct Round<'a> {
    state: &'a State,
    seen: &'a Observed,
    new_id: NewId<'a>,
    release: StackRelease,
    /// The release that waits for this one.
    next: Option<&'a StackRelease>,
    took_step: bool,
}

/// Whether the turn of a pending step has come.
enum Turn {
    Now,
    Later,
    /// Never, because of this service.
    Skip(Name),
}

impl Round<'_> {
    /// Updates the release, and returns the changes of a service.
    fn run(&mut self) -> Option<Vec<Change>> {
        if let Some(end) = self.release.closing {
            return self.close(end);
        }
        if !self.release.started {
            let started = start::started(self.state, &self.release);
            if !start::fits(&started) {
                self.release.reason = ReleaseError::TooLarge(started.stack).to_string();
                return self.close(ReleaseState::Paused);
            }
            self.release = started;
            // The routers have not been asked about its routes yet.
            if probes::routed(self.state, &self.release).next().is_some() {
                return None;
            }
        }
        if !traffic::measure(self.state, &mut self.release, &self.seen.traffic) {
            return None;
        }
        let before = self.release.clone();
        let verdicts = match self.judge() {
            Ok(verdicts) => verdicts,
            Err(pause) => return Some(vec![*pause]),
        };
        if let Some(next) = self.next.filter(|next| self.gives_way(next, &verdicts)) {
            self.release.reason = superseded_by(next);
            return self.close(ReleaseState::Superseded);
        }
        if let Some(changes) = self.take_turns() {
            return Some(changes);
        }
        // Steps that have just changed are judged in the next round.
        if self.release == before { self.conclude(&verdicts) } else { None }
    }

    /// Judges the steps that have been taken, and returns the verdicts of those that may still work.
    /// If a failure has to pause a rolling update, returns that change at once.
    fn judge(&mut self) -> Result<Vec<Verdict>, Box<Change>> {
        let (state, release) = (self.state, self.release.clone());
        let mut verdicts = Vec::new();
        let mut findings = traffic::judge(state, &release, &self.seen.traffic);
        for step in self.release.steps_mut() {
            if !release.goes_back()
                && let Some(service) = state.service(step.id)
            {
                let completes = || verdict::has_completed(state, &release, step, service);
                step.has_run |= (step.runs_once() || service.run.is_none() && completes())
                    && step_tasks::has_started(state, step);
            }
            // What the release has changed stays under watch until it ends.
            let is_watched =
                step.state == StepState::Ready && step.has_acted() && !step.spec.mode.is_job();
            let finding = findings.remove(&step.id);
            if step.state == StepState::Failed {
                continue;
            }
            step.requests_fail = finding >= Some(Finding::Doubtful);
            let own = (step.state == StepState::Applied || is_watched)
                .then(|| verdict::judge(state, &release, step, self.seen).0);
            let verdict = match (own, finding) {
                (None, None) => continue,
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
                    let action = step.spec.update.failure_action;
                    match pause(state, step, action, &step.error, self.seen) {
                        Some(change) => return Err(Box::new(change)),
                        None => continue,
                    }
                }
                Verdict::Works => step.state = StepState::Ready,
                Verdict::Monitored if step.has_acted() => step.state = StepState::Ready,
                Verdict::Monitored | Verdict::Converging | Verdict::Stalled => {}
            }
            verdicts.push(verdict);
        }
        Ok(verdicts)
    }

    /// Checks whether the release ends early for the next one, which may well be its fix.
    fn gives_way(&self, next: &StackRelease, verdicts: &[Verdict]) -> bool {
        let release = &self.release;
        let is_stalled = verdicts.contains(&Verdict::Stalled)
            && verdicts.iter().all(|it| matches!(it, Verdict::Stalled | Verdict::Works));
        let is_overruled = next.kind == ReleaseKind::Rollback && !release.goes_back();
        let migrates =
            release.steps().iter().any(|it| it.awaited && step_tasks::is_working(self.state, it));
        !migrates && (is_stalled || is_overruled || release.state == ReleaseState::Canary)
    }

    /// Returns the step whose failure ends the whole release. A first release has nothing to protect.
    fn fatal_failure(&self) -> Option<&ReleaseStep> {
        let steps = self.release.steps();
        let is_change = |step: &ReleaseStep| {
            step.has_acted()
                || changes_spec(step)
                || verdict::follows_its_owner(&self.release, step)
        };
        steps.iter().find(|step| step.before.is_some())?;
        steps.iter().find(|it| it.state == StepState::Failed && it.rolls_back && is_change(it))
    }

    /// Takes the steps whose turn has come, up to the first that changes something.
    fn take_turns(&mut self) -> Option<Vec<Change>> {
        let (mut refused, mut others_wait) = (None, false);
        for at in 0..self.release.steps().len() {
            let step = &self.release.steps()[at];
            if step.state != StepState::Pending
                || pruning::is_deferred(self.state, &self.release, step)
            {
                continue;
            }
            let taken = match self.turn(step) {
                Turn::Later => {
                    others_wait = true;
                    continue;
                }
                Turn::Now => self.take(step).or_else(|error| self.stage(step).ok_or(error)),
                Turn::Skip(because) => {
                    Ok(Decision { changes: Vec::new(), outcome: skipped(step, &because) })
                }
            };
            match taken {
                Ok(Decision { changes, outcome }) => {
                    self.release.steps_mut()[at] = outcome;
                    if !changes.is_empty() {
                        self.took_step = true;
                        return Some(changes);
                    }
                }
                Err(error) => refused = refused.or(Some((at, error))),
            }
        }
        if pruning::next(self.state, &self.release).is_some() || pruning::has_begun(&self.release) {
            // Those that wait may depend on the refused one, which needs the removal.
            return self.prune(others_wait && refused.is_none());
        }
        // A later step may still free the port or the route that this one needs.
        let steps = self.release.steps_mut();
        if let Some((at, error)) = refused
            && steps.iter().all(|step| step.state != StepState::Applied)
        {
            fail(&mut steps[at], &error.to_string());
        }
        None
    }

    /// Takes a refused step without the ports and routes that a service which is to be removed has.
    fn stage(&self, step: &ReleaseStep) -> Option<Decision<ReleaseStep>> {
        let mut taken = self.take(&pruning::staged(self.state, &self.release, step)?).ok()?;
        taken.outcome.spec.ports.clone_from(&step.spec.ports);
        taken.outcome.spec.labels.clone_from(&step.spec.labels);
        taken.outcome.staged = taken.outcome.state == StepState::Applied;
        Some(taken)
    }

    /// Removes the next service once the others work, and gives a staged one what that frees.
    fn prune(&mut self, others_wait: bool) -> Option<Vec<Change>> {
        let (state, release) = (self.state, &self.release);
        let next = pruning::next(state, release);
        if let Some(failed) = pruning::obstacle(release) {
            let at = next?;
            self.release.steps_mut()[at] = skipped(&release.steps()[at], &failed.spec.name);
            return None;
        }
        let is_due = next.is_none_or(|at| {
            pruning::has_begun(release)
                || pruning::is_in_the_way(state, release, &release.steps()[at].spec, self.seen.now)
                || !others_wait && pruning::others_work(state, release, self.seen)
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
        let may_be_freed_later = pruning::next(state, release).is_some();
        let staged = release.steps().iter().enumerate().filter(|(_, step)| step.staged);
        let (at, taken) = staged
            .map(|(at, step)| (at, complete(step)))
            .find(|(_, taken)| taken.is_ok() || !may_be_freed_later)?;
        self.record(at, taken)
    }

    /// Stores how the step at this position was taken, or that it was refused.
    fn record(
        &mut self,
        at: usize,
        taken: Result<Decision<ReleaseStep>, ApiError>,
    ) -> Option<Vec<Change>> {
        let step = &mut self.release.steps_mut()[at];
        match taken {
            Ok(Decision { changes, outcome }) => {
                *step = outcome;
                self.took_step = true;
                Some(changes)
            }
            Err(error) => {
                fail(step, &error.to_string());
                None
            }
        }
    }

    fn turn(&self, step: &ReleaseStep) -> Turn {
        let (state, release) = (self.state, &self.release);
        let is_stopped = |step: &ReleaseStep| {
            !step.stopped && state.service(step.id).is_some_and(|it| it.stopped)
        };
        if step.goal == StepGoal::Leave {
            return Turn::Now;
        }
        let mut turn = match pacing::absent_peer(state, release, step, self.seen.now) {
            Some(peer) if peer.state == StepState::Failed => {
                return Turn::Skip(peer.spec.name.clone());
            }
            Some(_) => Turn::Later,
            None => Turn::Now,
        };
        for other in release.steps().iter().filter(|it| it.spec.name != step.spec.name) {
            let (waits, required) = match other.goal {
                // Updating a stopped service starts nothing.
                _ if is_stopped(step) => continue,
                StepGoal::Stop | StepGoal::Remove
                    if start::succeeds(state, release, step, &other.spec) =>
                {
                    (true, true)
                }
                StepGoal::Leave | StepGoal::Stop | StepGoal::Remove => continue,
                StepGoal::Deploy => {
                    match step.after.iter().find(|it| it.service == other.spec.name) {
                        Some(dependency) => (dependency.waits, dependency.required),
                        None if pacing::is_database_of(state, other, step) => (false, false),
                        None => continue,
                    }
                }
            };
            let is_missing = match other.state {
                StepState::Skipped => true,
                StepState::Failed => waits,
                StepState::Ready => waits && other.goal == StepGoal::Deploy && is_stopped(other),
                StepState::Pending | StepState::Applied => false,
            };
            if is_missing && required {
                return Turn::Skip(other.spec.name.clone());
            }
            // A rollback does not wait for a sick service that it has not touched.
            let waits = waits && (other.has_acted() || !release.goes_back())
                || pacing::is_restarted(state, other);
            let is_starting = || {
                other.state == StepState::Applied
                    || pacing::is_healthy_early(state, other, self.seen.now)
            };
            if other.state == StepState::Pending || waits && is_starting() {
                turn = Turn::Later;
            }
        }
        if !is_stopped(step) {
            for other in new_volumes::awaited(state, release, step) {
                if other.state == StepState::Failed {
                    return Turn::Skip(other.spec.name.clone());
                }
                turn = Turn::Later;
            }
        }
        self.fatal_failure().map_or(turn, |failed| Turn::Skip(failed.spec.name.clone()))
    }

    /// Takes a step, or returns it pending if it has to wait for the tasks of its service.
    fn take(&self, step: &ReleaseStep) -> Result<Decision<ReleaseStep>, ApiError> {
        let (state, release) = (self.state, &self.release);
        let without_changes = |outcome| Ok(Decision { changes: Vec::new(), outcome });
        if step.goal == StepGoal::Leave {
            return without_changes(ReleaseStep { state: StepState::Ready, ..step.clone() });
        }
        let scope = &author_scope(state, release)?;
        let writer = Writer { scope, now: self.seen.now, new_id: self.new_id };
        let taken = writer.take(state, release, step)?;
        if taken.changes.is_empty() {
            return Ok(taken);
        }
        writer.apply(state, &taken.changes)?;
        let replaced = state.service(step.id).filter(|old| {
            step::replaces(release, step, old) && step_tasks::live_tasks(state, old.id) > 0
        });
        match replaced {
            _ if step_tasks::is_working(state, step) => without_changes(step.clone()),
            Some(old) if old.stopped => without_changes(step.clone()),
            Some(old) => Ok(Decision {
                changes: vec![Change::update(orchestrator::stopped(old))],
                outcome: ReleaseStep { stopped: true, ..step.clone() },
            }),
            None => Ok(taken),
        }
    }

    /// Ends the release, holds it or begins to undo it, if it has come that far.
    fn conclude(&mut self, verdicts: &[Verdict]) -> Option<Vec<Change>> {
        let (state, release) = (self.state, &self.release);
        let steps = release.steps();

        let mut reason = String::new();
        if self.fatal_failure().is_some() {
            // Whether going back is safe depends on how these end.
            let remounts = |it: &ReleaseStep| {
                it.has_acted()
                    && it.before.as_ref().is_some_and(|old| old.task.mounts != it.spec.task.mounts)
            };
            if steps.iter().any(|it| {
                it.is_open() && (remounts(it) || rollback::may_change_data(state, release, it))
            }) {
                return None;
            }
            match rollback::undo(state, release) {
                Ok(undo) if undo.is_empty() => return self.close(ReleaseState::RolledBack),
                Ok(undo) => {
                    self.release.undo = undo;
                    self.release.state = ReleaseState::RollingBack;
                    return None;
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
            return None;
        }
        if steps.iter().any(|step| !step.error.is_empty()) {
            self.release.reason = match release.direction() {
                Direction::Forward | Direction::RollbackByUser => reason,
                Direction::UndoAfterFailure => "its rollback has failed too".to_owned(),
            };
            self.close(ReleaseState::Paused)
        } else if verdicts.iter().any(|verdict| *verdict != Verdict::Works) {
            None
        } else if release.direction() == Direction::UndoAfterFailure {
            self.close(ReleaseState::RolledBack)
        } else if release.state == ReleaseState::Canary {
            None
        } else {
            self.note_unverified();
            if self.release.canary.is_none() {
                return self.close(ReleaseState::Succeeded);
            }
            self.release.state = ReleaseState::Canary;
            None
        }
    }

    fn note_unverified(&mut self) {
        let release = self.release.clone();
        let routed: Vec<_> = probes::routed(self.state, &release).map(|it| it.id).collect();
        for step in self
            .release
            .services
            .iter_mut()
            .filter(|it| it.baseline.is_some() && routed.contains(&it.id))
        {
            step.unverified =
                traffic::unverified(&release, step, &self.seen.traffic).unwrap_or_default();
        }
    }

    /// Ends the release once nothing that it has begun goes on unwatched.
    fn close(&mut self, end: ReleaseState) -> Option<Vec<Change>> {
        let state = self.state;
        let why = format!("release {} is {end}", self.release.number);
        let is_cancelled = end == ReleaseState::Cancelled && self.release.started;
        self.release.closing = Some(end);
        for step in self.release.steps_mut().iter_mut().filter(|it| it.goal != StepGoal::Leave) {
            let Some(service) = state.service(step.id).filter(|it| !it.stopped) else { continue };
            let is_own_job =
                step.runs_once() && step.has_acted() && step.state == StepState::Applied;
            let is_in_the_way =
                (step.awaited || changes_spec(step)) && step_tasks::is_working(state, step);
            if is_cancelled && (is_own_job || is_in_the_way) {
                step.stopped = true;
                return Some(vec![Change::update(orchestrator::stopped(service))]);
            }
            if update_state(state, step) == Some(UpdateState::Updating)
                && let Some(change) = pause(state, step, FailureAction::Pause, &why, self.seen)
            {
                return Some(vec![change]);
            }
        }
        ended(&mut self.release, end);
        None
    }
}

/// Names the failed services that have no old task left.
fn outages(state: &State, steps: &[ReleaseStep]) -> String {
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
        release.services.iter_mut().for_each(|step| step.baseline = None);
    }
    if !release.started {
        release.services.clear();
    }
}

/// Returns the reason of a release that `next` has replaced.
pub(super) fn superseded_by(next: &StackRelease) -> String {
    format!("release {} by {} has taken its place", next.number, next.source.author_name)
}

/// Returns the rights that the author of a release has now.
fn author_scope(state: &State, release: &StackRelease) -> Result<Scope, ReleaseError> {
    let scope = release.source.author.and_then(|author| match author {
        Author::Root => Some(Scope::Root),
        Author::User(id) => state.user(id).map(|user| Scope::User(Grant::of(user))),
    });
    scope
        .filter(|it| !it.is_viewer() && it.only().is_none_or(|own| *own == release.stack))
        .ok_or_else(|| ReleaseError::AuthorGone(release.source.author_name.clone()))
}

/// Returns a step skipped. That is an error only if it would have changed something.
fn skipped(step: &ReleaseStep, because: &Name) -> ReleaseStep {
    let verb = match step.before {
        _ if step.goal == StepGoal::Remove => "removed",
        Some(_) => "updated",
        None => "created",
    };
    let error = match step.after.iter().any(|it| it.service == *because) {
        _ if !changes_spec(step) => String::new(),
        true => format!("was not {verb}, because it depends on {because}"),
        false => format!("was not {verb}, because {because} has failed"),
    };
    ReleaseStep { state: StepState::Skipped, error, ..step.clone() }
}

fn update_state(state: &State, step: &ReleaseStep) -> Option<UpdateState> {
    Some(state.service(step.id).filter(|it| !it.stopped)?.update.as_ref()?.state)
}

/// Fails the rolling update that a step has begun, even if that has completed since.
fn pause(
    state: &State,
    step: &ReleaseStep,
    action: FailureAction,
    why: &str,
    seen: &Observed,
) -> Option<Change> {
    let service = state.service(step.id).filter(|it| {
        // A change on top of a canary, such as a new version of a secret, must not promote it.
        let is_own = members::same_content(&pruning::written_spec(step), &it.spec)
            || action == FailureAction::Pause && state.canary(it).is_some();
        step.has_acted() && !is_paused(it) && is_own
    })?;
    let update = service.update.as_ref().filter(|it| it.ended.is_none_or(|at| at >= step.since))?;
    let failed = orchestrator::failed_update(state, service, update, action, why, seen.now);
    (action != FailureAction::Continue).then(|| status_update(failed))
}
