//! Tells tasks on which ports they get traffic, and which of them an update requires them to open.

use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::slot_history::{SlotHistory, is_current};
use crate::orchestrator::slot_tasks::Slot;
use weft_proto::object::{Feature, Service, Task, TaskPort, UpdateState};
use weft_proto::reason::TaskReason;
use weft_proto::task_state::TaskState;

/// Sets the ports of the tasks that the plan creates, and updates those of current tasks: routes and
/// published ports change without replacing them.
pub(super) fn plan(builder: &mut PlanBuilder<'_>, service: &Service, slots: &[Slot]) {
    let state = builder.state;
    if state.manager_without(Feature::Releases).is_some() {
        return;
    }
    let plain = state.task_ports(service, &service.spec);
    let ports = with_required(&plain, service, slots);
    for task in builder.created_mut() {
        task.ports = match service.fallback_spec().filter(|_| !is_current(task, service)) {
            Some(previous) => state.task_ports(service, previous),
            None => ports.clone(),
        };
    }
    for task in slots.iter().flat_map(|slot| slot.history.wanted()) {
        let has = task.ports.iter().map(|port| TaskPort { required: false, ..*port });
        if is_current(task, service) && !has.eq(plain.iter().copied()) {
            let ports = if task.status.state < TaskState::Running { &ports } else { &plain };
            builder.update_in_place(Task { ports: ports.clone(), ..Task::clone(task) });
        }
    }
}

/// Until an update has completed, requires the ports that all replicas have served. Some programs
/// listen only in the replica that is their leader.
fn with_required(ports: &[TaskPort], service: &Service, slots: &[Slot]) -> Vec<TaskPort> {
    let state = service.update.as_ref().map(|status| status.state);
    if matches!(state, None | Some(UpdateState::Completed | UpdateState::RollbackCompleted)) {
        return ports.to_vec();
    }
    let by_all = slots
        .iter()
        .filter_map(|slot| served(ports, &slot.history))
        .reduce(|all, one| all.into_iter().zip(one).map(|(all, one)| all && one).collect())
        .unwrap_or_else(|| vec![false; ports.len()]);
    ports.iter().zip(by_all).map(|(port, required)| TaskPort { required, ..*port }).collect()
}

/// Returns for each port whether a slot has served it; `None` if that is unknown.
pub(super) fn served(ports: &[TaskPort], history: &SlotHistory) -> Option<Vec<bool>> {
    // A task that had to open a port passes that on, since the record of its predecessor expires.
    let serves = |task: &Task, port: &TaskPort| {
        port.required || task.status.listening.contains(&port.socket())
    };
    let is_known = |task: &Task| {
        task.status.reason == Some(TaskReason::NotListening)
            || task.ports.iter().any(|port| serves(task, port))
    };
    let task = history.tasks.iter().rfind(|task| is_known(task))?;
    let was_served =
        |port: &TaskPort| port.formerly(&task.ports, ports).is_some_and(|old| serves(task, &old));
    Some(ports.iter().map(was_served).collect())
}
