//! Decides which volumes leave nodes before these are drained, and in which steps.

use crate::{Client, Control, RequestError, volume_job};
use std::collections::BTreeSet;
use tonic::Status;
use weft_proto::object::{Node, VolumeJob};
use weft_proto::spec::{Labels, is_kept_by_node};
use weft_proto::wire;

/// Sets the availability of a node.
pub async fn set_availability(
    client: &Client,
    target: &str,
    availability: wire::Availability,
    request_id: String,
) -> Result<wire::UpdateNodeResponse, RequestError> {
    let request = wire::UpdateNodeRequest {
        target: target.to_owned(),
        availability: Some(availability.into()),
        request_id,
        ..wire::UpdateNodeRequest::default()
    };
    client.send(&request, Control::update_node).await
}

/// Returns the names of the volumes that have to leave the node with this ID.
pub async fn volumes_to_move(client: &Client, node: &str) -> Result<Vec<String>, RequestError> {
    let mut control = client.control();
    let services = control.list_services(wire::ListServicesRequest::default()).await?.into_inner();
    let request = wire::ListVolumesRequest { all: true, ..wire::ListVolumesRequest::default() };
    let volumes = control.list_volumes(request).await?.into_inner().volumes;
    // Tasks of global services do not move.
    let users: BTreeSet<String> = services
        .services
        .into_iter()
        .filter_map(|listing| listing.service?.spec)
        .filter(|spec| spec.global.is_none() && spec.global_job.is_none())
        .map(|spec| spec.name)
        .collect();
    Ok(volumes.into_iter().filter(|it| holds(it, node, &users)).map(|it| it.source).collect())
}

/// Checks whether a volume on a node keeps a task of one of `users` there, or has no user at all. One with
/// driver options cannot move, which only matters if a task needs it.
fn holds(listing: &wire::VolumeListing, node: &str, users: &BTreeSet<String>) -> bool {
    let spec = listing.volume.as_ref().and_then(|volume| volume.spec.clone()).unwrap_or_default();
    let options: Labels = spec.options.into_iter().map(|it| (it.key, it.value)).collect();
    let is_unused = listing.volume.is_some() && listing.users.is_empty() && options.is_empty();
    !listing.source.starts_with('/')
        && is_kept_by_node(Some(spec.driver.as_str()).filter(|it| !it.is_empty()), &options)
        && (is_unused || listing.services.iter().any(|user| users.contains(user)))
        && listing.copies.iter().any(|copy| copy.node_id == node && copy.state == "current")
}

/// Returns the availability that a node was given since it was read, unless that is the drain's own pause.
fn set_since(before: &Node, listed: &[wire::Node]) -> Option<wire::Availability> {
    let version = |node: &Node| node.spec_version.unwrap_or(node.meta.version);
    let now = listed.iter().find(|node| node.id == before.id.as_str())?;
    let now = Node::try_from(now.clone()).ok()?;
    let availability = wire::Availability::from(now.spec.availability);
    (version(&now) > version(before) && availability != wire::Availability::Pause)
        .then_some(availability)
}

/// The moves that empty some nodes. The caller runs each of them, and shows its progress.
#[derive(Debug)]
pub struct VolumeMoves {
    client: Client,
    /// With their former availability.
    nodes: Vec<Node>,
    emptied: usize,
    /// What has left the next node, whose report may lag behind a move.
    moved: BTreeSet<String>,
}

impl VolumeMoves {
    /// Changes nothing yet.
    pub fn new(client: Client, nodes: Vec<Node>) -> Self {
        VolumeMoves { client, nodes, emptied: 0, moved: BTreeSet::new() }
    }

    /// Pauses all nodes, so that no volume moves to one that is next.
    pub async fn begin(&self, request_id: impl Fn() -> String) -> Result<(), RequestError> {
        for node in &self.nodes {
            let pause = wire::Availability::Pause;
            set_availability(&self.client, node.id.as_str(), pause, request_id()).await?;
        }
        Ok(())
    }

    /// Returns the nodes to which another command has given an availability, with that.
    async fn overruled(&self) -> Result<Vec<(&Node, wire::Availability)>, RequestError> {
        let request = wire::ListNodesRequest::default();
        let listed = self.client.send(&request, Control::list_nodes).await?.nodes;
        Ok(self.nodes.iter().filter_map(|node| Some((node, set_since(node, &listed)?))).collect())
    }

    /// Returns the next move; `None` once the nodes can be drained. Fails if one was activated meanwhile.
    pub async fn next_move(&mut self) -> Result<Option<wire::StartVolumeJobRequest>, RequestError> {
        for (node, availability) in self.overruled().await? {
            if availability == wire::Availability::Active {
                let host = &node.description.hostname;
                let message = format!("{host} was activated: a later command has ended the drain");
                return Err(Status::failed_precondition(message).into());
            }
        }
        while let Some(node) = self.nodes.get(self.emptied) {
            let names = volumes_to_move(&self.client, node.id.as_str()).await?;
            if let Some(name) = names.into_iter().find(|name| !self.moved.contains(name)) {
                self.moved.insert(name.clone());
                return Ok(Some(wire::StartVolumeJobRequest {
                    from_node: node.id.to_string(),
                    ..volume_job::request("move", vec![name])
                }));
            }
            self.emptied += 1;
            self.moved.clear();
        }
        Ok(None)
    }

    /// Records a move that has succeeded, which may have taken further volumes along.
    pub fn record(&mut self, job: &VolumeJob) {
        self.moved.extend(job.names().map(str::to_owned));
    }

    /// Gives the nodes their former availability after a failure, and says whether that has worked.
    pub async fn give_up(&self, request_id: impl Fn() -> String) -> String {
        let mut notes = Vec::new();
        // Without an answer, setting the availability fails too, and the note says so.
        let overruled = self.overruled().await.unwrap_or_default();
        for node in &self.nodes {
            if overruled.iter().any(|(other, _)| other.id == node.id) {
                let host = &node.description.hostname;
                notes.push(format!("{host} keeps the availability that it was given meanwhile"));
                continue;
            }
            let (host, former) = (&node.description.hostname, node.spec.availability);
            let set = set_availability(&self.client, node.id.as_str(), former.into(), request_id());
            notes.push(match set.await {
                Ok(_) => format!("{host} was not drained, and its availability is {former} again"),
                Err(_) => format!(
                    "{host} was not drained, and may be paused until you run \"weft node update \
                     {host} --availability {former}\""
                ),
            });
        }
        notes.join("; ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_current_copies_are_moved_and_none_of_global_services() {
        let moves = |source: &str, user: &str, node: &str, state: &str| {
            let (node_id, state) = (node.to_owned(), state.to_owned());
            let listing = wire::VolumeListing {
                volume: user.is_empty().then(wire::Volume::default),
                source: source.to_owned(),
                users: user.split_terminator(',').map(|name| format!("service {name}")).collect(),
                services: user.split_terminator(',').map(str::to_owned).collect(),
                copies: vec![wire::CopyListing { node_id, state, ..Default::default() }],
                ..Default::default()
            };
            holds(&listing, "n1", &BTreeSet::from(["db".to_owned()]))
        };
        assert!(moves("db", "db", "n1", "current"));
        assert!(moves("db", "", "n1", "current"));
        assert!(!moves("db", "db", "n2", "current"));
        assert!(!moves("db", "db", "n1", "outdated"));
        assert!(!moves("db", "agent", "n1", "current"));
        assert!(!moves("/srv/db", "db", "n1", "current"));
    }
}
