//! Holds a release while its next transaction is decided, and takes its steps in its author's name.

use crate::error::ApiError;
use crate::image::registry_login::NewId;
use crate::release::error::ReleaseError;
use crate::release::history::fail;
use crate::release::members::changes_spec;
use crate::release::step::{self, Writer};
use crate::release::step_tasks;
use crate::release::verdict::Observed;
use weft_core::caller::{Grant, Scope};
use weft_core::orchestrator;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_proto::Name;
use weft_proto::command::Change;
use weft_proto::object::{Author, ReleaseStep, StackRelease, StepGoal, StepState};

/// One decision about a release. `judging`, `turn`, `pruning` and `conclusion` have its phases.
pub(super) struct Round<'a> {
    pub(super) state: &'a State,
    pub(super) seen: &'a Observed,
    pub(super) new_id: NewId<'a>,
    /// The release as it will be stored.
    pub(super) release: StackRelease,
    /// The release that waits for this one.
    pub(super) next: Option<&'a StackRelease>,
    pub(super) took_step: bool,
}

impl Round<'_> {
    /// Takes a step, or returns it pending if it has to wait for the tasks of its service.
    pub(super) fn take(&self, step: &ReleaseStep) -> Result<Decision<ReleaseStep>, ApiError> {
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

    /// Stores how the step at this position was taken, or that it was refused.
    pub(super) fn record(
        &mut self,
        at: usize,
        taken: Result<Decision<ReleaseStep>, ApiError>,
    ) -> Option<Vec<Change>> {
        let steps = self.release.steps_mut();
        match taken {
            Ok(Decision { changes, outcome }) => {
                steps.set(at, outcome);
                self.took_step = true;
                Some(changes)
            }
            Err(error) => {
                steps.update(at, |step| fail(step, &error.to_string()));
                None
            }
        }
    }
}

/// Returns the rights that the author of a release has now.
pub(super) fn author_scope(state: &State, release: &StackRelease) -> Result<Scope, ReleaseError> {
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
