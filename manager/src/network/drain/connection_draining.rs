//! Releases drained tasks, which their nodes may then stop.

use crate::network::drain::TrafficSources;
use crate::store::State;
use std::collections::BTreeMap;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::object::Task;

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
    for task in state.leaving() {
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
