//! Finds the nodes on which tasks keep failing to start, although they start elsewhere. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use weft_core::store::State;
use weft_proto::object::{Node, NodeCondition, Task};
use weft_proto::reason::TaskReason;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, ServiceId};

/// Failures in a row: as many as make the scheduler try another node.
const FAILURES: usize = 3;
/// How long after its creation a task counts.
const WINDOW: Duration = Duration::from_secs(5 * 60);
/// How long the condition lasts if no task starts. The node ranks last, so few will try.
const RETRY_AFTER: Duration = Duration::from_secs(30 * 60);

/// Returns those nodes.
pub(super) fn failing_nodes(state: &State, now: Timestamp) -> BTreeSet<NodeId> {
    let mut running = BTreeMap::new();
    let mut runs_elsewhere = |task: &Task| {
        let examples = running.entry(task.service).or_insert_with(|| examples(state, task.service));
        examples.iter().any(|other| other.node != task.node && other.spec == task.spec)
    };
    let suspects: BTreeSet<NodeId> = state
        .failed_starts()
        .filter(|task| failed_to_start(task, now))
        .filter_map(|task| task.node)
        .chain(state.nodes_with_conditions().map(|node| node.id))
        .collect();
    let nodes = suspects.into_iter().filter_map(|id| state.node(id));
    let failing = nodes.filter(|node| keeps_failing(state, node, now, &mut runs_elsewhere));
    failing.map(|node| node.id).collect()
}

fn keeps_failing(
    state: &State,
    node: &Node,
    now: Timestamp,
    mut runs_elsewhere: impl FnMut(&Task) -> bool,
) -> bool {
    let (mut last_start, mut failed) = (None, Vec::new());
    for task in state.tasks_of_node(node.id) {
        if task.status.state == TaskState::Running {
            last_start = last_start.max(Some(task.status.at));
        } else if failed_to_start(task, now) {
            failed.push(task);
        }
    }
    let is_latest = |at: Timestamp| last_start.is_none_or(|start| start < at);
    let since = node.status.conditions.get(&NodeCondition::StartsFailing);
    let counted = failed.into_iter().filter(|it| is_latest(it.status.at) && runs_elsewhere(it));
    since.is_some_and(|since| is_latest(*since) && now.since(*since) < RETRY_AFTER)
        || counted.count() >= FAILURES
}

/// A program that exits with an error has started, and so has an older task that became unhealthy.
fn failed_to_start(task: &Task, now: Timestamp) -> bool {
    matches!(task.status.state, TaskState::Rejected | TaskState::Failed)
        && task.status.exit_code.is_none()
        && task.status.reason != Some(TaskReason::WrongArchitecture)
        && now.since(task.meta.created_at) < WINDOW
}

/// Returns running tasks of a service: for each spec, on up to two nodes.
fn examples(state: &State, service: ServiceId) -> Vec<&Arc<Task>> {
    let mut examples: Vec<&Arc<Task>> = Vec::new();
    // A global service that needs a device which one node lacks would mark that forever.
    if state.service(service).is_none_or(|it| it.spec.mode.is_global()) {
        return examples;
    }
    for task in state.tasks_of_service(service).filter(|it| it.status.state == TaskState::Running) {
        let alike = || examples.iter().filter(|it| it.spec == task.spec);
        if alike().count() < 2 && alike().all(|it| it.node != task.node) {
            examples.push(task);
        }
    }
    examples
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{node, node_id, service, state, task};
    use weft_proto::object::Object;

    fn at(seconds: i64) -> Timestamp {
        Timestamp::from_millis(seconds * 1000)
    }

    /// Returns whether `first` is found, given tasks with their node, state, exit code and time.
    fn is_found(first: Node, tasks: &[(u128, TaskState, Option<i32>, i64)], now: i64) -> bool {
        let service = service(1, 9);
        let tasks = (1..).zip(tasks).map(|(id, (on, state, exit_code, seconds))| {
            let mut task = Task { node: Some(node_id(*on)), ..task(id, &service) };
            (task.status.state, task.status.exit_code, task.status.at) =
                (*state, *exit_code, at(*seconds));
            Object::from(task)
        });
        let others = [first.into(), node(2).into(), service.clone().into()];
        failing_nodes(&state(others.into_iter().chain(tasks).collect()), at(now))
            .contains(&node_id(1))
    }

    #[test]
    fn a_node_is_at_fault_only_if_nothing_has_started_since_and_the_same_task_runs_elsewhere() {
        let (fails, crashes) =
            ((1, TaskState::Failed, None, 50), (1, TaskState::Failed, Some(1), 50));
        let (elsewhere, later) =
            ((2, TaskState::Running, None, 0), (1, TaskState::Running, None, 60));
        assert!(is_found(node(1), &[fails, fails, fails, elsewhere], 100));
        assert!(!is_found(node(1), &[fails, fails, fails, elsewhere], 400), "long ago");
        assert!(!is_found(node(1), &[fails, fails, fails], 100), "a bad release");
        assert!(!is_found(node(1), &[fails, fails, crashes, elsewhere], 100));
        assert!(!is_found(node(1), &[fails, fails, fails, elsewhere, later], 100));
    }

    #[test]
    fn the_condition_outlasts_the_failed_tasks_until_one_starts_or_it_is_time_to_retry() {
        let mut marked = node(1);
        marked.status.conditions.insert(NodeCondition::StartsFailing, at(50));
        assert!(is_found(marked.clone(), &[(1, TaskState::Running, None, 0)], 1000));
        assert!(!is_found(marked.clone(), &[(1, TaskState::Running, None, 60)], 1000));
        assert!(!is_found(marked, &[], 2000));
    }
}
