//! Lets a deployment take the place of a running one whose changes it all replaces. Pure.
//!
//! The replaced release never gets a verdict, so a failure must go back to what that has found.

use crate::release::members::{changes_spec, same_content};
use weft_core::orchestrator;
use weft_core::secret_or_config::version_of;
use weft_core::store::State;
use weft_core::volumes::quorum;
use weft_proto::object::{
    ReleaseKind, ReleaseState, ReleaseStep, StackRelease, StepAction, StepGoal, StepState,
};
use weft_proto::spec::RestartCondition;

/// Checks whether `next` replaces all changes of a release, and nothing depends on how those end.
pub(super) fn replaces(state: &State, next: &StackRelease, release: &StackRelease) -> bool {
    let is_plain = |it: &StackRelease| it.kind == ReleaseKind::Deploy && it.canary.is_none();
    let is_replaced = |step: &ReleaseStep| {
        next.services.named(&step.spec.name).is_some_and(|later| overwrites(later, step))
            && may_be_cut_short(state, step)
    };
    let steps = &release.services;
    is_plain(next)
        && is_plain(release)
        && !release.goes_back()
        && steps.iter().any(ReleaseStep::has_acted)
        && steps.iter().all(|step| step.state != StepState::Failed)
        && steps.iter().filter(|step| step.has_acted() || changes_spec(step)).all(is_replaced)
}

/// Checks whether a `later` step writes the service again, and needs nothing that `step` brings.
fn overwrites(later: &ReleaseStep, step: &ReleaseStep) -> bool {
    let (task, old) = (&step.spec.task, step.before.as_ref().map(|it| &it.task));
    let keeps_new_version = task.files.iter().any(|file| {
        later.keeps_versions.contains(&file.secret_or_config)
            && old.and_then(|old| version_of(old, file.secret_or_config)) != Some(file.version)
    });
    let tags = later.spec.task.image.as_ref().zip(task.image.as_ref());
    let keeps_new_digest = later.keeps_digest
        && tags.is_some_and(|(one, other)| one.reference == other.reference)
        && old.is_some_and(|old| old.image != task.image);
    later.goal == StepGoal::Deploy
        && !same_content(&later.spec, &step.spec)
        && !keeps_new_version
        && !keeps_new_digest
}

/// Checks whether a step can be left half done, and be undone later. One that may migrate or set up
/// data cannot, and a member of a quorum must be back before the next one stops.
fn may_be_cut_short(state: &State, step: &ReleaseStep) -> bool {
    let has_data = state
        .service(step.id)
        .is_some_and(|it| orchestrator::exclusive_data_of_service(state, it).is_some());
    let leaves_data_alone = match &step.before {
        Some(old) => !step.remounts() && (!has_data || old.task.image == step.spec.task.image),
        // Any other new service may turn out to be a one-shot command.
        None => !has_data && step.spec.task.restart.condition == RestartCondition::Any,
    };
    step.goal == StepGoal::Deploy
        && !matches!(step.action, StepAction::Replace | StepAction::Start)
        && !step.staged
        && !step.runs_once()
        && !step.has_run
        && leaves_data_alone
        && quorum::peers(state, step.id).is_empty()
}

/// The releases whose place another one has taken, directly or through each other, newest first.
pub(super) struct Replaced<'a>(Vec<&'a StackRelease>);

impl<'a> Replaced<'a> {
    pub(super) fn by(state: &'a State, release: &StackRelease) -> Self {
        let mut replaced: Vec<&'a StackRelease> = Vec::new();
        for earlier in state.releases_of(release.stack.as_str()).into_iter().rev() {
            if !earlier.started || earlier.number >= release.number {
                continue;
            }
            let next = replaced.last().copied().unwrap_or(release);
            if earlier.state != ReleaseState::Superseded || !replaces(state, next, earlier) {
                break;
            }
            replaced.push(earlier);
        }
        Replaced(replaced)
    }

    /// Returns the step with which they have begun to change the service of `step`.
    pub(super) fn first_change(&self, step: &ReleaseStep) -> Option<&'a ReleaseStep> {
        let releases = self.0.iter().copied().rev();
        releases.filter_map(|it| it.services.named(&step.spec.name)).find(|it| it.has_acted())
    }

    /// Returns the step whose `before` a failure of `step` goes back to, in place of its own. There is
    /// none if the stack had no services, or if another command has changed this one since.
    pub(super) fn way_back(&self, step: &ReleaseStep) -> Option<&'a ReleaseStep> {
        self.0.last()?.services.iter().find(|it| it.before.is_some())?;
        let steps = self.0.iter().copied().filter_map(|it| it.services.named(&step.spec.name));
        let (mut found, mut first) = (step.before.as_ref(), None);
        for earlier in steps.filter(|it| it.has_acted()) {
            if !same_content(&earlier.spec, found?) {
                return None;
            }
            (found, first) = (earlier.before.as_ref(), Some(earlier));
        }
        first
    }
}
