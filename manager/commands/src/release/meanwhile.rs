//! Notices what other commands have done to a service while a release has waited, so that no step
//! overwrites that. Pure.
//!
//! A client reads the service, the managers store the release, it starts, and the step is taken. Each of
//! these compares the service with what the one before has found.

use crate::error::ApiError;
use crate::release::history::{History, fail, was_ahead};
use crate::release::{members, step_tasks};
use weft_core::secret_or_config::{set_versions, version_of};
use weft_core::store::State;
use weft_proto::object::{
    Direction, FOLLOW_TAG_LABEL, ReleaseKind, ReleaseStep, Service, StackRelease, StepAction,
    StepGoal, StepState,
};
use weft_proto::spec::{Mode, ServiceSpec};

const CREATED: &str = "another command has created a service of that name meanwhile, so the release leaves it as it is";
const REMOVED: &str =
    "another command has removed it meanwhile, so the release does not create it again";

/// Refuses a spec for which the client has copied settings from an outdated version of its service. The
/// client then reads that again. A release has kept those settings too, so its writes do not count.
pub(super) fn check_seen(history: &History, service: &Service, seen: u64) -> Result<(), ApiError> {
    let found = service.spec_version.unwrap_or(service.meta.version);
    let is_released = || {
        let last = history.releases.iter().rfind(|it| it.started && it.kind != ReleaseKind::Manual);
        last.and_then(|it| it.step(&service.spec.name)).is_some_and(|step| {
            step.has_acted() && members::same_content(&members::written_spec(step), &service.spec)
        })
    };
    if found <= seen || is_released() {
        return Ok(());
    }
    Err(ApiError::Outdated { name: service.spec.name.clone(), found, expected: seen })
}

/// Records in a release that is about to be stored how its services are now.
pub(super) fn record(state: &State, waiting: &mut StackRelease) {
    let stack = &waiting.stack;
    waiting.services.update_all(|step| {
        let Some(service) = members::named(state, stack, &step.spec.name) else { return };
        step.id = service.id;
        // A leader of the previous release would take it for the spec at the start.
        if state.is_finalized() {
            step.before = Some(service.spec.clone());
            step.unproven_before = !step_tasks::is_rolled_out(state, service);
        }
    });
}

/// Fails the steps of a release that has just `started`, if their services were changed while it was
/// `waiting`, and not by the releases before it.
pub(super) fn check_queue(state: &State, waiting: &StackRelease, started: &mut StackRelease) {
    let mut earlier = state.releases_of(waiting.stack.as_str());
    earlier.retain(|it| it.started);
    let ahead: Vec<_> = earlier.iter().filter(|it| was_ahead(it, waiting)).collect();
    started.services.update_all(|step| {
        let name = step.spec.name.clone();
        let service = members::named(state, &waiting.stack, &name);
        let turn = Turn { step, service, goes_back: waiting.goes_back() };
        let is_new = service.is_some_and(|it| it.meta.created_at > waiting.meta.created_at);
        // A rollback of 0.6.0 has the IDs that the services had in its target.
        let has_known = |found: &ReleaseStep| turn.has_id_of(found) || turn.goes_back && !is_new;
        let conflict = match waiting.services.named(&name) {
            _ if turn.overwrites_nothing() => None,
            // It was stored before the upgrade was finalized.
            Some(found) if found.before.is_none() && has_known(found) => None,
            Some(found) => {
                let steps = ahead.iter().flat_map(|it| [&it.services, &it.undo]);
                let taken: Vec<_> =
                    steps.filter_map(|it| it.named(&name)).filter(|it| it.has_acted()).collect();
                let is_known =
                    turn.is_as_found_by(found) || taken.iter().any(|it| turn.is_as_left_by(it));
                if turn.undoes_scaling_since(found, &taken) {
                    Some(turn.describe(found, found.before.as_ref()))
                } else if is_known && !taken.last().is_some_and(|it| turn.is_undone_by_user(it)) {
                    None
                } else if let Some(last) = taken.last() {
                    Some(turn.describe(last, last.content()))
                } else {
                    Some(turn.describe(found, found.before.as_ref()))
                }
            }
            // The author cannot have meant to remove a service that did not exist yet.
            None => {
                let mut steps = earlier.iter().filter_map(|it| it.step(&name));
                (is_new && !steps.any(|it| turn.has_id_of(it))).then(|| CREATED.to_owned())
            }
        };
        if let Some(conflict) = conflict {
            fail(step, &conflict);
        } else if let Some(service) = service {
            catch_up(step, &service.spec);
        } else {
            (step.before, step.unproven_before) = (None, false);
        }
    });
}

/// Returns a pending step failed, if it would overwrite what another command has done to its service
/// since the release started. It has not acted then, so no rollback touches that service either.
pub(super) fn check_step(
    release: &StackRelease,
    step: &ReleaseStep,
    service: Option<&Service>,
) -> Option<ReleaseStep> {
    let turn = Turn { step, service, goes_back: release.goes_back() };
    if step.state != StepState::Pending || turn.overwrites_nothing() {
        return None;
    }
    let conflict = match release.direction() {
        Direction::Forward | Direction::RollbackByUser => {
            (!turn.is_as_found_by(step)).then(|| turn.describe(step, step.before.as_ref()))
        }
        Direction::UndoAfterFailure => {
            let undone = release.services.named(&step.spec.name)?;
            (!turn.is_as_left_by(undone)).then(|| turn.describe(undone, undone.content()))
        }
    }?;
    let mut failed = step.clone();
    fail(&mut failed, &conflict);
    Some(failed)
}

/// Gives a step the replicas, the digest and the order of networks that it keeps. They are no change of
/// the release, so its rollback keeps them too.
pub(super) fn catch_up(step: &mut ReleaseStep, current: &ServiceSpec) {
    // A staged service is written a second time, and a scaling after a step always stays.
    let keeps_replicas = step.keeps_replicas || step.state != StepState::Pending;
    let is_scaled = matches!(
        (step.spec.mode, current.mode),
        (Mode::Replicated { replicas: own }, Mode::Replicated { replicas }) if own != replicas
    );
    for spec in [&mut step.spec].into_iter().chain(&mut step.before) {
        if keeps_replicas && is_scaled {
            spec.mode = current.mode;
        }
        if step.keeps_digest {
            keep_digest(spec, current);
        }
    }
    if step.keeps_network_order {
        step.spec.keep_network_order_of(current);
    }
}

/// Takes over the digest that the service has for the same tag.
fn keep_digest(spec: &mut ServiceSpec, current: &ServiceSpec) {
    // Writing to the task spec copies it.
    if spec.task.image != current.task.image
        && let (Some(image), Some(current)) = (&mut spec.task.image, &current.task.image)
        && image.reference == current.reference
        && image.digest.is_some()
    {
        image.digest.clone_from(&current.digest);
        image.processors.clone_from(&current.processors);
        image.stored = current.stored;
    }
}

/// A step, and its service as it is now.
struct Turn<'a> {
    step: &'a ReleaseStep,
    service: Option<&'a Service>,
    goes_back: bool,
}

impl Turn<'_> {
    /// Checks whether the service already is as the step wants it.
    fn overwrites_nothing(&self) -> bool {
        match self.step.goal {
            StepGoal::Deploy => self.has(&self.step.spec),
            StepGoal::Leave => true,
            StepGoal::Stop | StepGoal::Remove => self.service.is_none(),
        }
    }

    fn is_as_found_by(&self, found: &ReleaseStep) -> bool {
        let Some(before) = &found.before else { return self.service.is_none() };
        self.has_id_of(found) && (self.has(before) || self.has_gone_back_by_itself(found, before))
    }

    fn is_as_left_by(&self, taken: &ReleaseStep) -> bool {
        if self.service.is_none() {
            return taken.action == StepAction::Remove;
        }
        let written = members::written_spec(taken);
        // A service that goes back by itself keeps its new update settings.
        let has_returned =
            |before: &ServiceSpec| self.has(before) || self.has(&written.restored(before));
        self.has_id_of(taken)
            && (self.has(&written)
                || taken.before.as_ref().is_some_and(has_returned)
                || self.has_gone_back_by_itself(taken, &written))
    }

    /// Checks whether a user has rolled back what a step has written, which also leaves a known spec.
    fn is_undone_by_user(&self, taken: &ReleaseStep) -> bool {
        let update = self.service.and_then(|service| service.update.as_ref());
        update.is_some_and(|it| it.state.is_rollback() && !it.automatic)
            && !self.has(&members::written_spec(taken))
    }

    /// Checks whether the step would undo a scaling that the `taken` steps have only carried along.
    fn undoes_scaling_since(&self, found: &ReleaseStep, taken: &[&ReleaseStep]) -> bool {
        let Some((service, before)) = self.service.zip(found.before.as_ref()) else { return false };
        self.undoes_scaling(&service.spec)
            && before.mode != service.spec.mode
            && taken.iter().all(|it| it.keeps_replicas)
    }

    /// Checks whether the step sets another number of replicas than the `current` one.
    fn undoes_scaling(&self, current: &ServiceSpec) -> bool {
        let step = self.step;
        step.goal == StepGoal::Deploy
            && !step.keeps_replicas
            && !self.goes_back
            && step.spec.mode != current.mode
    }

    fn has_id_of(&self, step: &ReleaseStep) -> bool {
        self.service.is_some_and(|service| service.id == step.id)
    }

    /// Checks whether an update that `step` has found unfinished was rolled back automatically, from the
    /// `failed` spec.
    fn has_gone_back_by_itself(&self, step: &ReleaseStep, failed: &ServiceSpec) -> bool {
        let Some(service) = self.service.filter(|_| step.unproven_before) else { return false };
        // Such a rollback leaves no previous spec, and only a change of what it restores stores one again.
        let is_only_scaled =
            || service.previous.is_none() && self.has(&failed.restored(&service.spec));
        service
            .update
            .as_ref()
            .is_some_and(|it| it.automatic && (!it.superseded || is_only_scaled()))
    }

    /// Checks whether the service has a spec, apart from what has its own rules or is kept by the step.
    fn has(&self, spec: &ServiceSpec) -> bool {
        let Some(current) = self.service.map(|service| &service.spec) else { return false };
        let step = self.step;
        let mut spec = spec.clone();
        set_versions(&mut spec, |file| version_of(&current.task, file.secret_or_config));
        if step.keeps_digest || current.labels.contains_key(FOLLOW_TAG_LABEL) {
            keep_digest(&mut spec, current);
        }
        members::same_content(&spec, current)
            && (!self.undoes_scaling(current) || spec.mode == current.mode)
    }

    /// Says how the service differs from the one of an `earlier` step, which had the `expected` spec.
    fn describe(&self, earlier: &ReleaseStep, expected: Option<&ServiceSpec>) -> String {
        let Some(service) = self.service else { return REMOVED.to_owned() };
        let Some(expected) = expected.filter(|_| self.has_id_of(earlier)) else {
            return CREATED.to_owned();
        };
        let current = &service.spec;
        let keys = weft_deploy::changes(&members::restarted_like(expected, current), current);
        format!(
            "another command has changed it meanwhile, so the release leaves it as it is: {}",
            keys.join(", ")
        )
    }
}
