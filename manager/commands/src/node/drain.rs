//! Says what a drain does to the tasks of a node. Pure.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::node::{self, NodeEdit};
use std::collections::BTreeMap;
use weft_core::membership::quorum::Managers;
use weft_core::planner::Planner;
use weft_core::store::{self, State};
use weft_core::volumes;
use weft_proto::command::{Change, Command};
use weft_proto::object::{Content, Node, Object, Task};
use weft_proto::spec::{Availability, DataSource};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, NodeId, ServiceId, TaskId, wire};

/// The new tasks by their services and slots.
type Replacements = BTreeMap<(ServiceId, u32), Task>;

/// Describes how draining this node affects the data of its tasks.
pub fn notes(state: &State, node: &Node) -> Vec<String> {
    let wanted = state.tasks_of_node(node.id).filter(|task| task.is_wanted());
    wanted.filter_map(|task| note(state, node, task)).collect()
}

/// Tasks of global services do not move.
fn can_move(state: &State, task: &Task) -> bool {
    state.service(task.service).is_some_and(|service| service.spec.mode.slots().is_some())
}

fn note(state: &State, node: &Node, task: &Task) -> Option<String> {
    if !can_move(state, task) {
        return None;
    }
    let (name, host) = (task.name(), &node.description.hostname);
    let tied = volumes::pinning_volumes(state, task);
    if !tied.is_empty() {
        return Some(format!(
            "{name} stops and waits until {host} is active again: its data is in {}",
            tied.join(", ")
        ));
    }
    let has_data = |name: &String| {
        let copy = node.description.data.copies.get(&DataSource::Volume(name.clone()));
        copy.is_none_or(|copy| copy.content != Content::Empty)
    };
    let declared: Vec<String> =
        volumes::declared(state, task).into_iter().filter(has_data).collect();
    (!declared.is_empty()).then(|| {
        format!(
            "{name} moves without {}, which its image declares: mount a volume there to keep a task \
             with its data",
            declared.join(", ")
        )
    })
}

/// Drains nodes in a copy of the state, and describes what the planner then does to each of their tasks.
/// `this` is the manager's node, and `bits` are random.
pub fn preview(
    state: &State,
    request: &wire::PreviewDrainRequest,
    this: NodeId,
    now: Timestamp,
    bits: &dyn Fn() -> u128,
) -> Result<wire::PreviewDrainResponse, ApiError> {
    let mut nodes = BTreeMap::new();
    for target in &request.targets {
        let node = node::find(state, target, this)?;
        nodes.insert(node.id, node);
    }
    let edit = NodeEdit { availability: Some(Availability::Drain), ..NodeEdit::default() };
    let mut changes = Vec::new();
    for node in nodes.values() {
        changes.extend(node::update(state, node, &edit, &Managers::default())?.changes);
    }
    let command = Command { id: CommandId::from_entropy(bits()), at: now, changes, actor: None };
    let drained = store::apply(state, state.index() + 1, &command);
    drained.result.map_err(|conflict| ErrorKind::FailedPrecondition.with(conflict.message))?;
    let replacements = replacements(&drained.state, now, bits);
    let mut response = wire::PreviewDrainResponse::default();
    for node in nodes.values() {
        let runs = |task: &Task| task.is_wanted() && !task.status.state.is_terminal();
        for task in state.tasks_of_node(node.id).filter(|task| runs(task)) {
            response.effects.push(if leaves_with(state, task, &request.moved_volumes) {
                format!("{} moves with its volumes", task.name())
            } else {
                note(state, node, task).unwrap_or_else(|| placement(state, task, &replacements))
            });
        }
        response.volumes_can_move |= node::volumes_can_move(state, node);
    }
    response.effects.sort();
    Ok(response)
}

fn replacements(state: &State, now: Timestamp, bits: &dyn Fn() -> u128) -> Replacements {
    let round = Planner::default().round(state, None, now, &mut || TaskId::from_entropy(bits()));
    let mut found = Replacements::new();
    for change in round.changes {
        if let Change::Put { object: Object::Task(task), .. } = change
            && state.task(task.id).is_none()
        {
            found.insert((task.service, task.slot), task);
        }
    }
    found
}

fn leaves_with(state: &State, task: &Task, moved: &[String]) -> bool {
    moved.iter().any(|name| volumes::mounts_volume(state, task, name))
        && volumes::pinning_volumes(state, task).iter().all(|name| moved.contains(name))
}

fn placement(state: &State, task: &Task, replacements: &Replacements) -> String {
    let name = task.name();
    if !can_move(state, task) {
        return format!("{name} stops");
    }
    // It may have to wait for its turn, or for the old task to stop.
    let Some(new) = replacements.get(&(task.service, task.slot)) else {
        return format!("{name} is replaced on another node");
    };
    match new.node.and_then(|id| state.node(id)) {
        Some(node) => format!("{name} moves to {}", node.description.hostname),
        None => format!("{name} has no other node for now: {}", new.status.message),
    }
}
