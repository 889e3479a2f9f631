//! Moves the volumes off nodes, for `weft node drain --move-volumes`.

use crate::cli_context::CliContext;
use crate::convergence::volume_job::{JobRunner, request};
use crate::error::Interrupted;
use crate::fetch;
use crate::render::volume::VolumeRow;
use std::collections::BTreeSet;
use weft_client::{Client, Control, RequestError};
use weft_proto::object::Node;
use weft_proto::wire;

/// Sets the availability of a node.
pub(super) async fn set_availability(
    context: &CliContext,
    client: &Client,
    target: &str,
    availability: wire::Availability,
) -> Result<wire::UpdateNodeResponse, RequestError> {
    let request = wire::UpdateNodeRequest {
        target: target.to_owned(),
        availability: Some(availability.into()),
        request_id: context.request_id(),
        ..wire::UpdateNodeRequest::default()
    };
    client.send(&request, Control::update_node).await
}

/// Moves the volumes off the nodes, which are left paused.
///
/// # Errors
/// A volume cannot move. The nodes then have their former availability again.
pub(super) async fn run(
    context: &CliContext,
    client: &Client,
    runner: &mut JobRunner<'_>,
    targets: &[String],
) -> anyhow::Result<()> {
    let listed = fetch::nodes(client).await?;
    let find = |target: &String| fetch::find_node(&listed.all, &listed.own, target);
    let nodes: Vec<&Node> = targets.iter().map(find).collect::<anyhow::Result<_>>()?;
    let Err(error) = empty(context, client, runner, &nodes).await else {
        return Ok(());
    };
    let mut notes = Vec::new();
    for node in nodes {
        let (host, former) = (&node.description.hostname, node.spec.availability);
        notes.push(
            match set_availability(context, client, node.id.as_str(), former.into()).await {
                Ok(_) => format!("{host} was not drained, and its availability is {former} again"),
                Err(_) => format!(
                    "{host} was not drained, and may be paused until you run \"weft node update \
                 {host} --availability {former}\""
                ),
            },
        );
    }
    let notes = notes.join("; ");
    if error.is::<Interrupted>() {
        return Err(Interrupted(format!("{error}; {notes}")).into());
    }
    Err(error.context(notes))
}

async fn empty(
    context: &CliContext,
    client: &Client,
    runner: &mut JobRunner<'_>,
    nodes: &[&Node],
) -> anyhow::Result<()> {
    // All of them first, so that no volume moves to one that is next.
    for node in nodes {
        set_availability(context, client, node.id.as_str(), wire::Availability::Pause).await?;
    }
    // Tasks of global services do not move.
    let services = fetch::services(client, "").await?;
    let users: BTreeSet<String> = services
        .iter()
        .filter(|(service, _)| service.spec.mode.slots().is_some())
        .map(|(service, _)| service.spec.name.to_string())
        .collect();
    for node in nodes {
        // A node's report may lag behind a move.
        let mut moved: BTreeSet<String> = BTreeSet::new();
        loop {
            let mut rows = fetch::volumes(client, "").await?;
            rows.retain(|row| !moved.contains(&row.name) && holds(row, node.id.as_str(), &users));
            let Some(row) = rows.into_iter().next() else { break };
            let request = wire::StartVolumeJobRequest {
                from_node: node.id.to_string(),
                ..request("move", vec![row.name.clone()])
            };
            let started = runner.start(request).await?;
            let done = runner.wait(&started.job, false).await?;
            // Use standard error: scripts parse the IDs of the nodes.
            eprintln!("{}", done.outcome(context.now()));
            moved.extend(done.job.names().map(str::to_owned).chain([row.name]));
        }
    }
    Ok(())
}

/// Checks whether a volume on a node keeps a task of one of `users` there, or has no user at all. One with
/// driver options cannot move, which only matters if a task needs it.
fn holds(row: &VolumeRow, node: &str, users: &BTreeSet<String>) -> bool {
    let is_unused = row.used_by.is_empty() && row.options.is_empty();
    row.is_of_cluster()
        && row.scope == "local"
        && (is_unused || row.services.iter().any(|user| users.contains(user)))
        && row.copies.iter().any(|copy| copy.node_id == node && copy.state == "current")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::volume::row;

    #[test]
    fn only_current_copies_are_moved_and_none_of_global_services() {
        let moves = |source: &str, user: &str, node: &str, state: &str| {
            let (node_id, state) = (node.to_owned(), state.to_owned());
            let listing = wire::VolumeListing {
                source: source.to_owned(),
                users: user.split_terminator(',').map(str::to_owned).collect(),
                copies: vec![wire::CopyListing { node_id, state, ..Default::default() }],
                ..Default::default()
            };
            let mut row = row(listing).unwrap();
            row.id = user.is_empty().then(|| weft_proto::VolumeId::from_entropy(1));
            holds(&row, "n1", &BTreeSet::from(["db".to_owned()]))
        };
        assert!(moves("db", "service db", "n1", "current"));
        assert!(moves("db", "", "n1", "current"));
        assert!(!moves("db", "service db", "n2", "current"));
        assert!(!moves("db", "service db", "n1", "outdated"));
        assert!(!moves("db", "service agent", "n1", "current"));
        assert!(!moves("/srv/db", "service db", "n1", "current"));
    }
}
