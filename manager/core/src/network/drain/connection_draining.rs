//! Releases drained tasks, which their nodes may then stop.

use crate::network::drain::TrafficSources;
use crate::store::State;
use std::collections::BTreeMap;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::object::Task;
use weft_proto::task_state::{DesiredState, TaskState};

/// Result of one pass over the draining tasks.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Releases of tasks that get no more traffic.
    pub changes: Vec<Change>,
    /// Number of tasks that are still draining, by the node that lags the most.
    pub waiting: BTreeMap<NodeId, usize>,
}

/// Plans releases. `applied`: the revision that each node's kernel is programmed with.
pub fn plan(state: &State, applied: &BTreeMap<NodeId, u64>) -> Plan {
    let mut sources = TrafficSources::new(state, applied);
    let mut plan = Plan::default();
    let is_any_away = state.nodes().any(|node| node.is_away());
    let mut all_sources = TrafficSources::new(state, applied).with_away();
    for task in state.leaving() {
        // Waiting for a daemon to return must not keep a slot empty.
        let sources =
            if is_any_away && is_replaced(state, task) { &mut all_sources } else { &mut sources };
        match sources.slowest(task) {
            // A node at the task's version, or later, knows that the task is stopping.
            Some((at, node)) if at < task.meta.version => {
                *plan.waiting.entry(node).or_default() += 1;
            }
            Some(_) | None => {
                plan.changes.push(Change::update(Task { released: true, ..Task::clone(task) }))
            }
        }
    }
    plan
}

fn is_replaced(state: &State, old: &Task) -> bool {
    old.desired == DesiredState::Shutdown
        && state.tasks_of_service(old.service).any(|new| {
            new.slot == old.slot && new.is_wanted() && new.status.state == TaskState::Running
        })
}
