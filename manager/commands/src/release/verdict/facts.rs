//! Derives what the rules need to know about a step.

use crate::release::verdict::closed_port::ClosedPort;
use crate::release::verdict::joiners::Joiners;
use crate::release::{members, step_tasks};
use std::time::Duration;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_deploy::plan::is_paused;
use weft_deploy::progress;
use weft_deploy::progress::{Goal, Progress};
use weft_deploy::replica::{self, MIN_RUN, ended_badly};
use weft_proto::object::{
    ReleaseState, ReleaseStep, Role, Service, StackRelease, Task, UpdateState,
};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// What is known about a step whose service still has the spec that the step gave it.
pub(super) struct Facts<'a> {
    pub(super) state: &'a State,
    pub(super) release: &'a StackRelease,
    pub(super) step: &'a ReleaseStep,
    pub(super) service: &'a Service,
    pub(super) now: Timestamp,
    /// Its tasks of all specs, except those on nodes that are down.
    pub(super) tasks: Vec<&'a Task>,
    /// The state of its rolling update, unless that had ended before the step.
    pub(super) update: Option<UpdateState>,
    /// How long a task must run before it may exit with 0.
    min_run: Duration,
    /// How many replicas are up to date.
    pub(super) progress: Progress,
    /// Set if no running task listens where it has to.
    pub(super) closed_port: Option<ClosedPort<'a>>,
    /// The services that use its network.
    pub(super) joiners: Joiners<'a>,
}

impl<'a> Facts<'a> {
    pub(super) fn derive(
        state: &'a State,
        release: &'a StackRelease,
        step: &'a ReleaseStep,
        service: &'a Service,
        now: Timestamp,
    ) -> Self {
        let tasks = step_tasks::tasks(state, service.id);
        let min_run = min_run(state, release, step, service, &tasks);
        let update = update_state(step, service);
        let mut dependencies = release.steps().iter().flat_map(|other| &other.after);
        let goal = Goal {
            wanted: orchestrator::count(state, service).wanted,
            since: step.since,
            update,
            patient: step.awaited,
            min_run: Some(min_run),
            is_dependency: dependencies.any(|it| it.waits && it.service == step.spec.name),
            shortage: step.shortage,
        };
        let mut progress = progress::evaluate(service, tasks.iter().copied(), &goal);
        let closed_port = ClosedPort::find(state, release, step, service, &tasks);
        let joiners = Joiners::of(state, release, step, service);
        let waits = closed_port.map(|it| format!("{}: waiting until it listens", it.task.name()));
        progress.reasons.extend(waits);
        Facts {
            state,
            release,
            step,
            service,
            now,
            tasks,
            update,
            min_run,
            progress,
            closed_port,
            joiners,
        }
    }

    /// Returns the tasks that are up to date, and run or have completed.
    pub(super) fn done(&self) -> impl Iterator<Item = &'a Task> {
        self.tasks.iter().copied().filter(|task| self.progress.done.contains(&task.id))
    }

    /// Returns those of them that run.
    pub(super) fn ready(&self) -> impl Iterator<Item = &'a Task> {
        self.done().filter(|task| task.status.state == TaskState::Running)
    }

    /// Checks whether a task has ended, and should not have.
    pub(super) fn has_ended_badly(&self, task: &Task) -> bool {
        ended_badly(task, &self.tasks, self.min_run)
    }
}

/// The service has the step's spec, so even a rollback leads there.
fn update_state(step: &ReleaseStep, service: &Service) -> Option<UpdateState> {
    let update = service.update.as_ref()?;
    let has_paused_since = is_paused(service) && update.ended >= Some(step.since);
    (!update.state.has_ended() || has_paused_since).then_some(update.state)
}

/// Like [`replica::min_run`], but the tasks of a failed release are no standard.
fn min_run(
    state: &State,
    release: &StackRelease,
    step: &ReleaseStep,
    service: &Service,
    tasks: &[&Task],
) -> Duration {
    let usual = replica::min_run(service, tasks);
    let has_worked = || {
        state.releases_of(release.stack.as_str()).iter().any(|it| {
            it.state == ReleaseState::Succeeded
                && it.step(&step.spec.name).is_some_and(|old| {
                    !old.has_run && old.spec.task.restart == step.spec.task.restart
                })
        })
    };
    if step.unproven_before && step.role() != Role::OneShot && !release.goes_back() && has_worked()
    {
        usual.max(MIN_RUN)
    } else if step.before.is_some()
        && !step.replaces_tasks()
        && release.steps().iter().any(members::changes_spec)
    {
        // It exits as it did before, which is not what this release is about.
        Duration::ZERO
    } else {
        usual
    }
}

/// Checks whether a service has run its command to the end, as it is meant to.
pub(in crate::release) fn has_completed(
    state: &State,
    release: &StackRelease,
    step: &ReleaseStep,
    service: &Service,
) -> bool {
    let tasks = step_tasks::tasks(state, service.id);
    tasks.iter().any(|it| {
        service.is_completed_by(it)
            && !ended_badly(it, &tasks, min_run(state, release, step, service, &tasks))
    })
}
