//! Derives what the rules need to know about a step.

use crate::release::step_tasks;
use crate::release::verdict::closed_port::ClosedPort;
use crate::release::verdict::joiners::Joiners;
use crate::release::verdict::overview::Overview;
use crate::service::left_out_nodes;
use std::time::Duration;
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
    pub(super) overview: &'a Overview<'a>,
    pub(super) step: &'a ReleaseStep,
    pub(super) service: &'a Service,
    pub(super) now: Timestamp,
    /// Its tasks of all specs, except those on nodes that are down or left out.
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
        overview: &'a Overview<'a>,
        step: &'a ReleaseStep,
        service: &'a Service,
        now: Timestamp,
    ) -> Self {
        let (state, release) = (overview.state, overview.release);
        let (tasks, wanted) = step_tasks::judged(state, service);
        let min_run = min_run(overview, step, service, &tasks);
        let update = update_state(step, service);
        let goal = Goal {
            wanted,
            since: step.since,
            update,
            patient: step.awaited,
            min_run: Some(min_run),
            // That matters only if it has no task.
            is_dependency: wanted == 0 && overview.is_dependency(&step.spec.name),
            shortage: step.shortage,
            started_run: step.role() == Role::Job && step.has_acted(),
        };
        let mut progress = progress::evaluate(service, tasks.iter().copied(), &goal);
        let closed_port = ClosedPort::find(state, release, step, service, &tasks);
        let joiners = Joiners::of(overview, step, service);
        let waits = closed_port.map(|it| format!("{}: waiting until it listens", it.task.name()));
        progress.reasons.extend(waits);
        if service.spec.mode.is_global() && !progress.awaits_schedule {
            progress.warnings.extend(left_out_nodes::warnings(state, service));
        }
        Facts {
            state,
            release,
            overview,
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
    overview: &Overview<'_>,
    step: &ReleaseStep,
    service: &Service,
    tasks: &[&Task],
) -> Duration {
    // It is only ever compared with the time of such a task.
    if !tasks.iter().any(|task| task.status.state == TaskState::Complete) {
        return Duration::ZERO;
    }
    let (state, release) = (overview.state, overview.release);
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
    } else if step.before.is_some() && !step.replaces_tasks() && overview.changes_specs() {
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
    let min_run = min_run(&Overview::of(state, release), step, service, &tasks);
    tasks.iter().any(|it| service.is_completed_by(it) && !ended_badly(it, &tasks, min_run))
}
