//! Takes one step of a release, with the functions that decide a user's own requests.

use crate::error::ApiError;
use crate::image::registry_login;
use crate::image::registry_login::NewId;
use crate::release::{meanwhile, members, step_tasks, versions};
use crate::service;
use crate::service::NetworkOrder;
use weft_core::caller::Scope;
use weft_core::images::registry_logins;
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::{admission, orchestrator, store, upgrade};
use weft_deploy::plan::{ended_in_failure, is_paused, is_repeated, is_replaced};
use weft_proto::command::{Change, Command};
use weft_proto::migrate::Migration;
use weft_proto::object::{
    Direction, JobRun, Object, ReleaseStep, Service, StackRelease, StepAction, StepGoal, StepState,
    UpdateState,
};
use weft_proto::spec::ServiceSpec;
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, ServiceId};

/// Writes services with the rights of a release's author.
#[derive(Clone, Copy)]
pub(super) struct Writer<'a> {
    pub(super) scope: &'a Scope,
    pub(super) now: Timestamp,
    pub(super) new_id: NewId<'a>,
}

impl Writer<'_> {
    /// Returns the changes of a step, and the step as it is afterwards. It has failed if another command
    /// has changed its service meanwhile. Unlike a refusal, no other step can mend that.
    pub(super) fn take(
        self,
        state: &State,
        release: &StackRelease,
        step: &ReleaseStep,
    ) -> Result<Decision<ReleaseStep>, ApiError> {
        let old = members::named(state, &release.stack, &step.spec.name);
        if let Some(failed) = meanwhile::check_step(release, step, old) {
            return Ok(Decision { changes: Vec::new(), outcome: failed });
        }
        let step = &mut step.clone();
        if let Some(old) = old {
            meanwhile::catch_up(step, &old.spec);
        }
        versions::keep_unchanged(state, release, step);
        let mut taken = ReleaseStep { state: StepState::Applied, since: self.now, ..step.clone() };
        // Labels that the service has got since the release began are no change of this step.
        if let Some((before, old)) = taken.before.as_mut().zip(old) {
            members::add_kept_labels(before, &old.spec);
        }
        let (action, changes) = match (step.goal, old) {
            (StepGoal::Stop, Some(old)) if !old.stopped => {
                taken.stopped = true;
                (
                    StepAction::Stop,
                    service::switch(state, self.scope, old.id.as_str(), true)?.changes,
                )
            }
            (StepGoal::Remove, Some(old)) => {
                (StepAction::Remove, service::remove(state, self.scope, old.id.as_str())?.changes)
            }
            (StepGoal::Leave | StepGoal::Stop | StepGoal::Remove, _) => {
                (StepAction::Keep, Vec::new())
            }
            (StepGoal::Deploy, old) => {
                let (action, written) = self.deploy(state, release, step, old)?;
                taken.id = written.outcome.id;
                taken.spec = written.outcome.spec;
                taken.stopped = false;
                (action, written.changes)
            }
        };
        upgrade::check_changes(state, &changes)?;
        Ok(Decision { changes, outcome: ReleaseStep { action, ..taken } })
    }

    /// Returns the state after some changes.
    pub(super) fn apply(self, state: &State, changes: &[Change]) -> Result<State, ApiError> {
        let id = CommandId::from_entropy((self.new_id)());
        let command = Command { id, at: self.now, changes: changes.to_vec(), actor: None };
        let applied = store::apply(state, state.index() + 1, &command);
        applied.result?;
        Ok(applied.state)
    }

    fn deploy(
        self,
        state: &State,
        release: &StackRelease,
        step: &ReleaseStep,
        old: Option<&Service>,
    ) -> Result<(StepAction, Decision<Service>), ApiError> {
        let direction = release.direction();
        let stopped = old.is_some_and(|old| old.stopped) && !step.stopped;
        let (mut action, mut written) = match old {
            None => {
                (StepAction::Create, self.create(state, release, &revived(state, release, step))?)
            }
            Some(old) if replaces(release, step, old) => {
                let removal = service::remove(state, self.scope, old.id.as_str())?.changes;
                let spec = replacement(state, step, old);
                let mut created = self.create(&self.apply(state, &removal)?, release, &spec)?;
                created.changes.splice(0..0, removal);
                (StepAction::Replace, created)
            }
            Some(old) => match direction {
                Direction::Forward => self.update(state, step, old)?,
                Direction::RollbackByUser | Direction::UndoAfterFailure => {
                    self.restore(state, release, step, old)?
                }
            },
        };
        if written.outcome.stopped != stopped {
            let switch = if stopped { orchestrator::stopped } else { orchestrator::started };
            amend(&mut written, |service| *service = switch(service));
            action = if stopped { action } else { StepAction::Start };
        }
        if direction != Direction::Forward && action != StepAction::Keep {
            // A scheduled job goes on with its run, and no other one starts.
            let is_new = |run: &JobRun| step.runs_once() || run.started == Timestamp::default();
            amend(&mut written, |service| {
                service.run.iter_mut().filter(|run| is_new(run)).for_each(|run| run.closed = true);
                if direction == Direction::UndoAfterFailure
                    && let Some(update) = &mut service.update
                {
                    update.message = format!("release {} has failed", release.number);
                }
            });
        }
        // Whether a failed release may be undone has been decided as a whole.
        if direction != Direction::UndoAfterFailure {
            service::data_check::check(state, old, &mut written, is_forced(release, step, old))?;
        }
        // The login was stored under the ID that the service had then, or before it had one.
        let image = step.spec.task.image.as_ref().filter(|_| written.outcome.id != step.id);
        let sent =
            image.and_then(|it| registry_logins::of_service(state, step.id, &it.reference)?.data());
        Ok((
            action,
            registry_login::with_login(state, self.scope, written, old, sent, self.new_id)?,
        ))
    }

    fn create(
        self,
        state: &State,
        release: &StackRelease,
        spec: &ServiceSpec,
    ) -> Result<Decision<Service>, ApiError> {
        // The users of a stack can make any release fail, and must get nothing back by that.
        let is_limited = release.direction() == Direction::UndoAfterFailure
            && state.is_confined(release.stack.as_str());
        let scope = if is_limited { &Scope::stack(release.stack.clone()) } else { self.scope };
        let id = ServiceId::from_entropy((self.new_id)());
        service::create_as(state, scope, id, &spec.into(), NetworkOrder::AsGiven, false)
    }

    fn update(
        self,
        state: &State,
        step: &ReleaseStep,
        old: &Service,
    ) -> Result<(StepAction, Decision<Service>), ApiError> {
        let mut spec = members::restarted_like(&step.spec, &old.spec);
        let is_same = spec == old.spec;
        let has_failed = is_repeated(old, step.awaited)
            && ended_in_failure(old, &step_tasks::tasks(state, old.id));
        let action = match (is_same, has_failed) {
            (false, _) => StepAction::Update,
            (true, _) if is_paused(old) => StepAction::Resume,
            (true, true) => StepAction::Restart,
            (true, false) if step.unproven_before && !old.spec.mode.is_job() && !old.stopped => {
                StepAction::Resume
            }
            (true, false) => return Ok(unchanged(old)),
        };
        // Its running tasks may have failed by their answers, and get a new start as those that exit do.
        let has_errors = action == StepAction::Resume
            && state.service_routes(old.id).is_some()
            && state.tasks_of_service(old.id).any(|it| it.is_wanted() && it.spec == old.spec.task);
        if has_failed || has_errors {
            spec.task.force_update = spec.task.force_update.saturating_add(1);
        }
        // The request still has to ask for the removal of labels.
        members::add_kept_labels(&mut spec, &step.spec);
        let (target, order) = (old.id.as_str(), NetworkOrder::AsGiven);
        let mut written = service::update_as(state, self.scope, target, 0, &(&spec).into(), order)?;
        // A change of the replicas alone is taken for scaling, which resumes nothing.
        if is_paused(&written.outcome) {
            let scaled = &written.outcome;
            let same = admission::update(state, self.scope, scaled, scaled.spec.clone())?;
            amend(&mut written, |service| *service = orchestrator::updated(state, service, same));
        }
        Ok((action, written))
    }

    fn restore(
        self,
        state: &State,
        release: &StackRelease,
        step: &ReleaseStep,
        old: &Service,
    ) -> Result<(StepAction, Decision<Service>), ApiError> {
        let mut spec = members::scaled_like(&step.spec, &old.spec);
        if release.direction() == Direction::UndoAfterFailure
            && let Some(failed) =
                release.services.named(&old.spec.name).filter(|it| it.id == old.id)
        {
            // The failed release's own scaling is undone too, unless a user has scaled since.
            spec.mode = if failed.spec.mode == old.spec.mode { step.spec.mode } else { spec.mode };
            admission::automatic_rollback(state, old, spec.clone())?;
        }
        let action = match (spec == old.spec, is_paused(old)) {
            (true, false) => return Ok(unchanged(old)),
            (true, true) => StepAction::Resume,
            (false, _) => StepAction::Update,
        };
        members::add_kept_labels(&mut spec, &step.spec);
        Ok((action, service::restore(state, self.scope, old, spec)?))
    }
}

/// Checks whether a step creates its service anew.
pub(super) fn replaces(release: &StackRelease, step: &ReleaseStep, old: &Service) -> bool {
    let awaited = step.awaited || release.goes_back();
    step.goal == StepGoal::Deploy && is_replaced(&old.spec, step.spec.mode.is_job(), awaited)
}

/// Returns the spec of a service that is created anew in place of `old`, whose labels it keeps.
fn replacement(state: &State, step: &ReleaseStep, old: &Service) -> ServiceSpec {
    // Until the upgrade is finalized, `old` may not have the labels that it needs yet.
    let migration = state.cluster().and_then(|cluster| Migration::of(cluster));
    let owner = weft_core::shared_network::owner(state, &old.spec).map(|owner| &**owner);
    let migrated = migration.and_then(|migration| migration.migrated(old, owner));
    let mut spec = step.spec.clone();
    members::add_kept_labels(&mut spec, &migrated.as_ref().unwrap_or(old).spec);
    spec
}

/// Returns the spec of a service that a step creates. One that a rollback brings back has the kept labels
/// with which it was last seen, which the release that is restored may be too old to have.
fn revived(state: &State, release: &StackRelease, step: &ReleaseStep) -> ServiceSpec {
    let mut spec = step.spec.clone();
    if release.goes_back() {
        let releases = state.releases_of(release.stack.as_str());
        let mut steps = releases.iter().rev().filter_map(|it| it.step(&spec.name));
        if let Some(removal) = steps.find(|it| it.goal == StepGoal::Remove) {
            members::add_kept_labels(&mut spec, &removal.spec);
        }
    }
    spec
}

fn unchanged(service: &Service) -> (StepAction, Decision<Service>) {
    (StepAction::Keep, Decision { changes: Vec::new(), outcome: service.clone() })
}

/// Changes the service that a transaction writes.
fn amend(written: &mut Decision<Service>, change: impl FnOnce(&mut Service)) {
    change(&mut written.outcome);
    for change in &mut written.changes {
        if let Change::Put { object: Object::Service(service), .. } = change {
            service.clone_from(&written.outcome);
            return;
        }
    }
    written.changes.push(Change::update(written.outcome.clone()));
}

/// Checks whether the `--force` of a release is meant for a service. It is not if the mounts of another
/// one explain it: its user has not been told what the image of this one does to its data.
fn is_forced(release: &StackRelease, step: &ReleaseStep, old: Option<&Service>) -> bool {
    let update = old.and_then(|old| old.update.as_ref());
    let has_failed = update.is_some_and(|it| it.state != UpdateState::Completed);
    let keeps_mounts = old.is_some_and(|old| {
        let before = &old.spec.task;
        let after = &step.spec.task;
        before.mounts == after.mounts && before.template_labels == after.template_labels
    });
    let is_for_another = keeps_mounts && !has_failed && release.steps().any_remounts();
    release.force && (release.goes_back() || !is_for_another)
}
