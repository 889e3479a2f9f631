//! Hands a slot over to a replacement that is prepared first (`Task::replaces`): decides when the
//! old task may stop, and when the new one may start.

use crate::allocator::left_addresses;
use crate::orchestrator::node_eligibility::{NodeEligibility, lost_with, node_eligibility};
use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::replacement_order::exclusive_data;
use crate::orchestrator::slot_history::SlotHistory;
use crate::store::State;
use crate::volumes;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::addr::IngressSlice;
use weft_proto::ingress_pool::MAX_NODE_TASKS;
use weft_proto::object::{Node, Task};
use weft_proto::reason::TaskReason;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// Returns true if a replacement lacks nothing but that the old task stops.
pub(super) fn waits_for_stop(state: &State, old: &Task, new: &Task) -> bool {
    // A replacement that was to start first is held by its node if its image turns out to declare
    // a volume, or if the directory that it was to share has other files than was reported.
    is_prepared(state, new) && (new.replaces.is_some() || exclusive_data(state, old, new).is_some())
}

/// Decides whether a waiting replacement may start now. It also waits until it is prepared, so
/// that a task which fails with `replaces` set is known to have never run.
pub(super) fn may_start(builder: &mut PlanBuilder<'_>, history: &SlotHistory, new: &Task) -> bool {
    is_prepared(builder.state, new)
        && history.wanted().all(|task| task.id == new.id)
        && !history.is_stopping(builder)
}

/// Returns true if a task that was given up still runs on the node of a replacement, and so still
/// has the resources that the replacement was to take over.
pub(super) fn is_blocked(history: &SlotHistory, new: &Task) -> bool {
    let runs = |task: &Task| task.may_have_run() && !task.status.state.is_terminal();
    history.tasks.iter().any(|task| task.node == new.node && runs(task))
}

/// Returns until when a replacement waits for the node of its predecessor to report whether that
/// wrote any data as it stopped. A node does so within a second.
pub(super) fn report_deadline(history: &SlotHistory, new: &Task) -> Timestamp {
    let last_change = history.tasks.iter().map(|task| task.status.at).max();
    last_change.unwrap_or(new.status.at).after(Duration::from_secs(10))
}

fn is_prepared(state: &State, task: &Task) -> bool {
    task.status.state == TaskState::Starting
        && lost_with(state, task).is_none()
        // The move stops the old task itself.
        && volumes::moving_job(state, task).is_none()
}

/// Returns the replacement with permission to start, and with the addresses that the old task leaves to it.
/// Other nodes learn of it only now.
pub(super) fn started(state: &State, new: &Task, now: Timestamp) -> Task {
    let mut task = Task { replaces: None, ..new.clone() };
    if let Some(old) = new.replaces.and_then(|id| state.task(id)) {
        let left = left_addresses(state, old).into_iter();
        task.addresses.extend(left.filter(|(network, _)| new.addresses.contains_key(network)));
    }
    // Its node does not report this state again.
    task.status.at = now;
    task.status.set_message(match task.spec.stated_check() {
        Some(_) => "starts, and runs once its health check succeeds",
        None => "starting",
    });
    task
}

/// Returns true if a replacement cannot be prepared until the old task frees an address: the last
/// one of a network, or the last that its node can have.
pub(super) fn needs_address_of(state: &State, old: &Task, new: &Task) -> bool {
    let fits = |node: &Arc<Node>| node_eligibility(node, &new.spec) == NodeEligibility::Run;
    let is_full = |node: &Arc<Node>| {
        let held = || state.tasks_of_node(node.id).filter(|task| holds_addresses(task));
        let addresses = node.numbers().count() * IngressSlice::TASKS;
        let gets_more = || state.free_numbers(None).is_some_and(|mut it| it.take().is_some());
        held().count() >= MAX_NODE_TASKS
            || held().filter(|task| task.ingress_addr.is_some()).count() >= addresses
                && !gets_more()
    };
    let starved = || {
        if new.status.state == TaskState::New {
            // The allocator has written why it failed.
            new.status.reason != Some(TaskReason::Queued)
                && new.spec.networks.iter().all(|net| old.addresses.contains_key(&net.id))
                && state.nodes().any(fits)
        } else {
            let node = old.node.and_then(|id| state.node(id));
            new.status.state == TaskState::Pending && node.is_some_and(|n| fits(n) && is_full(n))
        }
    };
    new.replaces.is_some() && starved()
}

/// Returns true if a task is about to free addresses and resources: it is stopping, or it is a
/// replacement whose predecessor is next.
pub(super) fn frees_capacity_soon(state: &State, task: &Task) -> bool {
    holds_addresses(task)
        && (task.replaces.is_some() || !task.is_wanted())
        && lost_with(state, task).is_none()
}

fn holds_addresses(task: &Task) -> bool {
    task.status.state >= TaskState::Assigned && !task.status.state.is_terminal()
}
