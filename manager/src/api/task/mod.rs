//! Handles the RPCs that list tasks and stream their logs.

pub(super) mod access;
mod log_lines;
pub(super) mod logs;
pub(super) mod whole_tasks;

use crate::agents::logs::follow;
use crate::api::blocking::block_in_place_if_large;
use crate::api::control_service::{ControlService, RpcResult};
use crate::consensus::propose::ProposeError;
use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use std::collections::BTreeSet;
use tonic::{Response, Status};
use weft_commands::error::ApiError;
use weft_commands::{lookup, node, task, viewers};
use weft_core::caller::Scope;
use weft_proto::log_order::without_past_end;
use weft_proto::time::Timestamp;
use weft_proto::{TaskId, wire};

pub(super) async fn list(
    api: &ControlService,
    scope: &Scope,
    request: wire::ListTasksRequest,
) -> RpcResult<Response<wire::ListTasksResponse>> {
    let view = api.read(request.read).await?;
    let service = match request.service.as_str() {
        "" => None,
        target => Some(lookup::service(&view, scope, target)?.id),
    };
    let node = match request.node.as_str() {
        "" => None,
        target => Some(node::find(&view, target, api.members.this_node())?.id),
    };
    let shown = api.shown(&view);
    block_in_place_if_large(&view, || {
        let is_page = !request.service_ids.is_empty();
        if !is_page
            && service.is_none()
            && node.is_none()
            && let Some(index) = task::index(&view, scope, request.max_tasks)
        {
            // Other users may list the nodes.
            let own = scope
                .only()
                .into_iter()
                .flat_map(|_| view.tasks())
                .filter(|it| task::in_scope(&view, scope, it));
            let nodes = task::nodes_of(&view, &Vec::from_iter(own.cloned()));
            let nodes = nodes.iter().map(|node| task::shown_node(scope, node)).collect();
            let listed = wire::ListTasksResponse { index, nodes, shown, ..Default::default() };
            return Ok(Response::new(listed));
        }
        let (mut tasks, mut waits) = if is_page {
            task::page(&view, &request.service_ids.iter().flat_map(|id| id.parse()).collect())
        } else {
            task::list_with_waits(&view, service, node)
        };
        tasks.retain(|task| task::in_scope(&view, scope, task));
        let listed: BTreeSet<TaskId> = tasks.iter().map(|task| task.id).collect();
        waits.retain(|id, _| listed.contains(id));
        let removed = request.removed_service_id.parse().ok().zip(node);
        let stopping = removed.map(|(id, node)| task::hidden_stopping(&view, scope, id, node));
        let stopping = stopping.unwrap_or_default();
        let nodes = if is_page {
            Vec::new()
        } else {
            task::nodes_of(&view, &[tasks.as_slice(), &stopping].concat())
        };
        let mut response = if request.shares_specs {
            Response::new(wire::ListTasksResponse::sharing_specs(&tasks))
        } else {
            // A large list is written after the response has passed the rule for viewers.
            whole_tasks::response(viewers::shown_tasks(scope, tasks)?)?
        };
        let listed = response.get_mut();
        listed.waits = waits.into_iter().map(|(task, until)| task_wait(task, until)).collect();
        listed.nodes = nodes.iter().map(|node| task::shown_node(scope, node)).collect();
        listed.stopping_slots = stopping.iter().map(|task| task.slot).collect();
        listed.shown = shown;
        Ok(response)
    })
}

pub(super) async fn logs(
    api: &ControlService,
    scope: &Scope,
    request: wire::ServiceLogsRequest,
) -> RpcResult<BoxStream<'static, Result<wire::LogLine, Status>>> {
    // Logs are needed most when there is no leader, so fall back to the tasks in the local state.
    let fresh = api.read(request.read).await;
    let stale = matches!(
        fresh.as_ref().map_err(ApiError::downcast_ref),
        Err(Some(ProposeError::NoLeader(_)))
    );
    let view = if stale { api.replica.store.view() } else { fresh? };
    let (followed, mut query) = logs::query(&view, scope, &request, &*api.logs).await?;
    query.selection.reader = api.ids.bits().to_string();
    let stale = stale.then(|| wire::LogLine {
        note: "no leader: these are the tasks that this manager knows".to_owned(),
        ..wire::LogLine::default()
    });
    let nothing_yet = logs::no_tasks_reason(&view, &followed)
        .filter(|_| query.tasks.is_empty())
        .map(|note| wire::LogLine { note: note.to_owned(), ..wire::LogLine::default() });
    let lines = if query.follow {
        follow(api.logs.clone(), &api.replica.store, followed, query, api.now())
    } else {
        api.logs.logs(query)
    };
    let lines = log_lines::in_scope(lines, &view, scope);
    let lines =
        if request.marks { log_lines::with_replacements(lines) } else { without_past_end(lines) };
    let lines = stream::iter(stale.into_iter().chain(nothing_yet)).chain(lines);
    Ok(lines.map(Ok).boxed())
}

fn task_wait(task: TaskId, until: Option<Timestamp>) -> wire::TaskWait {
    wire::TaskWait { task_id: task.to_string(), until_ms: until.map_or(0, Timestamp::as_millis) }
}
