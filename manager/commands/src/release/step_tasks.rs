//! Answers questions about the tasks of a step. Pure.

use crate::service::left_out_nodes;
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_deploy::plan::{ended_in_failure, is_repeated};
use weft_deploy::replica::delays_change;
use weft_proto::object::{NodeState, ReleaseStep, Service, Task, UpdateState};
use weft_proto::reason::TaskReason;
use weft_proto::spec::RestartCondition;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, TaskId};

/// Returns the tasks of a service, except those whose state is unknown while their nodes are down.
pub(super) fn tasks(state: &State, service: ServiceId) -> Vec<&Task> {
    let is_known = |task: &&Task| {
        let node = task.node.and_then(|id| state.node(id));
        task.status.state.is_terminal()
            || node.is_none_or(|node| node.status.state != NodeState::Down)
    };
    state.tasks_of_service(service).map(|task| &**task).filter(is_known).collect()
}

/// Returns those of them by which a change is judged, and the number that must run or complete.
pub(super) fn judged<'a>(state: &'a State, service: &Service) -> (Vec<&'a Task>, u32) {
    let mut tasks = tasks(state, service.id);
    tasks.retain(|task| !left_out_nodes::has(state, service, task));
    let mut absent = left_out_nodes::wanted_tasks(state, service);
    // Work that is done stays done, whatever has become of its node.
    for task in left_out_nodes::completions(state, service) {
        tasks.push(task);
        absent = absent.saturating_sub(1);
    }
    (tasks, orchestrator::count(state, service).wanted.saturating_sub(absent))
}

/// Counts the tasks of a service that have not stopped.
pub(super) fn live_tasks(state: &State, service: ServiceId) -> usize {
    tasks(state, service).iter().filter(|task| !task.status.state.is_terminal()).count()
}

/// Returns the task whose output is most likely to explain a failure.
pub(super) fn culprit(step: &ReleaseStep, tasks: &[&Task]) -> Option<TaskId> {
    let own = tasks.iter().filter(|it| it.spec == step.spec.task && it.may_have_run());
    own.max_by_key(|task| {
        (task.has_failed(), task.status.state == TaskState::Complete, task.meta.created_at)
    })
    .map(|task| task.id)
}

/// Checks whether a release waits for a service to exit. With `on-failure`, it may as well be a worker.
pub(super) fn awaits_exit(step: &ReleaseStep) -> bool {
    step.one_shot && step.spec.task.restart.condition == RestartCondition::None
}

/// Checks whether a job or one-shot service is at work, which a new spec would cut short.
pub(super) fn is_working(state: &State, step: &ReleaseStep) -> bool {
    state.service(step.id).filter(|service| !service.stopped).is_some_and(|service| {
        let run = service.run.filter(|run| !run.closed && service.spec.schedule.is_none());
        let is_active = |task: &Arc<Task>| {
            (task.is_wanted() && is_placeable(task) || task.is_suspended())
                && !left_out_nodes::has(state, service, task)
        };
        run.is_some_and(|run| run.started == Timestamp::default())
            || (run.is_some() || awaits_exit(step))
                && state.tasks_of_service(service.id).any(is_active)
    })
}

/// Returns a task that a step must wait for, because its container is stopped for now.
pub(super) fn held<'a>(state: &'a State, step: &ReleaseStep) -> Option<&'a Task> {
    let service = state.service(step.id)?;
    tasks(state, step.id).into_iter().find(|task| delays_change(service, task))
}

/// Checks whether a task that a step has caused may have executed its command.
pub(super) fn has_started(state: &State, step: &ReleaseStep) -> bool {
    step.has_acted()
        && state.tasks_of_service(step.id).any(|task| {
            task.meta.created_at >= step.since
                && task.spec.image == step.spec.task.image
                && (task.status.state >= TaskState::Running || is_overdue(task))
                && task.status.state != TaskState::Rejected
                && task.may_have_run()
        })
}

/// Checks whether a service's spec has been rolled out, so that going back to it starts nothing new.
pub(super) fn is_rolled_out(state: &State, service: &Service) -> bool {
    let has_completed = || {
        let (tasks, wanted) = judged(state, service);
        let completed = tasks.iter().filter(|task| service.is_completed_by(task));
        let slots: BTreeSet<u32> = completed.map(|task| task.slot).collect();
        u32::try_from(slots.len()).unwrap_or(u32::MAX) >= wanted
    };
    let run = service.run.filter(|run| !run.closed && service.spec.schedule.is_none());
    let update = service.update.as_ref().map(|update| update.state);
    (run.is_none() || !service.stopped && has_completed())
        && !(is_repeated(service, false) && ended_in_failure(service, &tasks(state, service.id)))
        && !matches!(update, Some(UpdateState::Updating | UpdateState::Paused))
}

fn is_placeable(task: &Task) -> bool {
    task.status.state != TaskState::Pending || task.status.reason == Some(TaskReason::Queued)
}

/// Checks whether a task's process runs, but is not ready within its limit.
pub(super) fn is_overdue(task: &Task) -> bool {
    task.is_wanted() && task.status.reason == Some(TaskReason::Overdue)
}

/// Checks whether the log driver of a step sends to a port that its `dependency` publishes. The engine
/// connects before it starts a task, and refuses the start unless the port answers.
pub(super) fn logs_to(step: &ReleaseStep, dependency: &ReleaseStep) -> bool {
    let Some(driver) = &step.spec.task.options.log_driver else { return false };
    let mesh = dependency.spec.ports.iter().filter_map(|port| port.published);
    let host = dependency.spec.task.host_ports.iter().map(|port| port.published);
    mesh.chain(host).any(|published| driver.server_port() == Some(published))
}
