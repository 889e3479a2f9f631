//! Holds a release while its next transaction is decided, and takes its steps in its author's name.

use crate::error::ApiError;
use crate::image::registry_login::NewId;
use crate::release::batch::Batch;
use crate::release::error::ReleaseError;
use crate::release::history::fail;
use crate::release::members::changes_spec;
use crate::release::step::{self, Writer};
use crate::release::step_tasks;
use crate::release::verdict::Observed;
use std::collections::BTreeSet;
use weft_core::caller::{Grant, Scope};
use weft_core::orchestrator;
use weft_core::store::State;
use weft_proto::Name;
use weft_proto::command::Change;
use weft_proto::object::{Author, ReleaseStep, StackRelease, StepGoal, StepState};

/// One decision about a release. `judging`, `turn`, `pruning` and `conclusion` have its phases.
pub(super) struct Round<'a> {
    /// The state as it is stored.
    pub(super) state: &'a State,
    /// The same with the steps that this round has taken, on which the next one is decided.
    pub(super) scratch: State,
    pub(super) seen: &'a Observed,
    pub(super) new_id: NewId<'a>,
    /// The release as it will be stored.
    pub(super) release: StackRelease,
    /// The release that waits for this one.
    pub(super) next: Option<&'a StackRelease>,
    pub(super) batch: Batch,
    /// The positions of the removals that wait until the other steps work.
    pub(super) removals: BTreeSet<usize>,
    pub(super) took_step: bool,
}

/// A step that has been decided, and is not recorded yet.
pub(super) struct Taken {
    pub(super) step: ReleaseStep,
    pub(super) changes: Vec<Change>,
    /// The state with those changes, if there are any.
    after: Option<State>,
}

impl Taken {
    pub(super) fn without_changes(step: ReleaseStep) -> Self {
        Taken { step, changes: Vec::new(), after: None }
    }
}

impl Round<'_> {
    /// Takes a step, or returns it pending if it has to wait for the tasks of its service.
    pub(super) fn take(&self, step: &ReleaseStep) -> Result<Taken, ApiError> {
        let (state, release) = (&self.scratch, &self.release);
        if step.goal == StepGoal::Leave {
            let ready = ReleaseStep { state: StepState::Ready, ..step.clone() };
            return Ok(Taken::without_changes(ready));
        }
        let taken = self.take_at_once(step)?;
        if taken.changes.is_empty() {
            return Ok(taken);
        }
        let replaced = state.service(step.id).filter(|old| {
            step::replaces(release, step, old) && step_tasks::live_tasks(state, old.id) > 0
        });
        let waits = step_tasks::is_working(state, step) || step_tasks::held(state, step).is_some();
        match replaced {
            _ if waits => Ok(Taken::without_changes(step.clone())),
            Some(old) if old.stopped => Ok(Taken::without_changes(step.clone())),
            Some(old) => self.applied(
                ReleaseStep { stopped: true, ..step.clone() },
                vec![Change::update(orchestrator::stopped(old))],
            ),
            None => Ok(taken),
        }
    }

    /// Takes a step, whatever the tasks of its service do.
    pub(super) fn take_at_once(&self, step: &ReleaseStep) -> Result<Taken, ApiError> {
        let scope = &author_scope(self.state, &self.release)?;
        let writer = Writer { scope, now: self.seen.now, new_id: self.new_id };
        let decision = writer.take(&self.scratch, &self.release, step)?;
        self.applied(decision.outcome, decision.changes)
    }

    /// Tries the changes of a step, which the store may refuse.
    fn applied(&self, step: ReleaseStep, changes: Vec<Change>) -> Result<Taken, ApiError> {
        if changes.is_empty() {
            return Ok(Taken::without_changes(step));
        }
        let scope = &author_scope(self.state, &self.release)?;
        let writer = Writer { scope, now: self.seen.now, new_id: self.new_id };
        let after = writer.apply(&self.scratch, &changes)?;
        Ok(Taken { step, changes, after: Some(after) })
    }

    /// Stores how the step at this position was taken. Later steps see its changes.
    pub(super) fn record(&mut self, at: usize, taken: Taken) {
        self.write(at, taken.step, taken.changes);
        if let Some(after) = taken.after {
            self.scratch = after;
            self.took_step = true;
        }
    }

    /// Stores that the step at this position was refused.
    pub(super) fn refuse(&mut self, at: usize, error: &ApiError) {
        let mut step = self.release.steps()[at].clone();
        fail(&mut step, &error.to_string());
        self.write(at, step, Vec::new());
    }

    /// Stores the step at this position, in one transaction with these changes.
    pub(super) fn write(&mut self, at: usize, step: ReleaseStep, changes: Vec<Change>) {
        if !changes.is_empty() || step != self.release.steps()[at] {
            self.batch.add(&step, changes);
            self.release.steps_mut().set(at, step);
        }
    }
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
pub(super) fn skipped(step: &ReleaseStep, because: &Name) -> ReleaseStep {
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
