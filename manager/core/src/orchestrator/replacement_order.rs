//! Chooses the order in which a task is stopped and its replacement is started.

use crate::orchestrator::handover;
use crate::orchestrator::node_eligibility::{NodeEligibility, node_eligibility};
use crate::orchestrator::plan_builder::{PlanBuilder, SlotKey, new_task};
use crate::orchestrator::slot_tasks::{OutdatedTask, ReplaceCause, SlotTasks};
use crate::store::State;
use crate::volumes::{self, OverlapObstacle};
use std::sync::Arc;
use std::time::Duration;
use weft_proto::object::{Node, Service, Task};
use weft_proto::spec::{HostPort, ServiceSpec, UpdateConfig, UpdateOrder};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, TaskId};

/// How long a stated `start-first` waits for room beside the old task: enough for a daemon to restart.
const ROOM_WAIT: Duration = Duration::from_secs(10);

/// Tells users why a stated `start-first` does not apply to a task without data.
pub(super) const NO_ROOM_NOTE: &str = "stopping first, since the new task has no room beside it";

/// How the replacement of a task begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FirstStep {
    /// The old task stops once the new one runs.
    Start,
    /// The old task stops once the new one is prepared, which then starts.
    Prepare,
    /// The new task is created once the old one has stopped.
    Stop,
}

/// Returns the order of an update. Unless one was stated, a service that takes requests starts
/// first, if its tasks hold nothing of their node that two cannot share. [`choose`] looks at data.
pub(super) fn requested(state: &State, service: &Service, config: UpdateConfig) -> UpdateOrder {
    let task = &service.spec.task;
    let is_routed =
        || state.service_routes(service.id).is_some_and(|routes| !routes.read().routes.is_empty());
    // As an application is behind its proxy.
    let has_clients = || {
        state.has_dependents(service)
            && state.tasks_of_service(service.id).any(|task| !task.status.listening.is_empty())
    };
    let starts_first = config.automatic_order
        && (!service.spec.ports.is_empty() || is_routed() || has_clients())
        && task.host_ports.is_empty()
        && !task.options.host_network
        && !task.options.is_in_shared_network()
        && task.options.devices.is_empty();
    if starts_first { UpdateOrder::StartFirst } else { config.order }
}

/// Returns true if a replacement that was to start first has found no address or no node beside the
/// old task, and is to take the old task's place instead.
pub(super) fn lacks_room_to_overlap(
    builder: &mut PlanBuilder<'_>,
    config: UpdateConfig,
    tasks: &SlotTasks,
    new: &Task,
) -> bool {
    let state = builder.state;
    let is_blocked = new.replaces.is_none()
        && new.lacks_room()
        && tasks.outdated.iter().all(|old| old.cause == ReplaceCause::SpecChanged);
    if !is_blocked || config.automatic_order {
        return is_blocked;
    }
    // Who states the order wants no downtime, so the task waits for any room that is about to be freed.
    let is_on_its_way = |task: &Arc<Task>| {
        let starts = task.is_wanted()
            && (TaskState::Assigned..TaskState::Running).contains(&task.status.state);
        starts || handover::frees_capacity_soon(state, task)
    };
    config.order == UpdateOrder::StartFirst
        && builder.is_due(new.meta.created_at.after(ROOM_WAIT))
        && !state.tasks_of_service(new.service).any(is_on_its_way)
}

/// Chooses how to replace a task with one of `spec`.
pub(super) fn choose(
    state: &State,
    service: &Service,
    spec: &ServiceSpec,
    outdated: &OutdatedTask,
    requested: UpdateOrder,
) -> FirstStep {
    let old = &outdated.task;
    let moves = outdated.cause != ReplaceCause::SpecChanged;
    if volumes::moving_job(state, old).is_some() {
        return FirstStep::Prepare;
    }
    // No other node can take it, so there is nothing to wait for.
    if moves && !volumes::pinning_volumes(state, old).is_empty() {
        return FirstStep::Stop;
    }
    // A task that only moves needs no downtime, whatever the service asks for.
    let overlap = moves && !service.spec.mode.is_global() || requested == UpdateOrder::StartFirst;
    let new = Task { spec: spec.task.clone(), ..Task::clone(old) };
    let shares_network = [old, &new].iter().any(|it| it.spec.options.is_in_shared_network());
    let blocked = || shares_network || !moves && needs_its_ports(state, service, old, &new);
    // Two tasks share a directory only on one node.
    let takes_data_along =
        || moves && [&**old, &new].iter().any(|it| volumes::exclusive_data(state, it).is_some());
    if overlap && exclusive_data(state, old, &new).is_none() && !takes_data_along() && !blocked() {
        return FirstStep::Start;
    }
    // The node would take the old task for another program that listens on the port.
    let port_conflict = old.spec.options.host_network && !new.spec.host_ports.is_empty();
    if port_conflict { FirstStep::Stop } else { FirstStep::Prepare }
}

/// Returns true if a replacement needs host ports of the old task, and can only run on its node.
fn needs_its_ports(state: &State, service: &Service, old: &Task, new: &Task) -> bool {
    let is_taken = |port: &HostPort| {
        let mut held = old.spec.host_ports.iter();
        held.any(|held| (held.protocol, held.published) == (port.protocol, port.published))
    };
    let is_free = |node: &Arc<Node>| {
        let has_replica = |task: &Arc<Task>| task.service == service.id && task.is_wanted();
        node_eligibility(node, &new.spec) == NodeEligibility::Run
            && !state.tasks_of_node(node.id).any(has_replica)
    };
    new.spec.host_ports.iter().any(is_taken)
        && (service.spec.mode.is_global() || !state.nodes().any(is_free))
}

/// Describes the data that keeps a task and its replacement from running at the same time.
pub(super) fn exclusive_data(state: &State, old: &Task, new: &Task) -> Option<String> {
    volumes::overlap_obstacle(state, old, new).map(|obstacle| obstacle.source.describe())
}

/// Describes the data that tasks of a service write to, as far as that is known: what an image
/// declares is known only once a task has run.
pub fn exclusive_data_of_service(state: &State, service: &Service) -> Option<String> {
    volumes::exclusive_data(state, &next_task(state, service))
}

/// Returns the data for which tasks of a service would stop first in every order.
pub fn overlap_obstacle_of_service(state: &State, service: &Service) -> Option<OverlapObstacle> {
    let mut running = state.tasks_of_service(service.id).filter(|it| it.is_running()).peekable();
    if running.peek().is_none() {
        let task = next_task(state, service);
        // No node has looked yet, so the label is all that is known.
        let is_open = |it: &OverlapObstacle| {
            it.files.is_some() || !task.states_overlap(&it.source, (NodeId::FIRST, ""))
        };
        return volumes::overlap_obstacle(state, &task, &task).filter(is_open);
    }
    running.find_map(|old| obstacle_to_replacing(state, service, old))
}

/// Returns the data for which the outdated tasks of a service are about to stop first, although it takes
/// requests or asks for `start-first`.
pub fn overlap_obstacle_of_update(state: &State, service: &Service) -> Option<OverlapObstacle> {
    let spec = &service.spec;
    if spec.mode.is_job()
        || service.stopped
        || requested(state, service, spec.update) != UpdateOrder::StartFirst
    {
        return None;
    }
    state
        .tasks_of_service(service.id)
        .filter(|old| old.is_running() && old.spec != spec.task)
        .filter(|old| !spec.task.keeps_tasks_of(&old.spec))
        .find_map(|old| obstacle_to_replacing(state, service, old))
}

fn obstacle_to_replacing(state: &State, service: &Service, old: &Task) -> Option<OverlapObstacle> {
    volumes::overlap_obstacle(state, old, &Task { spec: service.spec.task.clone(), ..old.clone() })
}

/// Returns a task of the service's spec, on a node that it may get.
fn next_task(state: &State, service: &Service) -> Task {
    let placed = state.tasks_of_service(service.id).find(|task| task.node.is_some());
    let eligible = || {
        let mut nodes = state.nodes();
        nodes.find(|node| node_eligibility(node, &service.spec.task) == NodeEligibility::Run)
    };
    let key = SlotKey {
        slot: placed.map_or(1, |task| task.slot),
        node: placed.and_then(|task| task.node).or_else(|| eligible().map(|node| node.id)),
        iteration: 0,
    };
    new_task(TaskId::FIRST, service, &service.spec, key, Timestamp::default())
}

/// Tells users why `start-first` does not apply.
pub(super) fn stops_first_note(data: &str) -> String {
    format!("stopping first, since only one task at a time may use {data}")
}
