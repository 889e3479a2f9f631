//! Resolves a user's target to a running task. Pure.

use crate::api::task::logs::{better_error, find_task};
use std::sync::Arc;
use weft_commands::error::ApiError;
use weft_commands::{lookup, task};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::NodeId;
use weft_proto::object::{NodeState, Task};
use weft_proto::task_state::TaskState;

fn runs(task: &Task) -> bool {
    task.status.state == TaskState::Running && !task.status.is_held()
}

/// Finds a running task: any of a service, the one of a slot (`web.2`), or one by its ID.
pub(super) fn running_task(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Arc<Task>, ApiError> {
    let service = match lookup::service(state, scope, target) {
        Ok(service) => service,
        Err(no_service) => return single_task(state, scope, target, no_service),
    };
    let tasks = task::list(state, Some(service.id), None);
    let mut running: Vec<_> = tasks.into_iter().filter(|task| runs(task)).collect();
    // Prefer tasks on reachable nodes; the stable sort keeps the order of slots.
    running.sort_by_key(|task| !is_up(state, task));
    running.into_iter().next().ok_or_else(|| {
        let name = &service.spec.name;
        ApiError::NotRunning(format!(
            "no task of service {name} runs: see \"weft service ps {name}\""
        ))
    })
}

fn is_up(state: &State, task: &Task) -> bool {
    let node = task.node.and_then(|node| state.node(node));
    node.is_some_and(|node| node.status.state == NodeState::Ready)
}

fn single_task(
    state: &State,
    scope: &Scope,
    target: &str,
    no_service: ApiError,
) -> Result<Arc<Task>, ApiError> {
    // While a slot is updated, it may have two: one that starts, and one that runs.
    let mut named = task::list(state, None, None)
        .into_iter()
        .filter(|task| task.name() == target && runs(task) && task::in_scope(state, scope, task));
    if let Some(task) = named.next() {
        return Ok(task);
    }
    let id = find_task(state, scope, target).map_err(|error| better_error(no_service, error))?;
    let task = state.task(id).ok_or(ApiError::CreatedButRemoved("task"))?;
    if !runs(task) {
        let (name, now) = (task.name(), task.status.state);
        let reason = format!("{name} does not run: its state is {now}");
        return Err(ApiError::NotRunning(reason));
    }
    Ok(Arc::clone(task))
}

/// Finds a task that was created for a client, and its node. Only the node knows whether the task
/// still waits for one.
pub(super) fn waiting_task(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<(Arc<Task>, NodeId), ApiError> {
    let id = find_task(state, scope, target)?;
    let task = state.task(id).ok_or(ApiError::CreatedButRemoved("task"))?;
    let node = task.node.and_then(|node| state.node(node));
    let Some(node) = node.filter(|_| task.spec.options.attached.is_some()) else {
        return Err(ApiError::NotRunning(format!("{} is not waiting for a client", task.name())));
    };
    Ok((Arc::clone(task), node.id))
}

/// Returns a task's node, unless that was removed.
pub(super) fn check_node(state: &State, task: &Task) -> Result<NodeId, ApiError> {
    let node = task
        .node
        .and_then(|node| state.node(node))
        .ok_or_else(|| ApiError::NotRunning(format!("the node of {} was removed", task.name())))?;
    Ok(node.id)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::*;
    use weft_proto::object::Object;

    /// Service 1 with a task that ended and one that runs in slot 1, and one on a dead node in slot 2;
    /// service 2 with one that waits.
    fn world() -> State {
        let (web, db) = (service(1, 2), service(2, 1));
        let mut dead = node(2);
        dead.status.state = NodeState::Down;
        let tasks = [
            task(1, &web).on(&dead).state(TaskState::Running),
            task(2, &web).slot(2).on(&node(1)).state(TaskState::Running),
            task(3, &web).slot(2).on(&node(1)).state(TaskState::Preparing),
            task(4, &db).on(&node(1)).state(TaskState::Preparing),
        ];
        let mut objects: Vec<Object> = tasks.into_iter().map(Object::from).collect();
        objects.extend([web.into(), db.into(), node(1).into(), dead.into()]);
        state(objects)
    }

    fn found(target: &str) -> Result<weft_proto::TaskId, String> {
        running_task(&world(), &Scope::Root, target)
            .map(|task| task.id)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_task_whose_container_is_stopped_does_not_run() {
        let mut held = task(1, &service(1, 1)).state(TaskState::Running);
        held.status.reason = Some(weft_proto::reason::TaskReason::Stopped);
        assert!(!runs(&held));
    }

    #[test]
    fn service_resolves_to_a_running_task_and_task_name_to_its_slot() {
        assert_eq!(found("svc1"), Ok(task_id(2)), "its node answers");
        assert_eq!(found("svc1.1"), Ok(task_id(1)));
        assert_eq!(found("svc1.2"), Ok(task_id(2)), "not the one that starts");
    }

    #[test]
    fn stopped_or_unknown_target_is_reported() {
        assert!(found("svc2").unwrap_err().contains("no task of service svc2 runs"));
        assert!(found("svc2.1").unwrap_err().contains("svc2.1 does not run"));
        assert!(found("nothing").unwrap_err().contains("there is no service"));
    }

    #[test]
    fn tasks_of_another_stack_do_not_exist() {
        let shop = Scope::stack("shop".parse().unwrap());
        for target in ["svc1", "svc1.1", task_id(1).as_str()] {
            assert!(running_task(&world(), &shop, target).is_err(), "{target}");
        }
    }
}
