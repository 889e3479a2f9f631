//! Selects the tasks whose logs are requested.

use crate::agents::logs::{Followed, LogQuery};
use crate::api::error::ApiError;
use crate::api::lookup::TargetError;
use crate::api::{lookup, task};
use crate::auth::request_context::Scope;
use crate::store::State;
use weft_proto::{TaskId, wire};

/// Finds the tasks of a log request. Its target is a service or a single task, by name (`web.1`:
/// the newest task of that slot) or ID.
pub(in crate::api) fn query(
    state: &State,
    scope: &Scope,
    request: &wire::ServiceLogsRequest,
) -> Result<(Followed, LogQuery), ApiError> {
    let (followed, tasks) = match lookup::service(state, scope, &request.target) {
        Ok(service) => {
            let tasks = with_node(state, task::list(state, Some(service.id), None));
            (Followed::Service(service.id), tasks)
        }
        Err(error) => {
            let task = find_task(state, scope, &request.target)
                .map_err(|task| better_error(error, task))?;
            (Followed::Task(task), vec![task])
        }
    };
    let query = LogQuery {
        tasks,
        follow: request.follow,
        tail: request.tail,
        all: request.all,
        since_ms: request.since_ms,
        until_ms: request.until_ms,
    };
    Ok((followed, query))
}

/// Explains why a service has no logs.
pub(in crate::api) fn no_logs_reason(state: &State, followed: Followed) -> &'static str {
    let has_tasks = match followed {
        Followed::Service(service) => state.tasks_of_service(service).next().is_some(),
        Followed::Task(_) => true,
    };
    if has_tasks {
        "no task of this service has a node yet"
    } else {
        "this service has no tasks: logs are removed with their tasks, when a service is scaled down"
    }
}

/// Drops tasks that never had a node: they have no logs.
fn with_node(state: &State, tasks: Vec<std::sync::Arc<weft_proto::object::Task>>) -> Vec<TaskId> {
    tasks
        .into_iter()
        .filter(|task| task.node.is_some_and(|node| state.node(node).is_some()))
        .map(|task| task.id)
        .collect()
}

/// Finds a task by name (`web.1`: the newest of that slot) or ID.
pub(in crate::api) fn find_task(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<TaskId, TargetError> {
    let newest = task::list(state, None, None)
        .into_iter()
        .find(|task| task.name() == target && task::in_scope(state, scope, task));
    if let Some(task) = newest {
        return Ok(task.id);
    }
    let all = state
        .tasks()
        .filter(|task| task::in_scope(state, scope, task))
        .map(|task| (task.id, task.name(), task.id));
    lookup::find("task", target, all)
}

/// Chooses the more helpful of two errors: the task error only if the target is an ambiguous
/// prefix.
pub(in crate::api) fn better_error(service: ApiError, task: TargetError) -> ApiError {
    match task {
        TargetError::Ambiguous { .. } | TargetError::SameHostname { .. } => task.into(),
        TargetError::Empty { .. } | TargetError::NotFound { .. } => service,
    }
}
