//! Applies a new spec to a service, and starts the rolling update, rollback or job run that follows
//! from it. The leader fills in the times.

use crate::admission::Admitted;
use crate::orchestrator::job_slots;
use crate::secret_or_config::{set_versions, version_of};
use crate::store::State;
use std::collections::BTreeMap;
use weft_proto::object::{JobRun, Meta, Service, UpdateState, UpdateStatus};
use weft_proto::spec::ServiceSpec;
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, window};

/// The service has no previous spec, with the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("there is no previous spec: {0}")]
pub struct NoPrevious(pub &'static str);

/// Returns a new service, without addresses and ports yet.
pub fn created(id: ServiceId, spec: Admitted) -> Service {
    let spec = spec.into_spec();
    let mut service = Service {
        meta: Meta::default(),
        id,
        vips: BTreeMap::new(),
        ports: Vec::new(),
        run: first_run(&spec),
        runs: Vec::new(),
        routes: None,
        spec_version: None,
        followed: None,
        dump_authors: BTreeMap::new(),
        docker: None,
        generation: Default::default(),
        spec,
        previous: None,
        update: None,
        stopped: false,
    };
    window::mirror_labels(&mut service, None);
    service
}

/// Puts a spec into a service, with all that is stored along with it.
pub(super) fn with_stored_spec(service: Service, spec: ServiceSpec) -> Service {
    let replaced = (service.spec != spec).then(|| service.spec.clone());
    let mut service = service.with_spec(spec);
    if let Some(replaced) = replaced {
        window::mirror_labels(&mut service, Some(&replaced));
    }
    service
}

/// Returns the run that a new job begins with. That of a scheduled job is closed, so nothing starts
/// before its time, also under a leader of the previous release.
pub fn first_run(spec: &ServiceSpec) -> Option<JobRun> {
    let waiting = JobRun { closed: true, scheduled: Some(Timestamp::default()), ..JobRun::new(0) };
    spec.mode.is_job().then(|| if spec.schedule.is_some() { waiting } else { JobRun::new(1) })
}

/// Returns the run of a job that starts immediately, in place of its current one.
pub fn next_run(job: &Service) -> JobRun {
    JobRun::new(job.run.map_or(1, |run| run.iteration.saturating_add(1)))
}

/// Returns the run of a job after a change of its spec. A change to what its tasks run starts a new
/// run, unless the job has a schedule, in which case the next scheduled run uses it.
fn run_after_change(state: &State, old: &Service, spec: &ServiceSpec) -> Option<JobRun> {
    let mut run = old.run.unwrap_or(JobRun::new(0));
    if *spec == old.spec {
        return Some(run);
    }
    if spec.schedule.is_none() && !spec.task.keeps_tasks_of(&old.spec.task) {
        return Some(next_run(old));
    }
    if spec.schedule != old.spec.schedule {
        run.scheduled = spec.schedule.as_ref().map(|_| Timestamp::default());
    }
    run.closed = match &spec.schedule {
        Some(_) => job_slots::is_over(state, old),
        // The limit of attempts goes with the schedule, so a failed run would be repeated without end.
        None => {
            let has_ended = old.spec.schedule.is_some() && job_slots::is_over(state, old);
            (run.closed || has_ended) && spec.mode == old.spec.mode
        }
    };
    // A job that has never run has no run to go on with.
    Some(if old.awaits_first_run() && !run.closed { next_run(old) } else { run })
}

fn begun(state: UpdateState, message: &str, restart_from: Option<u64>) -> Option<UpdateStatus> {
    Some(UpdateStatus {
        state,
        started: Timestamp::default(),
        ended: None,
        message: message.to_owned(),
        restart_from,
        automatic: false,
        forced: false,
        shortage: 0,
        superseded: false,
    })
}

/// Returns the service with a new spec, with an update started if its tasks change, and with the
/// spec that a rollback returns to. An equivalent spec changes nothing.
pub fn updated(state: &State, old: &Service, spec: impl Into<Admitted>) -> Service {
    with_spec(state, old, spec.into().into_spec())
}

fn with_spec(state: &State, old: &Service, spec: ServiceSpec) -> Service {
    let spec = spec.written_like(&old.spec);
    let mut service = old.clone();
    if spec.mode.is_job() {
        // A forced update starts a run immediately. A lower count comes with an earlier spec, or from a
        // client that omits it, and neither is a reason to run before the scheduled time.
        let (count, before) = (spec.task.force_update, old.spec.task.force_update);
        let forced = if spec.schedule.is_some() { count > before } else { count != before };
        service.run =
            if forced { Some(next_run(old)) } else { run_after_change(state, old, &spec) };
    }
    let rolls = spec.task != old.spec.task;
    let restart_from = set_previous(&mut service, &spec);
    let paused = old
        .update
        .as_ref()
        .map(|status| status.state)
        .filter(|state| matches!(state, UpdateState::Paused | UpdateState::RollbackPaused));
    let only_scaled = paused.is_some()
        && spec != old.spec
        && spec == ServiceSpec { mode: spec.mode, ..old.spec.clone() };
    if spec.mode.is_job() {
        // A job has runs instead of updates.
    } else if rolls {
        service.update = begun(UpdateState::Updating, "", restart_from);
    } else if let (Some(paused), false) = (paused, only_scaled) {
        let resumed =
            if paused.is_rollback() { UpdateState::RollingBack } else { UpdateState::Updating };
        service.update = begun(resumed, "resumed", restart_from);
    } else if let (Some(_), true, Some(update)) = (paused, only_scaled, &mut service.update) {
        // Do not report the earlier pause as the outcome of this scaling.
        update.ended = None;
    }
    if spec != old.spec {
        supersede_update(&mut service);
    }
    with_stored_spec(service, spec)
}

/// Records that the status of a service's update is not the outcome of the request that changes it
/// now. An update that is still in progress is, since it has the same goal.
pub fn supersede_update(service: &mut Service) {
    if let Some(update) = &mut service.update
        && update.state != UpdateState::Updating
    {
        update.superseded = true;
    }
}

/// Sets the spec that a rollback returns to, for a service that is about to get `spec`. Returns
/// [`UpdateStatus::restart_from`] for the update that this starts or resumes.
fn set_previous(service: &mut Service, spec: &ServiceSpec) -> Option<u64> {
    // The number of replicas is not part of a rollback.
    let content = service.spec.restored(spec);
    if content == service.spec {
        return service.restart_from();
    }
    let update = service.update.as_ref().map(|status| status.state);
    let unfinished = matches!(update, Some(UpdateState::Updating | UpdateState::Paused));
    // A spec whose update never completed is no target for a rollback. But the failure of another
    // change must not bring back a password that was being replaced.
    let follows_replacement = update == Some(UpdateState::Updating)
        && is_replacement(service)
        && !differs_only_in_versions(&service.spec, &content);
    if unfinished && service.fallback_spec().is_some() && !follows_replacement {
        return None;
    }
    let count = service.spec.task.force_update;
    let settled = service.restart_from().filter(|_| unfinished).unwrap_or(count);
    if service.previous.is_some() && content.with_force_update(count) == service.spec {
        return Some(settled);
    }
    service.previous = Some(Box::new(match settled == count {
        true => service.spec.clone(),
        false => service.spec.with_force_update(settled),
    }));
    None
}

fn differs_only_in_versions(one: &ServiceSpec, other: &ServiceSpec) -> bool {
    let mut one = other.restored(one);
    set_versions(&mut one, |file| version_of(&other.task, file.secret_or_config));
    one == *other
}

/// Checks whether the last change of a service only gave it other versions of secrets or configs.
fn is_replacement(service: &Service) -> bool {
    service.fallback_spec().is_some_and(|it| differs_only_in_versions(it, &service.spec))
}

/// Returns the service with new versions of the secrets and configs it uses, which starts a rolling
/// update. A job continues its run, and new tasks get the new versions.
///
/// If another change is under way, a rollback still undoes that one, and keeps the new versions.
pub fn refreshed(state: &State, old: &Service, spec: impl Into<Admitted>) -> Service {
    let spec = spec.into().into_spec();
    let update = old.update.as_ref().map(|status| status.state);
    let is_unfinished = matches!(update, Some(UpdateState::Updating | UpdateState::Paused));
    let is_changing =
        state.updating_release(old).is_some() || is_unfinished && !is_replacement(old);
    let is_job = spec.mode.is_job();
    let previous = old.fallback_spec().filter(|_| is_changing || is_job).map(|previous| {
        let mut previous = previous.clone();
        set_versions(&mut previous, |file| {
            let id = file.secret_or_config;
            version_of(&spec.task, id).filter(|new| Some(*new) != version_of(&old.spec.task, id))
        });
        Box::new(previous)
    });
    let service =
        if is_job { with_stored_spec(old.clone(), spec) } else { with_spec(state, old, spec) };
    Service { previous: previous.or(service.previous), ..service }
}

/// Returns the spec that a rollback returns to.
///
/// # Errors
/// If it has no previous spec.
pub fn rollback_target(old: &Service) -> Result<ServiceSpec, NoPrevious> {
    let update = old.update.as_ref().map(|status| status.state);
    let Some(previous) = old.previous.as_deref() else {
        let reason = match update {
            Some(state) if state.is_rollback() => "it was rolled back already",
            Some(_) | None => "it was not changed since it was created",
        };
        return Err(NoPrevious(reason));
    };
    Ok(old.spec.rollback_target(previous))
}

/// Returns the service with a rollback to its [`rollback_target`] started.
pub fn rolled_back(state: &State, old: &Service, target: Admitted) -> Service {
    let update = old.update.as_ref().map(|status| status.state);
    let mut service = with_stored_spec(old.clone(), target.into_spec());
    // Toggles between two specs whose updates completed; forgets one that did not.
    let succeeded = match update {
        None | Some(UpdateState::Completed | UpdateState::RollbackCompleted) => true,
        Some(
            UpdateState::Updating
            | UpdateState::Paused
            | UpdateState::RollingBack
            | UpdateState::RollbackPaused,
        ) => false,
    };
    service.previous =
        (succeeded || old.restart_from().is_some()).then(|| Box::new(old.spec.clone()));
    if service.spec.mode.is_job() {
        service.run = run_after_change(state, old, &service.spec);
    } else {
        service.update = begun(UpdateState::RollingBack, "requested by a user", None);
    }
    service
}
