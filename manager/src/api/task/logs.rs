//! Selects the tasks whose logs are requested.

use crate::agents::logs::{Followed, LogLines, LogQuery, LogSource};
use crate::api::blocking::block_in_place_if_large;
use crate::api::task::log_lines;
use futures::StreamExt;
use weft_commands::error::ApiError;
use weft_commands::lookup::TargetError;
use weft_commands::release::requests;
use weft_commands::{lookup, task};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::convert::ConvertError;
use weft_proto::log_pattern::LogPattern;
use weft_proto::{TaskId, wire};

/// Longest target that nodes are asked for, in bytes. No name or ID is longer.
const MAX_TARGET: usize = 512;
/// Length in bytes after which an error names no more nodes.
const MAX_HINT: usize = 500;

/// Turns a request into a query. What the cluster no longer has is looked for on the nodes.
pub(in crate::api) async fn query(
    state: &State,
    scope: &Scope,
    request: &wire::ServiceLogsRequest,
    source: &dyn LogSource,
) -> Result<(Followed, LogQuery), ApiError> {
    LogPattern::new(&request.grep).map_err(|error| ConvertError::at("grep", error.to_string()))?;
    let Target { followed, mut tasks, mut selection, unknown } = target(state, scope, request)?;
    for service in followed.services(state) {
        tasks.extend(with_node(state, task::list(state, Some(service), None)));
        selection.service_ids.push(service.to_string());
    }
    selection.marks = request.marks;
    selection.ordered = true;
    selection.share = match scope.only() {
        Some(stack) => format!("stack {stack}"),
        None => requests::caller_name(state, scope),
    };
    if let Some(error) = unknown {
        let any = LogQuery { tail: 1, selection: selection.clone(), ..LogQuery::default() };
        check_kept(log_lines::in_scope(source.logs(any), state, scope), error).await?;
    }
    let query = LogQuery {
        tasks,
        follow: request.follow,
        tail: request.tail,
        all: request.all,
        since_ms: request.since_ms,
        until_ms: request.until_ms,
        selection: wire::LogSelection {
            grep: request.grep.clone(),
            omit_stdout: request.omit_stdout,
            omit_stderr: request.omit_stderr,
            ..selection
        },
        node: None,
    };
    Ok((followed, query))
}

struct Target {
    followed: Followed,
    tasks: Vec<TaskId>,
    selection: wire::LogSelection,
    /// The error if no node has output of it either.
    unknown: Option<TargetError>,
}

/// Finds a stack, a service or a single task, by name (`web.1`: the newest of that slot) or ID.
fn target(
    state: &State,
    scope: &Scope,
    request: &wire::ServiceLogsRequest,
) -> Result<Target, ApiError> {
    let known =
        |followed, tasks| Target { followed, tasks, selection: Default::default(), unknown: None };
    if !request.stack.is_empty() {
        if !request.target.is_empty() {
            return Err(
                ConvertError::at("stack", "cannot be combined with a target".to_owned()).into()
            );
        }
        let stack = requests::stack(&request.stack, scope)?;
        let is_unknown = Followed::Stack(stack.clone(), Vec::new()).services(state).is_empty();
        let followed = Followed::Stack(stack, request.services.clone());
        let unknown = is_unknown.then(|| TargetError::NotFound {
            kind: "stack",
            target: request.stack.clone(),
            hint: "see \"weft stack ls\"".to_owned(),
        });
        let selection = wire::LogSelection {
            stack: request.stack.clone(),
            service_names: request.services.clone(),
            ..Default::default()
        };
        return Ok(Target { followed, tasks: Vec::new(), selection, unknown });
    }
    let name = request.target.clone();
    let error = match lookup::service(state, scope, &name) {
        Ok(service) => return Ok(known(Followed::Service(service.id), Vec::new())),
        Err(error) => error,
    };
    match find_task(state, scope, &name).map_err(|task| better_error(error, task)) {
        Ok(task) => Ok(known(Followed::Listed, vec![task])),
        Err(ref error)
            if let Some(error @ TargetError::NotFound { .. }) = error.downcast_ref()
                && name.len() <= MAX_TARGET =>
        {
            // The tasks of a removed service have records until they have stopped.
            let stopping = state
                .tasks()
                .filter(|it| it.service_name.as_str() == name && task::in_scope(state, scope, it));
            let tasks = with_node(state, stopping.cloned().collect());
            let stack = scope.only().map(ToString::to_string).unwrap_or_default();
            let selection = wire::LogSelection { stack, name, ..Default::default() };
            let unknown = tasks.is_empty().then(|| error.clone());
            Ok(Target { followed: Followed::Listed, tasks, selection, unknown })
        }
        Err(error) => Err(error),
    }
}

/// Fails unless there is a line of output. The error then names the nodes that did not answer.
async fn check_kept(mut lines: LogLines, mut error: TargetError) -> Result<(), TargetError> {
    while let Some(line) = lines.next().await {
        if line.note.is_empty() {
            return Ok(());
        }
        if let TargetError::NotFound { hint, .. } = &mut error
            && hint.len() < MAX_HINT
        {
            *hint = format!("{hint}; {}", line.note);
        }
    }
    Err(error)
}

/// Explains why a service has no task to read.
pub(in crate::api) fn no_tasks_reason(state: &State, followed: &Followed) -> Option<&'static str> {
    let Followed::Service(service) = followed else { return None };
    Some(match state.tasks_of_service(*service).next() {
        Some(_) => "no task of this service has a node yet",
        None => "this service has no tasks now",
    })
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
    block_in_place_if_large(state, || {
        let visible = || state.tasks().filter(|task| task::in_scope(state, scope, task));
        let named = visible().filter(|task| {
            target.starts_with(task.service_name.as_str())
                && task.name() == target
                && state.service(task.service).is_some()
        });
        match named.min_by(|a, b| task::order(a).cmp(&task::order(b))) {
            Some(newest) => Ok(newest.id),
            None => lookup::find("task", target, visible().map(|it| (it.id, it.name(), it.id))),
        }
    })
}

/// Chooses the more helpful of two errors: the task error only if the target is an ambiguous
/// prefix.
pub(in crate::api) fn better_error(service: ApiError, task: TargetError) -> ApiError {
    match task {
        TargetError::Ambiguous { .. } | TargetError::SameHostname { .. } => task.into(),
        TargetError::Empty { .. } | TargetError::NotFound { .. } => service,
    }
}
