//! Resolves a user's target to a task that can be entered. Pure.

use crate::api::task::logs::{better_error, find_task};
use std::sync::Arc;
use weft_commands::error::ApiError;
use weft_commands::{lookup, task};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::NodeId;
use weft_proto::object::{NodeState, Task};
use weft_proto::task_state::TaskState;

/// Checks whether a task's program may be running, healthy or not. A task is also starting in the moments
/// before its program does, which only its node can tell.
fn is_started(task: &Task) -> bool {
    let is_starting = task.status.state == TaskState::Starting && task.replaces.is_none();
    (is_starting || task.status.state == TaskState::Running) && !task.status.is_held()
}

/// Finds a started task: any of a service, the one of a slot (`web.2`), or one by its ID.
pub(super) fn started_task(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Arc<Task>, ApiError> {
    let service = match lookup::service(state, scope, target) {
        Ok(service) => service,
        Err(no_service) => return single_task(state, scope, target, no_service),
    };
    choose(state, task::list(state, Some(service.id), None)).ok_or_else(|| {
        let name = &service.spec.name;
        ApiError::NotRunning(format!(
            "no task of service {name} runs: see \"weft service ps {name}\""
        ))
    })
}

/// Chooses the first started task, preferring those that can be reached, and then those that are ready.
fn choose(state: &State, tasks: Vec<Arc<Task>>) -> Option<Arc<Task>> {
    tasks
        .into_iter()
        .filter(|task| is_started(task))
        .min_by_key(|task| (!is_up(state, task), task.status.state != TaskState::Running))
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
    let mut named = task::list(state, None, None);
    named.retain(|task| task.name() == target && task::in_scope(state, scope, task));
    if let Some(task) = choose(state, named) {
        return Ok(task);
    }
    let id = find_task(state, scope, target).map_err(|error| better_error(no_service, error))?;
    let task = state.task(id).ok_or(ApiError::CreatedButRemoved("task"))?;
    if !is_started(task) {
        return Err(ApiError::NotRunning(refusal(task)));
    }
    Ok(Arc::clone(task))
}

/// Says why a task has no program to enter.
fn refusal(task: &Task) -> String {
    let (name, service, now) = (task.name(), &task.service_name, task.status.state);
    if now.is_terminal() {
        format!("{name} does not run: its state is {now}")
    } else if task.status.is_held() {
        format!("{name} does not run: its container was stopped")
    } else {
        format!("{name} has not been started yet: see \"weft service ps {service}\"")
    }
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
        started_task(&world(), &Scope::Root, target)
            .map(|task| task.id)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_task_whose_container_is_stopped_does_not_run() {
        let mut held = task(1, &service(1, 1)).state(TaskState::Running);
        held.status.reason = Some(weft_proto::reason::TaskReason::Stopped);
        assert!(!is_started(&held));
        assert_eq!(refusal(&held), "svc1.1 does not run: its container was stopped");
    }

    /// Resolves a target among these tasks of service 1. Node 1 is up, and node 2 is down.
    fn found_among(tasks: &[Task], target: &str) -> Result<weft_proto::TaskId, String> {
        let mut dead = node(2);
        dead.status.state = NodeState::Down;
        let mut objects: Vec<Object> = tasks.iter().cloned().map(Object::from).collect();
        objects.extend([service(1, 2).into(), node(1).into(), dead.into()]);
        started_task(&state(objects), &Scope::Root, target)
            .map(|task| task.id)
            .map_err(|error| error.to_string())
    }

    fn starting(number: u128) -> Task {
        task(number, &service(1, 2)).on(&node(1)).state(TaskState::Starting)
    }

    #[test]
    fn a_task_that_has_not_passed_its_health_check_can_be_entered() {
        for target in ["svc1", "svc1.1", task_id(1).as_str()] {
            assert_eq!(found_among(&[starting(1)], target), Ok(task_id(1)), "{target}");
        }
    }

    #[test]
    fn a_starting_task_is_chosen_only_if_no_running_one_can_be_reached() {
        let running = |number| starting(number).state(TaskState::Running);
        let tasks = [starting(1), starting(2).slot(2), running(3).slot(2), starting(4).slot(2)];
        assert_eq!(found_among(&tasks, "svc1"), Ok(task_id(3)));
        assert_eq!(found_among(&tasks, "svc1.2"), Ok(task_id(3)));
        assert_eq!(found_among(&tasks, "svc1.1"), Ok(task_id(1)));
        assert_eq!(found_among(&tasks, task_id(4).as_str()), Ok(task_id(4)));

        let tasks = [running(1).on(&node(2)), starting(2)];
        for target in ["svc1", "svc1.1"] {
            assert_eq!(found_among(&tasks, target), Ok(task_id(2)), "{target}");
        }
    }

    #[test]
    fn a_task_that_waits_for_the_one_it_replaces_is_refused() {
        let tasks = [starting(1), Task { replaces: Some(task_id(1)), ..starting(2) }];
        assert_eq!(found_among(&tasks, "svc1.1"), Ok(task_id(1)));
        let error = found_among(&tasks, task_id(2).as_str()).unwrap_err();
        assert!(error.contains("svc1.1 has not been started yet"), "{error}");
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
        assert!(found("svc2.1").unwrap_err().contains("svc2.1 has not been started yet"));
        let ended = found_among(&[starting(1).state(TaskState::Failed)], "svc1.1");
        assert!(ended.unwrap_err().contains("svc1.1 does not run: its state is failed"));
        assert!(found("nothing").unwrap_err().contains("there is no service"));
    }

    #[test]
    fn tasks_of_another_stack_do_not_exist() {
        let shop = Scope::stack("shop".parse().unwrap());
        for target in ["svc1", "svc1.1", task_id(1).as_str()] {
            assert!(started_task(&world(), &shop, target).is_err(), "{target}");
        }
    }
}
