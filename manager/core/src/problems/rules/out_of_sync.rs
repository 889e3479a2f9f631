//! Finds the nodes that keep failing to reach their desired state.

use crate::problems::Problem;
use crate::store::State;
use weft_proto::object::{Node, NodeCondition, NodeError, NodeState};

/// Number of errors that a problem quotes.
const MAX_QUOTED: usize = 5;

/// Other faults of a node from which this one may follow.
const CAUSES: [NodeCondition; 3] =
    [NodeCondition::DiskFull, NodeCondition::DiskStalled, NodeCondition::EngineUnresponsive];

pub(super) fn problems(state: &State) -> impl Iterator<Item = Problem> {
    state.nodes().filter_map(move |node| problem(state, node))
}

fn problem(state: &State, node: &Node) -> Option<Problem> {
    let condition = NodeCondition::OutOfSync;
    let (host, errors) = (&node.description.hostname, &node.description.errors);
    let is_stuck = node.has(condition);
    if !is_stuck && errors.is_empty() {
        return None;
    }
    let task_of = |error: &NodeError| error.task.and_then(|id| state.task(id));
    let task = errors.iter().find_map(task_of);
    let title = match task {
        _ if is_stuck => format!("Node {host} {}", condition.summary()),
        Some(task) => format!("Node {host} cannot set up the network of task {}", task.name()),
        None => format!("Node {host} does not reach its desired state"),
    };
    let quote = |error: &NodeError| match task_of(error) {
        Some(task) => format!("Network of task {}: {}.", task.name(), error.reason),
        None => format!("Error: {}.", error.reason),
    };
    let command = task
        .filter(|_| !is_stuck)
        .map(|task| format!("weft service update --force {}", task.service_name));
    let remedy = if command.is_some() {
        "The node keeps trying. Remove the cause, or replace the task.".to_owned()
    } else {
        format!("The node keeps trying. To fix it: {}.", condition.remedy(host))
    };
    let is_explained = node.status.state != NodeState::Ready
        || node.is_away()
        || node.lacks_data_addr()
        || CAUSES.into_iter().any(|cause| node.has(cause));
    let problem = Problem::of_node(condition, node, &title)
        .critical_if(is_stuck || task.is_some())
        .because(errors.iter().take(MAX_QUOTED).map(quote))
        .because(is_stuck.then_some("It may send traffic to tasks that no longer exist."))
        .remedy(&remedy, &command.unwrap_or_default());
    Some(problem.inhibited_if(is_explained))
}
