//! Lists tasks, with what each of them waits for.

use crate::redact::node_to_api;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;
use weft_core::caller::Scope;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_proto::object::{DataReport, Node, NodeState, Task};
use weft_proto::spec::Availability;
use weft_proto::task_state::DesiredState;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, ServiceId, TaskId, wire};

/// Lists the tasks of a service, of a node, of a service on a node, or all, by service and slot,
/// the newest of a slot first. Tasks of removed services are only listed with a node's tasks, where
/// they take up resources until they have ended.
pub fn list(state: &State, service: Option<ServiceId>, node: Option<NodeId>) -> Vec<Arc<Task>> {
    list_with_waits(state, service, node).0
}

/// Lists the same tasks, and until when the waiting ones wait.
pub fn list_with_waits(
    state: &State,
    service: Option<ServiceId>,
    node: Option<NodeId>,
) -> (Vec<Arc<Task>>, Waits) {
    let mut tasks: Vec<Arc<Task>> = match (service, node) {
        (Some(service), None) => state.tasks_of_service(service).cloned().collect(),
        (Some(service), Some(node)) => {
            state.tasks_of_node(node).filter(|task| task.service == service).cloned().collect()
        }
        (None, Some(node)) => {
            state.tasks_of_node(node).filter(|task| task.standalone.is_none()).cloned().collect()
        }
        (None, None) => {
            state.tasks().filter(|task| state.service(task.service).is_some()).cloned().collect()
        }
    };
    tasks.sort_by(|a, b| order(a).cmp(&order(b)));
    let waits = set_messages(state, &mut tasks);
    (tasks, waits)
}

/// Lists the tasks of several services, each once.
pub fn page(state: &State, services: &BTreeSet<ServiceId>) -> (Vec<Arc<Task>>, Waits) {
    let mut tasks: Vec<_> =
        services.iter().flat_map(|id| state.tasks_of_service(*id)).cloned().collect();
    tasks.sort_by(|a, b| order(a).cmp(&order(b)));
    let waits = set_messages(state, &mut tasks);
    (tasks, waits)
}

/// Summarizes the tasks in the scope by service, unless there are at most `max`.
pub fn index(state: &State, scope: &Scope, max: u32) -> Option<Vec<wire::TaskIndexEntry>> {
    if max == 0 || state.count_tasks() <= max as usize {
        return None;
    }
    // The messages of tasks depend on more than the tasks.
    let unusual_nodes: BTreeMap<_, _> = state
        .nodes()
        .filter(|node| {
            node.status.state != NodeState::Ready
                || node.is_away()
                || node.spec.availability != Availability::Active
        })
        .map(|node| (node.id, node.meta.version))
        .collect();
    let mut found: HashMap<ServiceId, (u32, DefaultHasher)> = HashMap::new();
    for task in state.tasks() {
        let (count, digest) = found.entry(task.service).or_default();
        *count += 1;
        (task.id, task.meta.version, task.node.and_then(|id| unusual_nodes.get(&id))).hash(digest);
    }
    let mut services: Vec<_> = state.services().filter(|it| scope.has(&it.spec.labels)).collect();
    services.sort_by_key(|service| &service.spec.name);
    let index: Vec<_> = services
        .into_iter()
        .filter_map(|service| {
            let (count, mut digest) = found.remove(&service.id)?;
            service.meta.version.hash(&mut digest);
            Some(wire::TaskIndexEntry {
                service_id: service.id.to_string(),
                count,
                digest: digest.finish(),
            })
        })
        .collect();
    (index.iter().map(|entry| entry.count).sum::<u32>() > max).then_some(index)
}

/// Maps waiting tasks to the end of their wait, as far as it is known.
pub(crate) type Waits = BTreeMap<TaskId, Option<Timestamp>>;

/// Sets task messages: for terminated tasks, what happens to their slot next; for tasks being
/// replaced, what they wait for; for tasks on nodes that are down, that fact.
fn set_messages(state: &State, tasks: &mut [Arc<Task>]) -> Waits {
    let services: BTreeSet<ServiceId> = tasks
        .iter()
        .filter(|task| task.desired == DesiredState::Running || task.is_suspended())
        .map(|task| task.service)
        .collect();
    let mut notes = BTreeMap::new();
    for service in services {
        notes.extend(orchestrator::pending_reasons(state, service));
    }
    let mut waits = Waits::new();
    for task in tasks.iter_mut() {
        if let Some(note) = notes.remove(&task.id) {
            waits.insert(task.id, note.until);
            Arc::make_mut(task).status.set_message(note.why);
        } else if let Some(node) = orchestrator::lost_with(state, task) {
            // Its last reported status is stale.
            let away = node.is_away();
            let node = &node.description.hostname;
            let message = match task.desired {
                DesiredState::Running if away => format!("the daemon of {node} is not responding"),
                DesiredState::Running => format!("its node {node} is down"),
                DesiredState::Shutdown if task.is_suspended() => {
                    format!(
                        "its node {node} is down; it stays if that returns before it is replaced"
                    )
                }
                DesiredState::Shutdown | DesiredState::Remove => {
                    format!("stops when its node {node} is back")
                }
            };
            Arc::make_mut(task).status.set_message(message);
        }
    }
    waits
}

/// Returns the key by which tasks are listed.
pub fn order(task: &Task) -> impl Ord + '_ {
    let newest = Reverse((task.meta.created_at, task.meta.version));
    (&task.service_name, task.slot, newest, task.id)
}

/// Checks whether a task's service is in the scope. Tasks of removed services are only visible
/// without a limit.
pub fn in_scope(state: &State, scope: &Scope, task: &Task) -> bool {
    match state.service(task.service) {
        Some(service) => scope.has(&service.spec.labels),
        None => scope.only().is_none(),
    }
}

/// Returns the tasks of a removed service on a node that have not ended, and are not [in the
/// scope](in_scope). Nothing records whose they were, so the caller learns no more than their slots, and
/// only by the ID of the service, which cannot be guessed.
pub fn hidden_stopping(
    state: &State,
    scope: &Scope,
    service: ServiceId,
    node: NodeId,
) -> Vec<Arc<Task>> {
    if state.service(service).is_some() {
        return Vec::new();
    }
    let own = state.tasks_of_node(node).filter(|task| task.service == service);
    own.filter(|task| !task.status.state.is_terminal() && !in_scope(state, scope, task))
        .cloned()
        .collect()
}

/// Returns a node as the caller may see it. Its data has the names of all stacks' volumes and
/// services.
pub fn shown_node(scope: &Scope, node: &Node) -> wire::Node {
    if scope.only().is_none() {
        return node_to_api(node);
    }
    let mut node = node.clone();
    node.description.volumes.clear();
    node.description.data = DataReport::default();
    node.volume_removals.clear();
    node.data_choices.clear();
    node.recovery = None;
    (&node).into()
}

/// Returns the nodes of these tasks, as far as they still exist.
pub fn nodes_of(state: &State, tasks: &[Arc<Task>]) -> Vec<Arc<Node>> {
    let ids: BTreeSet<NodeId> = tasks.iter().filter_map(|task| task.node).collect();
    ids.into_iter().filter_map(|id| state.node(id).cloned()).collect()
}
