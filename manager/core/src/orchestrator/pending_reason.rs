//! Explains what tasks wait for, and until when: a restart backoff, their turn in a rolling update,
//! a replacement on another node.

use crate::orchestrator::in_place_update::update_in_place;
use crate::orchestrator::node_return::replaced_at;
use crate::orchestrator::plan_builder::SlotKey;
use crate::orchestrator::reconcile::MOVE_DEADLINE;
use crate::orchestrator::restart;
use crate::orchestrator::slot_history::task_histories;
use crate::orchestrator::slot_tasks::{OutdatedTask, ReplaceCause, Slot, SlotTasks};
use crate::store::State;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_deploy::plan::is_paused;
use weft_proto::object::Service;
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::{ServiceId, TaskId};

/// Reason why a task waits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PendingReason {
    /// For users.
    pub why: String,
    /// When the wait ends, if known.
    pub until: Option<Timestamp>,
}

/// Returns the reason for each task that exited and has no replacement yet (its backoff, and the
/// attempts used), and for each that is to be replaced.
pub fn pending_reasons(state: &State, service: ServiceId) -> BTreeMap<TaskId, PendingReason> {
    let mut histories = task_histories(state, service);
    if let Some(service) = state.service(service) {
        update_in_place(state, service, histories.values_mut());
    }
    let mut reasons = BTreeMap::new();
    for history in histories.values() {
        if let Some(task) = history.ended() {
            let policy = state
                .service(service)
                .map_or(task.spec.restart, |service| service.spec.restart_policy(&task.spec));
            let until = restart::due(history, task, &policy);
            let reason = restart::describe(history, task, &policy);
            reasons.insert(task.id, PendingReason { why: reason, until });
        }
        if let Some(task) = history.tasks.last().filter(|task| task.is_suspended()) {
            let until = state.service(service).and_then(|it| replaced_at(state, it, history));
            let why = "its node is down; it is replaced unless that returns first".to_owned();
            reasons.insert(task.id, PendingReason { why, until });
        }
    }
    let Some(service) = state.service(service).filter(|s| !s.spec.mode.is_job()) else {
        return reasons;
    };
    let paused = is_paused(service);
    let tasks: Vec<SlotTasks> = histories
        .into_iter()
        .map(|(number, history)| {
            let key = SlotKey { slot: number, node: None, iteration: 0 };
            Slot { key, history }.classify(state, service, paused)
        })
        .collect();
    let turn = next_turn(service, &tasks);
    for tasks in &tasks {
        let prepares = tasks.current.iter().any(|task| task.replaces.is_some());
        for outdated in &tasks.outdated {
            reasons.insert(outdated.task.id, replaced(state, service, outdated, prepares, turn));
        }
    }
    reasons
}

/// Returns when the delay after the last replacement of an update is over.
fn next_turn(service: &Service, tasks: &[SlotTasks]) -> Option<Timestamp> {
    let update = service.update.as_ref().filter(|s| !s.state.has_ended())?;
    let config =
        if update.state.is_rollback() { service.spec.rollback } else { service.spec.update };
    let last = tasks
        .iter()
        .filter_map(|tasks| tasks.current.first())
        .filter(|task| {
            task.status.state == TaskState::Running && task.meta.created_at >= update.started
        })
        .map(|task| task.status.at)
        .max()?;
    (config.delay > Duration::ZERO).then(|| last.after(config.delay))
}

fn replaced(
    state: &State,
    service: &Service,
    outdated: &OutdatedTask,
    prepares: bool,
    turn: Option<Timestamp>,
) -> PendingReason {
    if prepares || outdated.cause != ReplaceCause::SpecChanged {
        let goal = if prepares { "prepared" } else { "running" };
        let must = outdated.cause == ReplaceCause::MustMove;
        let node = outdated.task.node.filter(|_| must).and_then(|id| state.node(id));
        return PendingReason {
            why: format!("{}; serving until its replacement is {goal}", outdated.why),
            until: node.map(|node| node.meta.updated_at.after(MOVE_DEADLINE)),
        };
    }
    let rollback = service.update.as_ref().is_some_and(|s| s.state.is_rollback());
    let what = if rollback { "rollback" } else { "update" };
    PendingReason { why: format!("waiting for its turn in the {what}"), until: turn }
}
