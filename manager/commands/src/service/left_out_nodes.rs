//! Finds the nodes that a change of a global service or job does not reach for now. Nobody waits for
//! them, so a change that reaches no other node fails.

use std::collections::BTreeSet;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_deploy::progress::leaves_out;
use weft_proto::object::{Node, NodeState, Service, Task, abbreviate_names};
use weft_proto::spec::Mode;

/// Checks whether a task is on such a node.
pub(crate) fn has(state: &State, service: &Service, task: &Task) -> bool {
    let node = task.node.and_then(|id| state.node(id));
    node.is_some_and(|node| leaves_out(service, node))
}

/// Counts those among the tasks that the service wants: a global job wants one on each node that is down.
pub(crate) fn wanted_tasks(state: &State, service: &Service) -> u32 {
    u32::try_from(orchestrator::absent_participants(state, service).len()).unwrap_or(u32::MAX)
}

/// Returns a task for each of those nodes that has completed the current run before it went down.
pub(crate) fn completions<'a>(state: &'a State, service: &Service) -> Vec<&'a Task> {
    let absent = orchestrator::absent_participants(state, service);
    let mut nodes: BTreeSet<_> = absent.iter().map(|node| node.id).collect();
    state
        .tasks_of_service(service.id)
        .map(|task| &**task)
        .filter(|task| service.is_completed_by(task))
        .filter(|task| task.node.is_some_and(|node| nodes.remove(&node)))
        .collect()
}

/// Returns the failure of a global service that only such nodes could run, and that none of them does. If
/// no node could at all, it may be meant for nodes that join later.
pub(crate) fn failure(state: &State, service: &Service) -> Option<String> {
    if service.spec.mode != Mode::Global || service.stopped {
        return None;
    }
    let spec = &service.spec.task;
    let eligible: Vec<&Node> = state
        .nodes()
        .map(|node| &**node)
        .filter(|node| orchestrator::may_run_on(node, spec))
        .collect();
    if eligible.is_empty() || !eligible.iter().all(|node| leaves_out(service, node)) {
        return None;
    }
    let runs = orchestrator::running_tasks(state, service.id).any(|task| task.spec == *spec);
    let has_completed =
        state.tasks_of_service(service.id).any(|task| service.is_completed_by(task));
    (!runs && !has_completed).then(|| {
        let hosts =
            abbreviate_names(eligible.iter().map(|node| node.description.hostname.as_str()));
        format!(
            "no task runs this version, since all nodes that could are paused or down ({hosts}): \
             bring one back and make it active, or drain them to do without the service"
        )
    })
}

/// Says where the change has not taken effect.
pub(crate) fn warnings(state: &State, service: &Service) -> Vec<String> {
    let name = &service.spec.name;
    let mut warnings = Vec::new();
    let absent = orchestrator::absent_participants(state, service);
    if !absent.is_empty() && service.run.is_none_or(|run| !run.closed) {
        let hosts = abbreviate_names(absent.iter().map(|node| node.description.hostname.as_str()));
        warnings.push(format!(
            "{name} runs on {hosts} when back, unless it has completed there: nodes that are down \
             are not waited for"
        ));
    }
    let paused: BTreeSet<&str> = state
        .tasks_of_service(service.id)
        .filter(|task| task.is_wanted() && task.spec != service.spec.task)
        .filter_map(|task| state.node(task.node?))
        .filter(|node| node.status.state != NodeState::Down && leaves_out(service, node))
        .map(|node| node.description.hostname.as_str())
        .collect();
    if !paused.is_empty() {
        let hosts = abbreviate_names(paused);
        warnings.push(format!(
            "{name} keeps its old task on {hosts}, since paused nodes get no new tasks: continue with \
             \"weft node update NODE --availability active\""
        ));
    }
    warnings
}
