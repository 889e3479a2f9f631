//! Counts the running and desired tasks of a service (the replicas column).

use crate::orchestrator::node_eligibility::{NodeEligibility, is_up, node_eligibility};
use crate::orchestrator::{global, job};
use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::ServiceId;
use weft_proto::object::{Node, Service, Task};
use weft_proto::spec::Mode;
use weft_proto::task_state::TaskState;

/// Task counts of a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Count {
    /// Tasks that are running, should keep running, and are on a node that is up.
    pub running: u32,
    /// Desired tasks; of a job, completions desired in the current run. None if it is stopped, or has
    /// yet to run.
    pub wanted: u32,
    /// Slots whose task has succeeded and is not restarted; of a job, in the current run.
    pub completed: u32,
}

/// Counts running, desired and completed tasks.
pub fn count(state: &State, service: &Service) -> Count {
    let mut running = 0;
    let mut done = BTreeSet::new();
    for task in state.tasks_of_service(service.id) {
        running += usize::from(is_running(state, task));
        if service.is_completed_by(task) {
            done.insert(task.slot);
        }
    }
    let wanted = match service.spec.mode {
        _ if service.stopped || service.awaits_first_run() => 0,
        Mode::Replicated { replicas } => amount(replicas),
        Mode::ReplicatedJob { completions, .. } => amount(completions),
        Mode::Global => {
            let spec = global::placement_spec(state, service);
            state
                .nodes()
                .filter(|node| node_eligibility(node, spec) == NodeEligibility::Run)
                .count()
        }
        Mode::GlobalJob => job::participants(state, service).count(),
    };
    let completed = done.len().min(wanted);
    Count { running: number(running), wanted: number(wanted), completed: number(completed) }
}

/// Returns the nodes that take part in the run of a global job, but are down. They catch up when they
/// return.
pub fn absent_participants<'a>(state: &'a State, service: &'a Service) -> Vec<&'a Node> {
    if service.spec.mode != Mode::GlobalJob || service.stopped {
        return Vec::new();
    }
    job::participants(state, service).filter(|node| !is_up(node)).collect()
}

/// Returns the tasks of a service that count as running.
pub fn running_tasks(state: &State, service: ServiceId) -> impl Iterator<Item = &Task> {
    state.tasks_of_service(service).map(|task| &**task).filter(move |task| is_running(state, task))
}

fn is_running(state: &State, task: &Task) -> bool {
    let node = task.node.and_then(|id| state.node(id));
    task.is_wanted()
        && task.status.state == TaskState::Running
        && !task.status.is_held()
        && node.is_none_or(|node| is_up(node))
}

fn amount(count: u32) -> usize {
    usize::try_from(count).unwrap_or(usize::MAX)
}

fn number(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}
