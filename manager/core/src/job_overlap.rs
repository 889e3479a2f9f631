//! Keeps a job that has one task at a time, such as a migration, from running twice at once. Pure.
//!
//! Tasks outlive their daemon, so a task counts as running until its node reports its end, or a user
//! removes that node.

use crate::store::State;
use weft_proto::object::{Node, NodeState, RESCHEDULE_DELAY_LABEL, Service, Task};
use weft_proto::spec::Mode;

/// Returns false if a service is no such job, or accepts an overlap with its own reschedule delay.
pub fn runs_alone(service: &Service) -> bool {
    let spec = &service.spec;
    let has_one_task = matches!(
        spec.mode,
        Mode::ReplicatedJob { completions: 1, .. } | Mode::ReplicatedJob { max_concurrent: 1, .. }
    );
    // The node itself ends a task of `weft run` that has lost its client.
    has_one_task
        && spec.task.options.attached.is_none()
        && !spec.labels.contains_key(RESCHEDULE_DELAY_LABEL)
}

/// Returns the job of a task, if that starts no other one while this one may still run.
pub(crate) fn held_job<'a>(state: &'a State, task: &Task) -> Option<&'a Service> {
    let job = state.service(task.service)?;
    (runs_alone(job) && may_be_running(task)).then_some(&**job)
}

/// Says why a new task cannot start yet.
pub(crate) fn obstacle(state: &State, task: &Task) -> Option<String> {
    state.service(task.service).filter(|job| runs_alone(job))?;
    let is_down = |node: &Node| node.status.state == NodeState::Down;
    // The job may have been removed, and created again.
    let of_same_name = state
        .nodes()
        .filter(|node| is_down(node))
        .flat_map(|node| state.tasks_of_node(node.id))
        .filter(|other| other.iteration > 0 && other.service_name == task.service_name);
    let (other, node) = state
        .tasks_of_service(task.service)
        .chain(of_same_name)
        .filter(|other| other.id != task.id && may_be_running(other))
        .find_map(|other| Some((other, state.node(other.node?)?)))?;
    let name = other.name();
    let host = &node.description.hostname;
    if !is_down(node) {
        return Some(format!("waiting for the previous {name} to stop on node {host}"));
    }
    Some(format!(
        "the previous {name} may still run on node {host}, which is down; start that node again, or \
         switch the machine off and run `weft node rm --force {host}`"
    ))
}

fn may_be_running(task: &Task) -> bool {
    task.may_have_run() && !task.status.state.is_terminal()
}
