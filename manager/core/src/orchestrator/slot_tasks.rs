//! Classifies the tasks of one slot as current, outdated or surplus.

use crate::admission;
use crate::orchestrator::node_eligibility::{Eviction, eviction};
use crate::orchestrator::plan_builder::SlotKey;
use crate::orchestrator::slot_history::{SlotHistory, is_current};
use crate::store::State;
use std::sync::Arc;
use weft_deploy::replica::delays_change;
use weft_proto::object::{Service, Task};
use weft_proto::spec::ServiceSpec;
use weft_proto::task_state::TaskState;

#[derive(Clone, Debug)]
pub(super) struct Slot {
    pub(super) key: SlotKey,
    pub(super) history: SlotHistory,
}

/// Tasks of a slot that are to run, classified.
#[derive(Clone, Debug, Default)]
pub(super) struct SlotTasks {
    /// Match the spec; the one to keep comes first.
    pub(super) current: Vec<Arc<Task>>,
    /// Serve until a replacement runs: they have an old spec, or must move.
    pub(super) outdated: Vec<OutdatedTask>,
    /// Serve no traffic and stop immediately; each with the reason.
    pub(super) surplus: Vec<(Arc<Task>, String)>,
}

#[derive(Clone, Debug)]
pub(super) struct OutdatedTask {
    pub(super) task: Arc<Task>,
    pub(super) cause: ReplaceCause,
    /// For users.
    pub(super) why: String,
}

/// Reason to replace a task that serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplaceCause {
    /// It has an old spec.
    SpecChanged,
    /// It must leave its node.
    MustMove,
    /// It could stay, but another node is better.
    Rebalanced,
}

impl OutdatedTask {
    /// Returns true if it is not replaced until its stopped container has been started again.
    pub(super) fn delays_update(&self, service: &Service) -> bool {
        self.cause == ReplaceCause::SpecChanged && delays_change(service, &self.task)
    }
}

impl SlotTasks {
    /// Returns true if tasks are to be replaced, but all of them could stay.
    pub(super) fn could_stay(&self) -> bool {
        let mut causes = self.outdated.iter().map(|outdated| outdated.cause);
        !self.outdated.is_empty() && causes.all(|cause| cause == ReplaceCause::Rebalanced)
    }
}

impl Slot {
    /// Classifies the tasks. `paused`: an update is paused, so tasks of every spec are current.
    pub(super) fn classify(&self, state: &State, service: &Service, paused: bool) -> SlotTasks {
        let mut tasks = SlotTasks::default();
        for task in self.history.wanted() {
            let serves = task.status.state == TaskState::Running;
            if paused && !task.may_have_run() && task.spec != self.spec(state, service, paused).task
            {
                tasks.surplus.push((task.clone(), "the update was paused".to_owned()));
                continue;
            }
            let current = paused || is_current(task, service);
            // The scheduler reports why a task of a global service does not fit its node.
            let placed = task.status.state >= TaskState::Assigned;
            let (cause, reason) = match eviction(state, task).filter(|_| placed) {
                Some(Eviction::Lost(reason)) => {
                    tasks.surplus.push((task.clone(), reason.to_owned()));
                    continue;
                }
                Some(Eviction::MustMove(reason)) => (ReplaceCause::MustMove, reason),
                Some(Eviction::Optional(reason)) if current => (ReplaceCause::Rebalanced, reason),
                None if current => {
                    tasks.current.push(task.clone());
                    continue;
                }
                Some(Eviction::Optional(_)) | None => {
                    (ReplaceCause::SpecChanged, changed(service).to_owned())
                }
            };
            let outdated = OutdatedTask { task: task.clone(), cause, why: reason };
            if serves || outdated.delays_update(service) {
                tasks.outdated.push(outdated);
            } else {
                // It serves no traffic, so it needs no replacement first.
                tasks.surplus.push((outdated.task, outdated.why));
            }
        }
        let current = &mut tasks.current;
        current.sort_by_key(|task| task.status.state != TaskState::Running);
        let surplus = current.drain(1.min(current.len())..);
        let superseded = "another task replaced it".to_owned();
        let surplus = surplus.map(|task| (task, superseded.clone()));
        tasks.surplus.extend(surplus);
        tasks
    }

    /// Returns the spec of the slot's next task. A paused update starts no more tasks of its
    /// failing spec in slots that it has not reached.
    pub(super) fn spec<'a>(
        &self,
        state: &State,
        service: &'a Service,
        paused: bool,
    ) -> &'a ServiceSpec {
        let reached = || self.history.holder().is_some_and(|task| is_current(task, service));
        let previous = service.fallback_spec().filter(|_| paused && !reached());
        previous
            .filter(|previous| admission::may_fall_back(state, service, previous))
            .unwrap_or(&service.spec)
    }

    /// Returns the last task that exited on its own, for the restart policy. Tasks with an old spec
    /// are irrelevant to the current one.
    pub(super) fn ended(&self, service: &Service, paused: bool) -> Option<&Arc<Task>> {
        let ended = self.history.ended()?;
        (paused || is_current(ended, service)).then_some(ended)
    }
}

fn changed(service: &Service) -> &'static str {
    match &service.update {
        Some(status) if status.state.is_rollback() => "the service was rolled back",
        Some(_) | None => "the service was updated",
    }
}
