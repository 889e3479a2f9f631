//! Follows a drain: moves the volumes off a node, and waits until its tasks have left.

use crate::actions::caller::Caller;
use crate::actions::job;
use crate::actions::reporter::Reporter;
use crate::error::{ApiError, Result};
use axum::http::StatusCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::sleep;
use weft_client::convergence::{Observer, secret_or_config};
use weft_client::drain::{self, VolumeMoves};
use weft_client::{Client, volume_job};
use weft_proto::object::{Node, Task};
use weft_proto::wire;

/// Time between two looks at the node.
const POLL: Duration = Duration::from_millis(500);

/// Fetches the node with this ID.
pub(super) async fn find_node(client: &Client, id: &str) -> Result<wire::Node> {
    let listed = client.control().list_nodes(wire::ListNodesRequest::default()).await?;
    let node = listed.into_inner().nodes.into_iter().find(|node| node.id == id);
    node.ok_or_else(|| ApiError::not_found("node", id))
}

/// Moves the volumes off a node that was paused, and drains it. `node` is as it was before the pause.
pub(super) async fn move_volumes(
    caller: &Caller,
    node: &Node,
    reporter: &mut Reporter,
) -> Result<()> {
    let mut moves = VolumeMoves::new(caller.client.clone(), vec![node.clone()]);
    let mut outcome = move_all(caller, node.id.as_str(), &mut moves, reporter).await;
    if let Err(error) = &mut outcome {
        let note = moves.give_up(|| caller.request_id()).await;
        error.message = format!("{}; {note}", error.message);
    }
    outcome
}

async fn move_all(
    caller: &Caller,
    node: &str,
    moves: &mut VolumeMoves,
    reporter: &mut Reporter,
) -> Result<()> {
    let client = &caller.client;
    while let Some(request) = moves.next_move().await? {
        let starting =
            volume_job::start(client, request, || caller.request_id(), |step| reporter.say(step));
        let started = starting.await?;
        let to = started.to_hostname.clone();
        let (job, warnings) = job::follow(client, started, reporter).await?;
        moves.record(&job);
        let names = job.names().collect::<Vec<_>>().join(", ");
        reporter.notes.push(format!("Moved {names} to {to}."));
        reporter.notes.extend(warnings);
    }
    let set = drain::set_availability(client, node, wire::Availability::Drain, caller.request_id());
    let notes = set.await?.notes;
    reporter.notes.extend(notes);
    Ok(())
}

/// Waits until no task is left on a node.
pub(super) async fn emptied(
    client: &Client,
    id: &str,
    reporter: &mut Reporter,
    progressed: &AtomicBool,
) -> Result<()> {
    let mut fewest = usize::MAX;
    loop {
        match tasks_left(client, id).await {
            Ok(left) if left.is_empty() => return Ok(()),
            Ok(left) => {
                progressed.fetch_or(left.len() < fewest, Ordering::Relaxed);
                fewest = fewest.min(left.len());
                reporter.say(format!("tasks left: {}", secret_or_config::listed(&left)));
            }
            Err(error) if error.status == StatusCode::SERVICE_UNAVAILABLE => {
                reporter.show_error(&error.message);
            }
            Err(error) => return Err(error),
        }
        sleep(POLL).await;
    }
}

/// Names the tasks that have not stopped. Those of a node that is down cannot be waited for.
async fn tasks_left(client: &Client, id: &str) -> Result<Vec<String>> {
    let node = find_node(client, id).await?;
    if node.spec.unwrap_or_default().availability() != wire::Availability::Drain {
        let host = node.description.unwrap_or_default().hostname;
        let reason = format!("{host} is not drained: a later command has ended the drain");
        return Err(ApiError::failed(reason));
    }
    if node.status.unwrap_or_default().state() == wire::NodeState::Down {
        return Ok(Vec::new());
    }
    let request = wire::ListTasksRequest { node: id.to_owned(), ..wire::ListTasksRequest::all() };
    let mut listed = client.control().list_tasks(request).await?.into_inner();
    let mut tasks = listed.read_tasks().map_err(ApiError::failed)?;
    tasks.retain(|task| !task.status.state.is_terminal());
    Ok(tasks.iter().map(with_status).collect())
}

fn with_status(task: &Task) -> String {
    match task.status.message.as_str() {
        "" => task.name(),
        message => format!("{} ({message})", task.name()),
    }
}
