//! Follows a drain: moves the volumes off a node, and waits until it is safe to reboot.

use crate::actions::caller::Caller;
use crate::actions::job;
use crate::actions::reporter::Reporter;
use crate::error::{ApiError, Result};
use std::time::Duration;
use weft_client::convergence::drain::watch;
use weft_client::drain::{self, VolumeMoves};
use weft_client::{Client, volume_job};
use weft_proto::object::Node;
use weft_proto::wire;

/// As long as `weft node drain --wait` waits by default.
const TIMEOUT: Duration = Duration::from_secs(15 * 60);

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

/// Waits until the node with this ID is safe to reboot.
pub(super) async fn finished(client: &Client, id: &str, reporter: &mut Reporter) -> Result<()> {
    let nodes = [Node::try_from(find_node(client, id).await?)?];
    let ended = watch(client, TIMEOUT, &nodes, |reason| reporter.say(reason.to_owned())).await;
    reporter.notes.extend(ended.map_err(ApiError::failed)?);
    Ok(())
}
