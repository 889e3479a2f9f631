//! Reconciles the tasks of each service slot: restarts what exited, moves tasks off drained nodes,
//! and performs rolling updates, limited by the update's parallelism.

use crate::orchestrator::eligible::is_up;
use crate::orchestrator::in_place_update::update_in_place;
use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::restart::{Restart, decide};
use crate::orchestrator::rolling_update;
use crate::orchestrator::rolling_update::UpdateProgress;
use crate::orchestrator::slot_history::is_current;
use crate::orchestrator::slot_tasks::{OutdatedTask, ReplaceCause, Slot, SlotTasks};
use crate::volumes;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::object::{Service, Task};
use weft_proto::spec::UpdateOrder;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// How long a task that must move keeps serving while its replacement is not running, counted from
/// the last change of its node. Matches the usual timeout for kubectl drain; after that, the node
/// is drained regardless.
pub(super) const MOVE_DEADLINE: Duration = Duration::from_secs(10 * 60);
/// Extra time for a replacement that started late.
const MOVE_GRACE: Duration = Duration::from_secs(60);
/// After this many failed replacements there is no extra time.
const MOVE_ATTEMPTS: usize = 2;

/// Plans the changes for one service.
pub(super) fn plan(builder: &mut PlanBuilder<'_>, service: &Service, mut slots: Vec<Slot>) {
    let paused = rolling_update::is_paused(service);
    let histories = slots.iter_mut().map(|slot| &mut slot.history);
    let taken_over = update_in_place(builder.state, service, histories);
    plan_slots(builder, service, &slots, paused);
    taken_over.into_iter().for_each(|task| builder.update_in_place(task));
}

fn plan_slots(builder: &mut PlanBuilder<'_>, service: &Service, slots: &[Slot], paused: bool) {
    let tasks: Vec<SlotTasks> =
        slots.iter().map(|slot| slot.classify(builder.state, service, paused)).collect();
    let Some(progress) = rolling_update::advance(builder, service, slots, &tasks) else {
        // The spec was rolled back or the update paused: the next round continues from there.
        return;
    };
    let mut reconciler =
        SlotReconciler { builder, service, progress, replacing: 0, rebalancing: 0 };
    let mut waiting = Vec::new();
    for (slot, tasks) in slots.iter().zip(&tasks) {
        if reconciler.reconcile(slot, tasks) == Reconciled::AwaitsReplacement {
            waiting.push((slot, tasks));
        }
    }
    reconciler.start_replacements(&waiting);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reconciled {
    Done,
    AwaitsReplacement,
}

struct SlotReconciler<'a, 'b> {
    builder: &'a mut PlanBuilder<'b>,
    service: &'a Service,
    progress: UpdateProgress,
    /// Slots with a replacement in progress,
    replacing: usize,
    /// and those of them whose task could stay. In a full cluster their replacements may never
    /// start.
    rebalancing: usize,
}

impl SlotReconciler<'_, '_> {
    fn reconcile(&mut self, slot: &Slot, tasks: &SlotTasks) -> Reconciled {
        for (task, reason) in &tasks.surplus {
            self.builder.end(task, DesiredState::Shutdown, reason);
        }
        match (tasks.current.first(), tasks.outdated.is_empty()) {
            (Some(current), _) if current.status.state == TaskState::Running => {
                self.stop_outdated(slot, tasks, current);
            }
            (Some(current), _) => self.await_start(slot, tasks, current),
            (None, false) => return self.replace(slot, tasks),
            (None, true) => self.start_missing(slot, tasks),
        }
        Reconciled::Done
    }

    /// Stops outdated tasks, since the current one runs.
    fn stop_outdated(&mut self, slot: &Slot, tasks: &SlotTasks, current: &Task) {
        for outdated in &tasks.outdated {
            self.builder.end(&outdated.task, DesiredState::Shutdown, &outdated.why);
        }
        let replaced = slot.history.was_replaced() || !tasks.outdated.is_empty();
        if replaced && !self.builder.is_due(current.status.at.after(self.progress.min_ready)) {
            self.replacing += 1;
        }
    }

    /// The current task does not run yet.
    fn await_start(&mut self, slot: &Slot, tasks: &SlotTasks, current: &Task) {
        let replacing =
            !tasks.outdated.is_empty() || self.progress.active && slot.history.was_replaced();
        if replacing && !self.has_failed_slot(slot) {
            self.mark_replacing(tasks);
        }
        self.enforce_move_deadline(slot, tasks, &current.status.message);
    }

    /// Replaces an outdated task that nothing replaces yet.
    fn replace(&mut self, slot: &Slot, tasks: &SlotTasks) -> Reconciled {
        let Some(ended) = slot.ended(self.service, self.progress.paused) else {
            return Reconciled::AwaitsReplacement;
        };
        let reason = match ended.status.error.as_str() {
            "" => "it ended".to_owned(),
            error => error.to_owned(),
        };
        self.enforce_move_deadline(slot, tasks, &reason);
        match self.decide(slot, ended) {
            Restart::Now => {
                self.create(slot);
                self.mark_replacing(tasks);
            }
            Restart::At(due) => {
                self.builder.wake(due);
                if !self.has_failed_slot(slot) {
                    self.mark_replacing(tasks);
                }
            }
            Restart::Never => {}
        }
        Reconciled::Done
    }

    fn mark_replacing(&mut self, tasks: &SlotTasks) {
        self.replacing += 1;
        self.rebalancing += usize::from(tasks.could_stay());
    }

    /// Starts a task in a slot where none serves.
    fn start_missing(&mut self, slot: &Slot, tasks: &SlotTasks) {
        if self.stops_now(tasks) || slot.history.is_stopping(self.builder) {
            self.replacing += 1;
            return;
        }
        let held_up = self.progress.active && !self.has_failed_slot(slot);
        let restart = match slot.ended(self.service, self.progress.paused) {
            Some(ended) => self.decide(slot, ended),
            None => Restart::Now,
        };
        match restart {
            Restart::Now => {
                self.create(slot);
                let replaces = held_up && slot.history.was_replaced();
                self.replacing += usize::from(replaces);
            }
            Restart::At(due) => {
                self.builder.wake(due);
                self.replacing += usize::from(held_up);
            }
            Restart::Never => {}
        }
    }

    /// Returns true if this round stops a task, which must then be waited for.
    fn stops_now(&self, tasks: &SlotTasks) -> bool {
        tasks.surplus.iter().any(|(task, _)| {
            let node = task.node.and_then(|id| self.builder.state.node(id));
            task.status.state >= TaskState::Assigned && node.is_some_and(|node| is_up(node))
        })
    }

    fn decide(&self, slot: &Slot, ended: &Task) -> Restart {
        // Resuming an update retries immediately, without backoff.
        let before = self.progress.active && ended.meta.created_at < self.progress.since;
        if before && ended.status.state != TaskState::Complete {
            return Restart::Now;
        }
        decide(&slot.history, ended, self.builder.now)
    }

    fn has_failed_slot(&self, slot: &Slot) -> bool {
        self.progress.failed_slots.contains(&slot.key.slot)
    }

    /// Stops tasks that must move and whose replacement does not run in time, so that every drain
    /// ends.
    fn enforce_move_deadline(&mut self, slot: &Slot, tasks: &SlotTasks, reason: &str) {
        // Tasks that could stay do so until they are replaced, however long that takes.
        let must = |outdated: &&OutdatedTask| outdated.cause == ReplaceCause::MustMove;
        for outdated in tasks.outdated.iter().filter(must) {
            let due = self.move_deadline(slot, outdated);
            if self.builder.is_due(due) {
                let minutes = MOVE_DEADLINE.as_secs() / 60;
                let reason = format!(
                    "{}, and no other one ran within {minutes} min: {reason}",
                    outdated.why
                );
                self.builder.end(&outdated.task, DesiredState::Shutdown, &reason);
            }
        }
    }

    fn move_deadline(&self, slot: &Slot, outdated: &OutdatedTask) -> Timestamp {
        let node = outdated.task.node.and_then(|id| self.builder.state.node(id));
        let node_changed_at = node.map_or(self.builder.now, |node| node.meta.updated_at);
        let newer: Vec<&Arc<Task>> = slot
            .history
            .tasks
            .iter()
            .skip_while(|task| task.id != outdated.task.id)
            .skip(1)
            .collect();
        let failed = newer.iter().filter(|t| t.status.state.is_terminal());
        let grace = match newer.first() {
            Some(first) if failed.count() < MOVE_ATTEMPTS => {
                first.meta.created_at.after(MOVE_GRACE)
            }
            Some(_) | None => node_changed_at,
        };
        node_changed_at.after(MOVE_DEADLINE).max(grace)
    }

    /// Starts replacements, as many as the update's parallelism allows. Rebalanced tasks come last
    /// and block only each other: a drain or an update completes even if there is no better node
    /// for them.
    fn start_replacements(&mut self, waiting: &[(&Slot, &SlotTasks)]) {
        let parallelism = match self.progress.config.parallelism {
            0 => usize::MAX,
            parallelism => usize::try_from(parallelism).unwrap_or(usize::MAX),
        };
        let (rebalancing, must): (Vec<_>, Vec<_>) =
            waiting.iter().partition(|(_, tasks)| tasks.could_stay());
        let room = parallelism.saturating_sub(self.replacing - self.rebalancing);
        let left = room.saturating_sub(self.rebalancing + must.len());
        let begin = must.into_iter().take(room);
        for (slot, tasks) in begin.chain(rebalancing.into_iter().take(left)) {
            let order = self.progress.config.order;
            // Another node can take it, so start it there first and avoid downtime.
            let moves = tasks.outdated.iter().any(|s| s.cause != ReplaceCause::SpecChanged);
            // Its data is on this node, so no other node can take it.
            let state = self.builder.state;
            let stays = tasks.outdated.iter().any(|outdated| {
                let pinning_volumes = volumes::pinning_volumes(state, &outdated.task);
                outdated.cause != ReplaceCause::SpecChanged && !pinning_volumes.is_empty()
            });
            let ahead = moves && slot.key.node.is_none() || order == UpdateOrder::StartFirst;
            if ahead && !stays {
                self.create(slot);
            } else {
                for outdated in &tasks.outdated {
                    self.builder.end(&outdated.task, DesiredState::Shutdown, &outdated.why);
                }
            }
        }
    }

    fn create(&mut self, slot: &Slot) {
        for task in &slot.history.tasks {
            if task.desired == DesiredState::Running && task.status.state.is_terminal() {
                self.builder.end(task, DesiredState::Shutdown, "");
            }
        }
        let service = self.service;
        let spec = match service.previous.as_deref() {
            // Starts no more tasks of a failing spec in slots that the update has not reached.
            Some(previous) if self.progress.paused && !is_reached_by_update(slot, service) => {
                previous
            }
            Some(_) | None => &service.spec,
        };
        self.builder.create(service, spec, slot.key);
    }
}

/// Returns true if the paused update has reached this slot.
fn is_reached_by_update(slot: &Slot, service: &Service) -> bool {
    slot.history.tasks.last().is_some_and(|task| is_current(task, service))
}
