//! Reconciles the tasks of each service slot: restarts what exited, moves tasks off drained nodes,
//! and performs rolling updates, limited by the update's parallelism.

use crate::orchestrator::in_place_update::update_in_place;
use crate::orchestrator::node_eligibility::is_up;
use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::replacement_order::{
    FirstStep, NO_ROOM_NOTE, exclusive_data, stops_first_note,
};
use crate::orchestrator::restart::{Restart, decide};
use crate::orchestrator::rolling_update::UpdateProgress;
use crate::orchestrator::slot_history::is_current;
use crate::orchestrator::slot_tasks::{OutdatedTask, ReplaceCause, Slot, SlotTasks};
use crate::orchestrator::{
    canary, handover, replacement_order, required_ports, rolling_update, start_limits,
};
use crate::volumes;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use weft_deploy::plan::is_paused;
use weft_proto::TaskId;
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

/// Plans the changes for one service, which has `omitted` idle slots besides these.
pub(super) fn plan(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    mut slots: Vec<Slot>,
    omitted: usize,
) {
    let paused = is_paused(service);
    let histories = slots.iter_mut().map(|slot| &mut slot.history);
    let taken_over = update_in_place(builder.state, service, histories);
    plan_slots(builder, service, &slots, omitted, paused);
    required_ports::plan(builder, service, &slots);
    start_limits::plan(builder, service, &slots);
    taken_over.into_iter().for_each(|task| builder.update_in_place(task));
}

fn plan_slots(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    slots: &[Slot],
    omitted: usize,
    paused: bool,
) {
    let held = canary::held_slots(builder.state, service, slots);
    let tasks: Vec<SlotTasks> = slots
        .iter()
        .map(|slot| slot.classify(builder.state, service, paused || held.contains(&slot.key.slot)))
        .collect();
    let Some(progress) =
        rolling_update::advance(builder, service, slots, &tasks, held.len(), omitted)
    else {
        // The spec was rolled back or the update paused: the next round continues from there.
        return;
    };
    let requests_fail =
        builder.state.updating_release(service).is_some_and(|(_, step)| step.requests_fail);
    // Once one new task has outlasted it, the other slots need none.
    let overlaps = requests_fail
        || builder.state.overlap(service).is_some_and(|overlap| {
            let new =
                tasks.iter().flat_map(|tasks| &tasks.current).filter(|it| is_current(it, service));
            let first =
                new.filter(|it| it.status.state == TaskState::Running).map(|it| it.status.at).min();
            first.is_some_and(|at| !builder.is_due(at.after(overlap)))
        });
    let mut reconciler = SlotReconciler {
        overlaps,
        held,
        builder,
        service,
        progress,
        replacing: 0,
        rebalancing: 0,
        interrupted: 0,
    };
    let (mut waiting, mut prepared, mut starved) = (Vec::new(), Vec::new(), Vec::new());
    for (slot, tasks) in slots.iter().zip(&tasks) {
        match reconciler.reconcile(slot, tasks) {
            Reconciled::Done => {}
            Reconciled::AwaitsReplacement
                if requests_fail
                    && tasks.outdated.iter().all(|old| old.cause == ReplaceCause::SpecChanged) => {}
            Reconciled::AwaitsReplacement => waiting.push((slot, tasks)),
            Reconciled::AwaitsStop => prepared.push(tasks),
            Reconciled::AwaitsAddress => starved.push(tasks),
        }
    }
    reconciler.stop_for_prepared(&prepared);
    reconciler.stop_for_addresses(&starved);
    reconciler.start_replacements(&waiting);
}

/// What is left to do for a slot, once it is known what happens in the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Reconciled {
    Done,
    AwaitsReplacement,
    /// Its replacement is prepared, and waits for the old task to stop.
    AwaitsStop,
    /// Its replacement needs an address that the old task has.
    AwaitsAddress,
}

struct SlotReconciler<'a, 'b> {
    builder: &'a mut PlanBuilder<'b>,
    service: &'a Service,
    progress: UpdateProgress,
    /// Old tasks still serve beside their running replacements; see [`crate::store::State::overlap`].
    overlaps: bool,
    /// Slots that wait for a canary to be promoted.
    held: BTreeSet<u32>,
    /// Slots with a replacement in progress,
    replacing: usize,
    /// and those of them whose task could stay. In a full cluster their replacements may never
    /// start.
    rebalancing: usize,
    /// Slots whose old task was told to stop, and whose replacement is still starting.
    interrupted: usize,
}

impl SlotReconciler<'_, '_> {
    fn reconcile(&mut self, slot: &Slot, tasks: &SlotTasks) -> Reconciled {
        for (task, reason) in &tasks.surplus {
            self.builder.end(task, DesiredState::Shutdown, reason);
        }
        if tasks.outdated.iter().any(|old| old.delays_update(self.service))
            && tasks.current.iter().all(|new| new.replaces.is_some())
        {
            self.await_end_of_hold(tasks);
            return Reconciled::Done;
        }
        if !tasks.current.is_empty() {
            self.dismiss_ended(slot);
        }
        match (tasks.current.first(), tasks.outdated.is_empty()) {
            (Some(current), _) if current.status.state == TaskState::Running => {
                self.stop_outdated(slot, tasks, current);
            }
            (Some(current), _) => return self.await_start(slot, tasks, current),
            (None, false) => return self.replace(slot, tasks),
            (None, true) => self.start_missing(slot, tasks),
        }
        Reconciled::Done
    }

    /// Keeps a task whose container is stopped. A replacement that waited that long would miss its
    /// deadline, so another is prepared afterwards.
    fn await_end_of_hold(&mut self, tasks: &SlotTasks) {
        for new in &tasks.current {
            let reason = "the container that it was to replace has been stopped for now";
            self.builder.end(new, DesiredState::Shutdown, reason);
        }
        self.replacing += 1;
    }

    /// Stops outdated tasks, since the current one runs.
    fn stop_outdated(&mut self, slot: &Slot, tasks: &SlotTasks, current: &Task) {
        if self.overlaps && tasks.outdated.iter().any(|old| old.cause == ReplaceCause::SpecChanged)
        {
            self.replacing += 1;
            return;
        }
        for outdated in &tasks.outdated {
            self.builder.end(&outdated.task, DesiredState::Shutdown, &outdated.why);
        }
        let replaced = slot.history.was_replaced() || !tasks.outdated.is_empty();
        if replaced && !self.builder.is_due(current.status.at.after(self.progress.min_ready)) {
            self.replacing += 1;
        }
    }

    /// The current task does not run yet.
    fn await_start(&mut self, slot: &Slot, tasks: &SlotTasks, current: &Arc<Task>) -> Reconciled {
        let replaced = current.replaces.is_some() || slot.history.was_replaced();
        let replacing = !tasks.outdated.is_empty() || self.progress.active && replaced;
        if replacing && !self.has_ended_slot(slot) {
            self.mark_replacing(tasks);
        }
        self.enforce_move_deadline(slot, tasks, &current.status.message);
        let state = self.builder.state;
        match tasks.outdated.first().map(|outdated| &outdated.task) {
            Some(old) if handover::waits_for_stop(state, old, current) => Reconciled::AwaitsStop,
            Some(old) if handover::needs_address_of(state, old, current) => {
                Reconciled::AwaitsAddress
            }
            Some(old)
                if replacement_order::lacks_room_to_overlap(
                    self.builder,
                    self.progress.config,
                    tasks,
                    current,
                ) =>
            {
                self.builder.remove(current);
                self.create(slot, Some(old.id));
                Reconciled::Done
            }
            Some(_) => Reconciled::Done,
            None => {
                let starts = current.status.state == TaskState::Starting;
                self.interrupted += usize::from(replaced && starts);
                if current.replaces.is_some() {
                    self.start_prepared(slot, current);
                }
                Reconciled::Done
            }
        }
    }

    /// Lets a waiting replacement start, once it may.
    fn start_prepared(&mut self, slot: &Slot, new: &Arc<Task>) {
        if !handover::may_start(self.builder, &slot.history, new) {
            return;
        }
        if handover::is_blocked(&slot.history, new) {
            let reason = "the task that it replaces does not stop, so it is scheduled again";
            self.builder.end(new, DesiredState::Shutdown, reason);
        } else if volumes::may_start(self.builder.state, new) {
            self.builder.put(handover::started(self.builder.state, new, self.builder.now));
        } else if self.builder.is_due(handover::report_deadline(&slot.history, new)) {
            let reason = "its data may be on another node, so it is scheduled again";
            self.builder.end(new, DesiredState::Shutdown, reason);
        }
    }

    /// Stops the tasks whose replacements are prepared. Retries of failed slots do not wait for
    /// their turn to be prepared, so the parallelism is enforced here too.
    fn stop_for_prepared(&mut self, prepared: &[&SlotTasks]) {
        let room = self.parallelism().saturating_sub(self.interrupted);
        for tasks in prepared.iter().take(room) {
            self.stop_first(tasks);
        }
    }

    /// Gives up preparing first for replacements that can only get the address of their old task.
    fn stop_for_addresses(&mut self, starved: &[&SlotTasks]) {
        let state = self.builder.state;
        // Another replacement has the spare address, and passes on that of its old task.
        let goes_first = |task: &Arc<Task>| {
            let is_starved = || starved.iter().any(|tasks| tasks.current.contains(task));
            let pending = task.replaces.is_some() && task.status.state == TaskState::Pending;
            handover::frees_capacity_soon(state, task) || pending && !is_starved()
        };
        if starved.is_empty() || state.tasks_of_service(self.service.id).any(goes_first) {
            return;
        }
        let room = self.parallelism().saturating_sub(self.interrupted);
        for tasks in starved.iter().take(room) {
            for task in &tasks.current {
                self.builder.remove(task);
            }
            self.stop_first(tasks);
        }
    }

    /// Stops outdated tasks before their replacement starts.
    fn stop_first(&mut self, tasks: &SlotTasks) {
        let state = self.builder.state;
        let requested = self.progress.config.order;
        for OutdatedTask { task, cause, why } in &tasks.outdated {
            let unexpected =
                requested == UpdateOrder::StartFirst || *cause != ReplaceCause::SpecChanged;
            let data = exclusive_data(state, task, tasks.current.first().unwrap_or(task));
            let reason = match data.filter(|_| unexpected) {
                Some(data) => format!("{why}; {}", stops_first_note(&data)),
                None if requested == UpdateOrder::StartFirst
                    && *cause == ReplaceCause::SpecChanged =>
                {
                    format!("{why}; {NO_ROOM_NOTE}")
                }
                None => why.clone(),
            };
            self.builder.end(task, DesiredState::Shutdown, &reason);
        }
    }

    /// Replaces an outdated task that nothing replaces yet.
    fn replace(&mut self, slot: &Slot, tasks: &SlotTasks) -> Reconciled {
        let Some(ended) = slot.ended(self.service, self.is_paused(slot)) else {
            return Reconciled::AwaitsReplacement;
        };
        let reason = match ended.status.error.as_str() {
            "" => "it ended".to_owned(),
            error => error.to_owned(),
        };
        self.enforce_move_deadline(slot, tasks, &reason);
        match self.decide(slot, ended) {
            Restart::Now => {
                self.begin_replacement(slot, tasks);
                self.mark_replacing(tasks);
            }
            Restart::At(due) => {
                self.builder.wake(due);
                if !self.has_ended_slot(slot) {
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
        if self.stops_now(tasks) || slot.history.is_busy(self.builder, self.service) {
            self.replacing += 1;
            return;
        }
        let held_up = self.progress.active && !self.has_ended_slot(slot);
        let restart = match slot.ended(self.service, self.is_paused(slot)) {
            Some(ended) => self.decide(slot, ended),
            None => Restart::Now,
        };
        match restart {
            Restart::Now => {
                self.create(slot, None);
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
        // The replacement for a paused update never ran, and the slot returns to the old spec.
        let spec = slot.spec(self.builder.state, self.service, self.is_paused(slot));
        if !ended.may_have_run() && ended.spec != spec.task {
            return Restart::Now;
        }
        decide(&slot.history, ended, self.builder.now)
    }

    fn is_paused(&self, slot: &Slot) -> bool {
        self.progress.paused || self.held.contains(&slot.key.slot)
    }

    fn has_ended_slot(&self, slot: &Slot) -> bool {
        self.progress.ended_slots.contains(&slot.key.slot)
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
        let (rebalancing, must): (Vec<_>, Vec<_>) =
            waiting.iter().partition(|(_, tasks)| tasks.could_stay());
        let room = self.parallelism().saturating_sub(self.replacing - self.rebalancing);
        let left = room.saturating_sub(self.rebalancing + must.len());
        let begin = must.into_iter().take(room);
        for (slot, tasks) in begin.chain(rebalancing.into_iter().take(left)) {
            self.begin_replacement(slot, tasks);
        }
    }

    fn parallelism(&self) -> usize {
        rolling_update::at_once(self.progress.config.parallelism)
    }

    /// Takes the first step to replace the outdated tasks of a slot.
    fn begin_replacement(&mut self, slot: &Slot, tasks: &SlotTasks) {
        let Some(outdated) = tasks.outdated.last() else {
            return;
        };
        let (state, service) = (self.builder.state, self.service);
        let spec = slot.spec(state, service, self.is_paused(slot));
        let requested = replacement_order::requested(state, service, self.progress.config);
        match replacement_order::choose(state, service, spec, outdated, requested) {
            FirstStep::Start => self.create(slot, None),
            FirstStep::Prepare => self.create(slot, Some(outdated.task.id)),
            FirstStep::Stop => self.stop_first(tasks),
        }
    }

    fn create(&mut self, slot: &Slot, replaces: Option<TaskId>) {
        self.dismiss_ended(slot);
        let spec = slot.spec(self.builder.state, self.service, self.is_paused(slot));
        self.builder.create_replacing(self.service, spec, slot.key, replaces);
    }

    /// Records that the tasks which exited on their own need no restart: another one has the slot.
    fn dismiss_ended(&mut self, slot: &Slot) {
        for task in &slot.history.tasks {
            if task.desired == DesiredState::Running && task.status.state.is_terminal() {
                self.builder.end(task, DesiredState::Shutdown, "");
            }
        }
    }
}
