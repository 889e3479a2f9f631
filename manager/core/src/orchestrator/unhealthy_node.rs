//! Decides whether a task leaves a node because of that node's conditions.

use crate::orchestrator::node_eligibility::{NodeEligibility, node_eligibility};
use crate::store::State;
use crate::volumes;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::object::{Impact, Node, NodeCondition, Task};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// Time between two such moves of a slot: longer than the pull of a large image.
const MOVES_AGAIN_AFTER: Duration = Duration::from_secs(30 * 60);
/// How long after a change was proposed tasks may still be created by a plan that has not seen it.
const COMMITTED_WITHIN: Duration = Duration::from_secs(30);

/// Returns the condition for which a task leaves its node: it does not work there, and would
/// elsewhere.
pub(super) fn reason_to_leave(state: &State, node: &Node, task: &Task) -> Option<NodeCondition> {
    let condition = node.blocking_condition(&task.spec)?;
    let since = *node.status.conditions.get(&condition)?;
    let suffers = task.status.state < TaskState::Running && !has_just_moved(state, task)
        || condition.impact(&task.spec) == Impact::Unreachable
            && serves_other_nodes(state, node, task);
    let is_better = |other: &Arc<Node>| {
        other.impact(&task.spec) < Impact::CannotStart
            && node_eligibility(other, &task.spec) == NodeEligibility::Run
            && !was_placed_knowing(state, task, since.max(other.status.since))
    };
    (suffers && can_move(state, task) && state.nodes().any(is_better)).then_some(condition)
}

/// Checks whether the scheduler chose a task's node despite a change of the nodes that was proposed at
/// `changed`, so that it would choose it again. Just after that time, only a second choice shows this.
fn was_placed_knowing(state: &State, task: &Task, changed: Timestamp) -> bool {
    let created = task.meta.created_at;
    let is_first_choice = |other: &Arc<Task>| {
        (other.service, other.slot) == (task.service, task.slot)
            && other.id != task.id
            && (changed..=created).contains(&other.meta.created_at)
    };
    created.since(changed) >= COMMITTED_WITHIN
        || task.node.is_some_and(|node| state.tasks_of_node(node).any(is_first_choice))
}

/// Checks whether a task replaces one that was given up before it started. It may be the cause itself,
/// with an image that fills every disk.
fn has_just_moved(state: &State, task: &Task) -> bool {
    state.tasks_of_service(task.service).any(|other| {
        other.slot == task.slot
            && other.id != task.id
            && other.desired == DesiredState::Shutdown
            && other.node.is_some_and(|node| Some(node) != task.node)
            && (other.status.state < TaskState::Running
                || other.status.state == TaskState::Shutdown && other.status.exit_code.is_none())
            && other.spec == task.spec
            && task.meta.created_at.since(other.status.at) < MOVES_AGAIN_AFTER
    })
}

fn can_move(state: &State, task: &Task) -> bool {
    let has_choice = state.service(task.service).is_some_and(|it| !it.spec.mode.is_global());
    let writes = || task.status.state == TaskState::Running && has_data(state, task);
    has_choice && !writes() && volumes::pinning_volumes(state, task).is_empty()
}

/// Checks whether a task is meant to be reached through the cluster's networks. One that shares a
/// network with data on its own node works only there.
fn serves_other_nodes(state: &State, node: &Node, task: &Task) -> bool {
    let is_local_data = |other: &Arc<Task>| {
        other.is_wanted()
            && other.addresses.keys().any(|network| task.addresses.contains_key(network))
            && has_data(state, other)
    };
    has_clients(state, task) && !state.tasks_of_node(node.id).any(is_local_data)
}

fn has_data(state: &State, task: &Task) -> bool {
    volumes::exclusive_data(state, task).is_some()
}

/// Checks whether others may send traffic to a task once it runs. If its service is gone, nothing
/// leads there.
pub(super) fn has_clients(state: &State, task: &Task) -> bool {
    state.service(task.service).is_some_and(|service| {
        !(task.addresses.is_empty()
            && service.ports.is_empty()
            && state.service_routes(service.id).is_none()
            && state.callers_of(service.id).next().is_none())
    })
}
