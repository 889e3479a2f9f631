//! Decides the next step in the lifecycle of a task (a state machine). Pure.

use crate::task::{JobFailure, TaskHealth, final_status};
use std::path::PathBuf;
use weft_proto::object::{Task, TaskStatus};
use weft_proto::reason::{TaskMessage, TaskReason};
use weft_proto::spec::RestartCondition;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;
use weft_runtime::{ExitReason, TaskObservation};

/// All inputs for the decision about a task.
#[derive(Clone, Copy, Debug)]
pub struct TaskView<'a> {
    /// The task as the cluster has it: its spec, desired state and last known status.
    pub task: &'a Task,
    /// The latest state that this node reported or the cluster knows.
    pub reported: TaskState,
    /// The path of its network namespace, or an error message; `None` before the first round.
    pub netns: Option<&'a Result<PathBuf, String>>,
    /// What the other tasks in that namespace mean for it.
    pub sharing: Sharing,
    /// True when connection draining has timed out.
    pub drain_timed_out: bool,
    /// True when its network could not be configured for so long that the cluster should reschedule
    /// it.
    pub network_timed_out: bool,
    /// The state observed by the runtime; `None` if it does not have the task.
    pub seen: Option<&'a TaskObservation>,
    /// The result of its health checks.
    pub health: &'a TaskHealth,
    /// False if something was found about its ports since the last report.
    pub ports_reported: bool,
    /// True while a job runs for the task.
    pub busy: bool,
    /// True while that job pulls the task's image, which can be interrupted.
    pub pulls: bool,
    /// True if it was launched for a client, and has none.
    pub abandoned: bool,
    /// True if its process is gone, although the runtime observes it as running.
    pub vanished: bool,
    /// That has been reported.
    pub exit_reported: bool,
    /// True while it must stay down, because its container was stopped through the Docker API.
    pub held: bool,
    /// Why it failed to start, if it did.
    pub failure: Option<&'a JobFailure>,
    /// The current time.
    pub now: Timestamp,
}

/// How the other tasks in its network namespace hold a task back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sharing {
    /// They do not, or there are none.
    Free,
    /// It owns the namespace, and must not stop before the others have.
    HasJoiners,
    /// The owner runs, but has yet to become healthy, so it must not start.
    OwnerIsStarting,
    /// The owner does not run or is to stop, so it must not run either.
    OwnerIsDown,
}

impl Sharing {
    /// Says what a joiner that has not started waits for.
    pub fn wait_message(self, task: &Task) -> Option<TaskMessage> {
        let owner = &task.spec.options.network_owner.as_ref()?.service;
        let state = match self {
            Sharing::Free | Sharing::HasJoiners => return None,
            Sharing::OwnerIsStarting => "is healthy",
            Sharing::OwnerIsDown => "runs",
        };
        Some(format!("waiting until {owner}.1, whose network it uses, {state}").into())
    }
}

/// The next step for a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskStep {
    /// Do nothing until something changes.
    Wait,
    /// Prepare it in this network namespace, but do not start it.
    Prepare(PathBuf),
    /// Start it in this network namespace.
    Start(PathBuf),
    /// Stop it.
    Stop,
    /// Report this status, then ask for the next step.
    Report(TaskStatus),
}

/// Decides the next step for a task. A task that has terminated, on this node or according to the
/// cluster, is never started again: a restart is a new task, or the reconciler takes its end back.
pub fn next_step(view: &TaskView<'_>) -> TaskStep {
    if view.reported.is_terminal() {
        return match view.seen {
            Some(TaskObservation::Exited(_)) | None => TaskStep::Wait,
            // The cluster gave up on it while it was still running, or its start failed halfway.
            Some(
                TaskObservation::Prepared
                | TaskObservation::Starting
                | TaskObservation::Running { .. },
            ) => TaskStep::Stop,
        };
    }
    match view.task.desired {
        DesiredState::Running => towards_running(view),
        DesiredState::Shutdown | DesiredState::Remove => towards_shutdown(view),
    }
}

fn towards_shutdown(view: &TaskView<'_>) -> TaskStep {
    match view.seen {
        None if view.pulls => TaskStep::Stop,
        // A start is in progress; its result will be stopped.
        None if view.busy => TaskStep::Wait,
        None => TaskStep::Report(final_status::never_started(view.now)),
        Some(TaskObservation::Exited(exit)) => TaskStep::Report(final_status::shut_down(exit)),
        Some(TaskObservation::Running { .. }) if view.sharing == Sharing::HasJoiners => {
            TaskStep::Wait
        }
        // Connection draining: the cluster confirms when no node sends to it anymore.
        Some(TaskObservation::Running { .. })
            if view.reported == TaskState::Running
                && !view.task.released
                && !view.drain_timed_out =>
        {
            TaskStep::Wait
        }
        Some(
            TaskObservation::Prepared | TaskObservation::Starting | TaskObservation::Running { .. },
        ) => TaskStep::Stop,
    }
}

fn towards_running(view: &TaskView<'_>) -> TaskStep {
    if view.reported < TaskState::Accepted {
        return report(view, TaskState::Accepted, "accepted");
    }
    let waits = view.task.replaces.is_some();
    match view.seen {
        // While it stops, its health checks may fail.
        Some(TaskObservation::Prepared | TaskObservation::Running { .. }) if view.held => {
            TaskStep::Wait
        }
        // Somebody started its container by hand, beside the task that it replaces.
        Some(TaskObservation::Running { .. }) if waits => TaskStep::Stop,
        Some(TaskObservation::Running { .. }) if view.abandoned => TaskStep::Stop,
        Some(TaskObservation::Running { .. }) if view.sharing == Sharing::OwnerIsDown => {
            TaskStep::Stop
        }
        // It may be on its way to being prepared again.
        Some(TaskObservation::Exited(exit))
            if view.busy && matches!(exit.reason, ExitReason::NotStarted(_)) =>
        {
            TaskStep::Wait
        }
        Some(TaskObservation::Exited(_)) if waits => {
            TaskStep::Report(final_status::lost_while_waiting(view.now))
        }
        Some(TaskObservation::Exited(exit)) if view.sharing == Sharing::OwnerIsDown => {
            TaskStep::Report(final_status::lost_network(exit))
        }
        // For a job, that is a failed attempt.
        Some(TaskObservation::Exited(exit))
            if exit.reason == ExitReason::Stopped && view.task.iteration == 0 =>
        {
            TaskStep::Report(final_status::stopped_by_hand(exit))
        }
        Some(TaskObservation::Exited(exit)) => TaskStep::Report(match view.health {
            TaskHealth::Unhealthy(why) => final_status::unhealthy(why, exit),
            TaskHealth::Unchecked
            | TaskHealth::Starting
            | TaskHealth::NotListening(_)
            | TaskHealth::SlowToListen(_)
            | TaskHealth::NeverListened(_)
            | TaskHealth::SlowToPass(_)
            | TaskHealth::Overdue(_)
            | TaskHealth::Healthy => final_status::ended(exit, &view.task.spec.limits),
        }),
        // Others only lose their traffic: their exit code decides whether they run again.
        Some(TaskObservation::Running { .. })
            if view.vanished && is_always_restarted(view.task) =>
        {
            TaskStep::Report(final_status::vanished(view.now))
        }
        Some(TaskObservation::Running { .. })
            if view.vanished && view.reported == TaskState::Running && !view.exit_reported =>
        {
            let message = "its process has exited; waiting for the container engine to say how";
            report(view, TaskState::Running, TaskReason::ExitUnreported.with(message))
        }
        Some(TaskObservation::Running { started_at, .. }) => {
            while_running(view, (*started_at).into())
        }
        Some(TaskObservation::Starting) => {
            if view.reported < TaskState::Starting {
                report(view, TaskState::Starting, starting(view))
            } else {
                TaskStep::Wait
            }
        }
        Some(TaskObservation::Prepared) => prepared(view),
        None if view.busy => TaskStep::Wait,
        None if view.reported >= TaskState::Starting => TaskStep::Report(match view.failure {
            // It had to be prepared again, and that failed.
            Some(failure) => final_status::start_failed(failure, view),
            None => final_status::lost(view.now),
        }),
        None => unprepared(view),
    }
}

fn is_always_restarted(task: &Task) -> bool {
    task.iteration == 0 && task.spec.restart.condition == RestartCondition::Any
}

/// Decides about a task whose process runs. It is reported as running once it is ready: by its
/// health check, or because it listens on its published ports.
fn while_running(view: &TaskView<'_>, started: Timestamp) -> TaskStep {
    let running = |at| {
        let message = match &view.task.spec.options.network_owner {
            Some(owner) => format!("in the network of {}.1", owner.service),
            None => "running".to_owned(),
        };
        TaskStep::Report(TaskStatus::new(TaskState::Running, at, message))
    };
    let is_news = view.reported < TaskState::Running || !view.ports_reported;
    match view.health {
        TaskHealth::Unhealthy(_) => TaskStep::Stop,
        TaskHealth::Starting
        | TaskHealth::NotListening(_)
        | TaskHealth::SlowToPass(_)
        | TaskHealth::Overdue(_)
            if view.reported < TaskState::Starting =>
        {
            report(view, TaskState::Starting, starting(view))
        }
        TaskHealth::SlowToListen(_)
            if view.reported < TaskState::Running && !view.ports_reported =>
        {
            report(view, TaskState::Starting, starting(view))
        }
        TaskHealth::Unchecked if view.reported < TaskState::Running => running(started),
        TaskHealth::Healthy if is_news => running(view.now),
        TaskHealth::NeverListened(ports) if is_news => {
            let message = format!("running, though nothing in it listens on port {ports}");
            report(view, TaskState::Running, TaskReason::NotListening.with(message))
        }
        TaskHealth::Unchecked
        | TaskHealth::Starting
        | TaskHealth::NotListening(_)
        | TaskHealth::SlowToListen(_)
        | TaskHealth::NeverListened(_)
        | TaskHealth::SlowToPass(_)
        | TaskHealth::Overdue(_)
        | TaskHealth::Healthy => TaskStep::Wait,
    }
}

fn unprepared(view: &TaskView<'_>) -> TaskStep {
    if view.reported < TaskState::Preparing {
        return report(view, TaskState::Preparing, "preparing networks and files");
    }
    match ready(view) {
        Ok(netns) if view.task.replaces.is_some() => TaskStep::Prepare(netns),
        Ok(netns) => TaskStep::Start(netns),
        Err(step) => *step,
    }
}

fn prepared(view: &TaskView<'_>) -> TaskStep {
    match ready(view) {
        Ok(_) if view.reported < TaskState::Starting => {
            report(view, TaskState::Starting, starting(view))
        }
        Ok(_) if view.task.replaces.is_some() => TaskStep::Wait,
        Ok(netns) => TaskStep::Start(netns),
        Err(step) => *step,
    }
}

/// Returns the network namespace to start in, or the step to take instead.
fn ready(view: &TaskView<'_>) -> Result<PathBuf, Box<TaskStep>> {
    if let Some(failure) = view.failure {
        return Err(Box::new(TaskStep::Report(final_status::start_failed(failure, view))));
    }
    if matches!(view.sharing, Sharing::OwnerIsStarting | Sharing::OwnerIsDown) {
        return Err(Box::new(TaskStep::Wait));
    }
    match view.netns {
        Some(Ok(path)) => Ok(path.clone()),
        Some(Err(reason)) if view.network_timed_out => {
            Err(Box::new(TaskStep::Report(final_status::no_network(reason, view.now))))
        }
        Some(Err(_)) | None => Err(Box::new(TaskStep::Wait)),
    }
}

/// Returns the message of a task whose start takes long. It changes without a change of the state.
pub fn slow_start_message(health: &TaskHealth) -> Option<TaskMessage> {
    match health {
        TaskHealth::SlowToPass(why) => Some(why.into()),
        TaskHealth::Overdue(why) => Some(TaskReason::Overdue.with(why)),
        TaskHealth::Unchecked
        | TaskHealth::Starting
        | TaskHealth::NotListening(_)
        | TaskHealth::SlowToListen(_)
        | TaskHealth::NeverListened(_)
        | TaskHealth::Healthy
        | TaskHealth::Unhealthy(_) => None,
    }
}

/// Describes what a starting task is waiting for.
fn starting(view: &TaskView<'_>) -> String {
    match view.health {
        _ if view.task.replaces.is_some() => {
            "prepared, and starts once the task that it replaces has stopped".to_owned()
        }
        TaskHealth::NotListening(ports) | TaskHealth::SlowToListen(ports) => {
            format!("waiting until it listens on port {ports}")
        }
        _ if view.task.spec.stated_check().is_some() => {
            "starts, and runs once its health check succeeds".to_owned()
        }
        TaskHealth::Unchecked
        | TaskHealth::NeverListened(_)
        | TaskHealth::SlowToPass(_)
        | TaskHealth::Overdue(_)
        | TaskHealth::Starting
        | TaskHealth::Healthy
        | TaskHealth::Unhealthy(_) => "starting".to_owned(),
    }
}

fn report(view: &TaskView<'_>, state: TaskState, message: impl Into<TaskMessage>) -> TaskStep {
    TaskStep::Report(TaskStatus::new(state, view.now, message))
}

#[cfg(test)]
#[path = "state_machine_tests.rs"]
mod tests;
