//! Creates, lists and removes volumes.

use crate::api::error::ApiError;
use crate::api::lookup::check_stack;
use crate::api::{feature_gate, lookup};
use crate::propose::retry::Decision;
use crate::request_context::Scope;
use crate::store::State;
use crate::volumes;
use std::collections::BTreeSet;
use std::sync::Arc;
use weft_proto::command::Change;
use weft_proto::object::{Meta, Node, NodeState, Volume};
use weft_proto::spec::VolumeSpec;
use weft_proto::{NodeId, VolumeId, wire};

/// Creates a volume, or returns the existing one of this name: as in Docker, that is not an error
/// if driver and options match. Its data is created with the first task.
pub(super) fn create(
    state: &State,
    scope: &Scope,
    id: VolumeId,
    spec: &VolumeSpec,
) -> Result<Decision<Volume>, ApiError> {
    check_stack(scope, "volume", &spec.labels)?;
    check_stack_isolation(scope, spec)?;
    feature_gate::check_volumes(state)?;
    let same = |known: &VolumeSpec| {
        (known.driver(), &known.options) == (spec.driver(), &spec.options)
            && scope.has(&known.labels)
    };
    let found = state.volume(id).or_else(|| state.volume_named(&spec.name));
    match found {
        Some(found) if found.id == id || same(&found.spec) => {
            Ok(Decision { changes: Vec::new(), outcome: Volume::clone(found) })
        }
        Some(_) => Err(ApiError::VolumeTaken(spec.name.clone())),
        None => {
            let volume = Volume {
                meta: Meta::default(),
                id,
                spec: spec.clone(),
                slot: None,
                copies: volumes::existing(state, &spec.name),
            };
            Ok(Decision { changes: vec![Change::create(volume.clone())], outcome: volume })
        }
    }
}

/// Rejects volumes that would give stack users access to the data of others: options may name any
/// directory or device.
fn check_stack_isolation(scope: &Scope, spec: &VolumeSpec) -> Result<(), ApiError> {
    let Some(stack) = scope.only() else {
        return Ok(());
    };
    let own = spec.name.strip_prefix(stack.as_str());
    let what = if spec.driver.is_some() || !spec.options.is_empty() {
        "options of a volume".to_owned()
    } else if !own.is_some_and(|rest| rest.starts_with('_')) {
        format!("volume {}, whose name does not start with {stack}_", spec.name)
    } else {
        return Ok(());
    };
    let stack = stack.clone();
    Err(ApiError::RootOnNode { what, stack })
}

/// Lists one volume, or all of them by name when `target` is empty, with their nodes and users.
pub(super) fn list(
    state: &State,
    scope: &Scope,
    target: &str,
) -> Result<Vec<wire::VolumeListing>, ApiError> {
    let mut found: Vec<Arc<Volume>> = match target {
        "" => {
            let mine = |volume: &&Arc<Volume>| scope.has(&volume.spec.labels);
            state.volumes().filter(mine).cloned().collect()
        }
        target => vec![lookup::volume(state, scope, target)?],
    };
    found.sort_by(|a, b| a.spec.name.cmp(&b.spec.name));
    let users = volumes::users(state, |labels| scope.has(labels));
    let listing = |volume: Arc<Volume>| wire::VolumeListing {
        hostnames: volume.copies.keys().map(|node| hostname(state, *node)).collect(),
        users: users.get(&volume.spec.name).into_iter().flatten().cloned().collect(),
        volume: Some((&*volume).into()),
    };
    Ok(found.into_iter().map(listing).collect())
}

fn hostname(state: &State, node: NodeId) -> String {
    match state.node(node) {
        Some(node) => node.description.hostname.clone(),
        None => node.short().to_owned(),
    }
}

/// Result of a removal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Removed {
    pub(super) id: VolumeId,
    pub(super) name: String,
    /// What happens to the data.
    pub(super) notes: Vec<String>,
}

/// Removes a volume, and has its nodes delete the data. With `force`, it is removed even if
/// services use it, except on nodes where one of their tasks should run: a service that waits for a
/// permanently lost node then starts with an empty volume.
pub(super) fn remove(
    state: &State,
    scope: &Scope,
    target: &str,
    force: bool,
) -> Result<Decision<Removed>, ApiError> {
    feature_gate::check_volumes(state)?;
    let volume = lookup::volume(state, scope, target)?;
    let name = &volume.spec.name;
    let users: BTreeSet<String> =
        volumes::users(state, |labels| scope.has(labels)).remove(name).unwrap_or_default();
    if !users.is_empty() && !force {
        return Err(ApiError::VolumeUsed {
            volume: name.clone(),
            users: users.into_iter().collect::<Vec<_>>().join(", "),
        });
    }
    let mut rest = Volume::clone(&volume);
    let (mut changes, mut notes) = (Vec::new(), Vec::new());
    for id in volume.copies.keys() {
        let node = state.node(*id);
        if node.is_some_and(|node| runs_with(state, node, name)) {
            continue;
        }
        rest.copies.remove(id);
        if let Some(node) = node {
            notes.extend(removal_note(&volume, node));
            if feature_gate::deletes_volumes(node) {
                let mut node = Node::clone(node);
                node.volume_removals.insert(volume.id, name.clone());
                changes.push(Change::update(node));
            }
        }
    }
    if rest.copies.is_empty() {
        changes.push(Change::remove(rest));
    } else if rest.copies == volume.copies {
        return Err(ApiError::VolumeInRunningTask {
            volume: name.clone(),
            users: users.into_iter().collect::<Vec<_>>().join(", "),
        });
    } else {
        changes.push(Change::update(rest));
    }
    Ok(Decision { changes, outcome: Removed { id: volume.id, name: name.clone(), notes } })
}

/// Checks whether a task with the volume should run on a node.
fn runs_with(state: &State, node: &Node, name: &str) -> bool {
    let place = (node.id, node.description.hostname.as_str());
    state
        .tasks_of_node(node.id)
        .filter(|task| task.is_wanted())
        .any(|task| task.uses_volume(name, place))
}

fn removal_note(volume: &Volume, node: &Node) -> Option<String> {
    let (name, host) = (&volume.spec.name, &node.description.hostname);
    let responses = node.status.state == NodeState::Ready && !node.is_away();
    let deletes = feature_gate::deletes_volumes(node);
    match (volume.is_kept_by_node(), responses) {
        (false, _) => None,
        (true, _) if !deletes => {
            Some(format!("{name}: {host} runs an older release, so delete the data there manually"))
        }
        (true, true) => Some(format!("{name}: its data on {host} is deleted")),
        (true, false) => Some(format!(
            "{name}: {host} is not responding; its data there is deleted when the node is back"
        )),
    }
}
