//! Updates, promotes, demotes and removes nodes.

pub mod departure;
pub mod drain;
pub mod join_token;
mod obstacles;
mod revoked_tokens;

pub use revoked_tokens::NewSecrets;

use crate::error::ApiError;
use crate::{lookup, size_limit};
use std::sync::Arc;
use weft_core::membership::quorum::{
    Managers, check_removal, departing_managers, serialize_removals,
};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::volumes;
use weft_proto::command::Change;
use weft_proto::convert::{ConvertError, labels};
use weft_proto::label::KnownLabel;
use weft_proto::object::{Node, NodeState, Task, is_private};
use weft_proto::spec::{Availability, Labels};
use weft_proto::{NodeId, Role, wire};

/// Refers to the manager that serves the request, unless a node has this host name.
const SELF: &str = "self";

/// Holds the requested changes to a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeEdit {
    availability: Option<Availability>,
    role: Option<Role>,
    add_labels: Labels,
    remove_labels: Vec<String>,
}

impl NodeEdit {
    /// Checks whether it drains the node.
    pub fn drains(&self) -> bool {
        self.availability == Some(Availability::Drain)
    }

    /// Reads the request.
    pub fn read(request: &wire::UpdateNodeRequest) -> Result<Self, ApiError> {
        let availability = request.availability.map(read_availability).transpose()?;
        let add_labels = labels(request.add_labels.clone()).map_err(|e| e.within("add"))?;
        let ingress = KnownLabel::Ingress.key();
        if add_labels.get(ingress).is_some_and(|value| value.parse::<bool>().is_err()) {
            return Err(ConvertError::at(ingress, "expected true or false").into());
        }
        weft_core::public_dns::check_label(&add_labels)?;
        Ok(Self {
            availability,
            role: request.role.map(read_role).transpose()?,
            add_labels,
            remove_labels: request.remove_labels.clone(),
        })
    }
}

fn read_availability(number: i32) -> Result<Availability, ConvertError> {
    wire::Availability::try_from(number)
        .map_err(|_| ConvertError::new(format!("unknown value {number}")))
        .and_then(Availability::try_from)
        .map_err(|error| error.within("availability"))
}

fn read_role(number: i32) -> Result<Role, ConvertError> {
    wire::NodeRole::try_from(number)
        .map_err(|_| ConvertError::new(format!("unknown value {number}")))
        .and_then(Role::try_from)
        .map_err(|error| error.within("role"))
}

/// Finds a node; `this` is the manager that serves the request.
pub fn find(state: &State, target: &str, this: NodeId) -> Result<Arc<Node>, ApiError> {
    match (lookup::node(state, target), state.node(this)) {
        (Err(_), Some(node)) if target == SELF => Ok(node.clone()),
        (found, _) => found,
    }
}

/// Lists all nodes by host name.
pub fn list(state: &State) -> Vec<Arc<Node>> {
    let mut nodes: Vec<_> = state.nodes().cloned().collect();
    nodes.sort_by(|a, b| {
        let name = a.description.hostname.cmp(&b.description.hostname);
        name.then(a.number.cmp(&b.number))
    });
    nodes
}

/// Rejects a change if the node was modified since the caller read it; `version` 0 matches any.
pub fn check_version(node: &Node, version: u64) -> Result<(), ApiError> {
    if version == 0 || version == node.meta.version {
        return Ok(());
    }
    Err(ApiError::ChangedMeanwhile {
        what: format!("node {}", node.description.hostname),
        found: node.meta.version,
        expected: version,
    })
}

/// Changes availability, role and labels. Removing a label that does not exist is no error.
pub fn update(
    state: &State,
    node: &Node,
    edit: &NodeEdit,
    members: &Managers,
) -> Result<Decision<Node>, ApiError> {
    let mut new = node.clone();
    let mut changes = Vec::new();
    if let Some(role) = edit.role.filter(|role| *role != node.spec.role) {
        changes.extend(change_role(state, node, role, members)?);
        new.spec.role = role;
    }
    new.spec.availability = edit.availability.unwrap_or(new.spec.availability);
    for key in &edit.remove_labels {
        new.spec.labels.remove(key);
    }
    new.spec.labels.extend(edit.add_labels.clone());
    // Labels can still be removed from a node that has too many.
    if !edit.add_labels.is_empty() {
        size_limit::node(&new)?;
    }
    if new != *node {
        changes.push(Change::update(new.clone()));
    }
    Ok(Decision { changes, outcome: new })
}

/// Checks that a node may change its role, and guards the quorum while it does.
fn change_role(
    state: &State,
    node: &Node,
    role: Role,
    members: &Managers,
) -> Result<Option<Change>, ApiError> {
    let name = node.description.hostname.clone();
    match (role, node.manager) {
        (Role::Manager, None) => Ok(None),
        // Its Raft ID is retired; it gets a new one once it is a worker.
        (Role::Manager, Some(_)) => Err(ApiError::DemotionPending { node: name }),
        // It was promoted but never became a manager.
        (Role::Worker, None) => Ok(None),
        (Role::Worker, Some(_)) => {
            check_removal(members, node.id.as_str(), &name, &departing_managers(state, members))?;
            Ok(serialize_removals(state))
        }
    }
}

/// Removes a node that is no longer trusted, whatever its state: managers drop its connections, and
/// other nodes its packets. A manager is only removed if the others keep a quorum. Returns a sentence
/// about each join token that ends with it.
pub fn revoke(
    state: &State,
    node: &Node,
    this: NodeId,
    members: &Managers,
    secrets: &NewSecrets,
) -> Result<(Decision<NodeId>, Vec<String>), ApiError> {
    if node.id == this {
        return Err(ApiError::RevokesItself { node: node.description.hostname.clone() });
    }
    let loss = volumes::without_revoked_node(state, node.id);
    let mut removed = removal(state, node, loss, members)?;
    let notes = revoked_tokens::end(state, node, secrets, &mut removed.changes)?;
    Ok((removed, notes))
}

fn removal(
    state: &State,
    node: &Node,
    loss: volumes::Loss,
    members: &Managers,
) -> Result<Decision<NodeId>, ApiError> {
    if node.manager.is_some() {
        let name = &node.description.hostname;
        check_removal(members, node.id.as_str(), name, &departing_managers(state, members))?;
    }
    let mut changes = vec![Change::remove(node.clone())];
    changes.extend(loss.with_guard(node.manager.and_then(|_| serialize_removals(state))));
    Ok(Decision { changes, outcome: node.id })
}

/// Removes a node that is down. A manager must also have lost contact with the others, since it
/// votes until it leaves the Raft group.
pub fn remove(
    state: &State,
    node: &Node,
    force: bool,
    members: &Managers,
) -> Result<Decision<NodeId>, ApiError> {
    let down = node.status.state == NodeState::Down;
    let manages = node.manager.is_some() || node.spec.role == Role::Manager;
    let name = node.description.hostname.clone();
    let loss = volumes::without_node(state, node.id);
    if manages && !down {
        return Err(ApiError::NodeIsManager { node: name });
    }
    let obstacles = obstacles::of_removal(node, manages, &loss);
    if !obstacles.is_empty() && !force {
        let ways_back = if down {
            loss.ways_back
        } else {
            // Its data is within reach, so no older copy is needed.
            let moves = format!("`weft node drain {name} --move-volumes` takes its volumes away");
            Vec::from_iter(volumes_can_move(state, node).then_some(moves))
        };
        return Err(ApiError::NodeIsNeeded { node: name, obstacles, ways_back });
    }
    removal(state, node, loss, members)
}

/// Warns about the promotion of a node behind NAT. It is not refused: the managers may reach the
/// node's own address through a VPN.
pub fn promotion_note(node: &Node) -> Option<String> {
    let external = node.description.external;
    let is_hidden = external.public.is_none() && is_private(node.data_addr);
    let observed = external.observed.filter(|_| is_hidden && node.spec.role == Role::Worker)?;
    let (host, own) = (&node.description.hostname, node.data_addr);
    Some(format!(
        "{host} is behind NAT, and gets no vote unless the other managers can reach it at {own}: \
         forward its ports and run \"weft cluster update-addr --advertise-addr {observed}\" on it, \
         or undo this with \"weft node demote {host}\""
    ))
}

/// Checks whether volumes, and no bind mounts, keep one of the node's tasks there.
pub fn volumes_can_move(state: &State, node: &Node) -> bool {
    let moves =
        |task: &Task| state.service(task.service).is_some_and(|it| it.spec.mode.slots().is_some());
    state.tasks_of_node(node.id).filter(|task| task.is_wanted() && moves(task)).any(|task| {
        let tied = volumes::pinning_volumes(state, task);
        !tied.is_empty() && !tied.iter().any(|source| source.starts_with('/'))
    })
}
