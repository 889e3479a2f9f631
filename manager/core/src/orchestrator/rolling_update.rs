//! Drives a rolling update (swarmkit's updater): monitors new tasks, then completes, pauses or
//! rolls back.

use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::replacement_order::{exclusive_data, requested, stops_first_note};
use crate::orchestrator::restart::{Restart, decide};
use crate::orchestrator::slot_history::is_current;
use crate::orchestrator::slot_tasks::{ReplaceCause, Slot, SlotTasks};
use crate::orchestrator::{handover, interruption, rollback};
use crate::store::State;
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::time::Duration;
use weft_deploy::plan::is_paused;
use weft_deploy::progress;
use weft_deploy::replica::{self, PLACEMENT_DEADLINE, START_ALLOWANCE};
use weft_proto::object::{Service, Task, UpdateState, UpdateStatus};
use weft_proto::reason::TaskReason;
use weft_proto::spec::{FailureAction, UpdateConfig, UpdateOrder};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// Waits longer than this are shown in the update's status.
const REPORT_WAIT_AFTER: Duration = Duration::from_secs(10);

const EXIT_HINT: &str = " (too soon for this service: if it is meant to run once, make it a job)";
const OVERLAP_HINT: &str = " (the old task ran beside it: only if that is the cause, as with a lock, use the update order stop-first)";

/// State of an update in this round, with its limits.
#[derive(Clone, Debug)]
pub(super) struct UpdateProgress {
    /// Paused: tasks of every spec stay.
    pub(super) paused: bool,
    /// In progress.
    pub(super) active: bool,
    pub(super) since: Timestamp,
    /// Parallelism, order and failure limits.
    pub(super) config: UpdateConfig,
    /// How long a new task must run before the next slot's turn (minReadySeconds in Kubernetes).
    pub(super) min_ready: Duration,
    /// Slots whose new task has completed, has failed within the tolerated ratio, or is missing as it
    /// was before. They do not block the update.
    pub(super) ended_slots: BTreeSet<u32>,
}

/// Returns how many slots are replaced at a time.
pub(super) fn at_once(parallelism: u32) -> usize {
    match parallelism {
        0 => usize::MAX,
        parallelism => usize::try_from(parallelism).unwrap_or(usize::MAX),
    }
}

/// Updates the service's update status. Returns `None` if it paused or started a rollback, which
/// changes what is to be done. `held` slots wait for a canary, and keep it from completing.
pub(super) fn advance(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    slots: &[Slot],
    tasks: &[SlotTasks],
    held: usize,
    omitted: usize,
) -> Option<UpdateProgress> {
    let under_way = service.update.as_ref().filter(|s| !s.state.has_ended());
    let Some(old) = under_way else {
        let old = tasks.iter().flat_map(|tasks| &tasks.outdated);
        return Some(UpdateProgress {
            paused: is_paused(service),
            // A node that was away during an update catches up.
            active: old.into_iter().any(|outdated| outdated.cause == ReplaceCause::SpecChanged),
            since: Timestamp::default(),
            config: service.spec.update,
            min_ready: service.spec.update.delay,
            ended_slots: BTreeSet::new(),
        });
    };
    let mut status = old.clone();
    if status.started == Timestamp::default() {
        status.started = builder.now;
        status.shortage = shortage(slots);
    }
    let config =
        if status.state.is_rollback() { service.spec.rollback } else { service.spec.update };
    let monitor = UpdateMonitor {
        service,
        since: status.started,
        config,
        capacity_since: OnceCell::new(),
        min_run: OnceCell::new(),
    };
    let excused = excused_slots(builder.state, service, tasks, status.shortage);
    let is_excused = |slot: &Slot| excused.contains(&slot.key.slot);
    let failures: Vec<Option<String>> = slots
        .iter()
        .zip(tasks)
        .map(|(slot, tasks)| monitor.failure(builder, slot, tasks).filter(|_| !is_excused(slot)))
        .collect();
    let total = slots.len() + omitted;
    let failed = failures.iter().flatten().count();
    let first = failures.iter().flatten().next().cloned();
    if config.max_failure_ratio.is_exceeded_by(failed, total)
        && config.failure_action != FailureAction::Continue
    {
        let reason = format!("{failed} of {total} tasks failed: {}", first.unwrap_or_default());
        let action = config.failure_action;
        builder.service(failed_update(
            builder.state,
            service,
            &status,
            action,
            &reason,
            builder.now,
        ));
        return None;
    }
    let mut open = held;
    for ((slot, tasks), failure) in slots.iter().zip(tasks).zip(&failures) {
        let is_settled =
            is_excused(slot) || monitor.is_settled(builder, slot, tasks, failure.is_some());
        open += usize::from(!is_settled);
    }
    let order_note = order_note(builder.state, config, tasks);
    if open == 0 {
        status.state = if status.state.is_rollback() {
            UpdateState::RollbackCompleted
        } else {
            UpdateState::Completed
        };
        status.ended = Some(builder.now);
        if !status.state.is_rollback() {
            let note = first.map(|first| format!("{failed} of {total} tasks failed: {first}"));
            let (state, since) = (builder.state, status.started);
            let stopped_first = || interruption_note(state, service, config, slots, since);
            status.message = note.or_else(stopped_first).unwrap_or_default();
        }
    } else if !status.state.is_rollback() {
        status.message = longest_wait(builder, tasks).or(order_note).unwrap_or_default();
    } else if let Some(note) = order_note.filter(|note| !status.message.contains(note)) {
        // During a rollback the message keeps its reason.
        status.message = format!("{}; {note}", status.message);
    }
    let since = status.started;
    if status != *old {
        let mut service = service.clone();
        service.update = Some(status);
        builder.service(service);
    }
    let ended_slots = slots.iter().zip(&failures).filter(|(slot, failure)| {
        failure.is_some() || is_excused(slot) || monitor.has_completed(slot)
    });
    Some(UpdateProgress {
        paused: false,
        active: open > 0,
        since,
        config,
        min_ready: monitor.min_ready(builder, tasks),
        ended_slots: ended_slots.map(|(slot, _)| slot.key.slot).collect(),
    })
}

/// Counts the replicas that do not run. Those that the update adds have no tasks yet.
fn shortage(slots: &[Slot]) -> u32 {
    let is_missing = |slot: &&Slot| {
        let tasks = &slot.history.tasks;
        !tasks.is_empty() && !tasks.iter().any(|task| task.is_running())
    };
    u32::try_from(slots.iter().filter(is_missing).count()).unwrap_or(u32::MAX)
}

/// Returns the slots that get no node, up to the `shortage` from before the update. If no replica
/// runs, nothing would show that the new version works.
fn excused_slots(
    state: &State,
    service: &Service,
    tasks: &[SlotTasks],
    shortage: u32,
) -> BTreeSet<u32> {
    if shortage == 0 || !state.tasks_of_service(service.id).any(|task| task.is_running()) {
        return BTreeSet::new();
    }
    tasks
        .iter()
        .filter(|tasks| tasks.outdated.is_empty())
        .filter_map(|tasks| tasks.current.first())
        .filter(|task| task.lacks_room())
        .map(|task| task.slot)
        .take(usize::try_from(shortage).unwrap_or(usize::MAX))
        .collect()
}

/// Pauses the update or rolls it back, after too many failures.
pub fn failed_update(
    state: &State,
    service: &Service,
    status: &UpdateStatus,
    action: FailureAction,
    reason: &str,
    now: Timestamp,
) -> Service {
    let back = action == FailureAction::Rollback && !status.state.is_rollback();
    let mut reason = reason.to_owned();
    if back {
        match rollback::automatic(state, service, &reason, now) {
            Ok(service) => return service,
            Err(obstacle) => reason = format!("{reason}; not rolled back: {obstacle}"),
        }
    }
    let mut service = service.clone();
    service.update = Some(UpdateStatus {
        state: if status.state.is_rollback() {
            UpdateState::RollbackPaused
        } else {
            UpdateState::Paused
        },
        started: status.started,
        ended: Some(now),
        message: reason,
        restart_from: status.restart_from,
        automatic: status.automatic,
        forced: status.forced,
        shortage: status.shortage,
        superseded: status.superseded,
    });
    service
}

/// Explains why an update that is to start first stops first.
fn order_note(state: &State, config: UpdateConfig, tasks: &[SlotTasks]) -> Option<String> {
    if config.order != UpdateOrder::StartFirst {
        return None;
    }
    let of_slot = |tasks: &SlotTasks| {
        let (old, new) = (tasks.outdated.first().map(|old| &old.task), tasks.current.first());
        exclusive_data(state, old.or(new)?, new.or(old)?)
    };
    // One slot of each kind stands for the others, of which there may be thousands.
    let with_old = tasks.iter().find(|tasks| !tasks.outdated.is_empty());
    let with_new = tasks.iter().find(|tasks| !tasks.current.is_empty());
    let data = with_old.into_iter().chain(with_new).find_map(of_slot)?;
    Some(stops_first_note(&data))
}

/// Says so if an update that was to start first, also by default, has stopped a task first.
fn interruption_note(
    state: &State,
    service: &Service,
    config: UpdateConfig,
    slots: &[Slot],
    since: Timestamp,
) -> Option<String> {
    if requested(state, service, config) != UpdateOrder::StartFirst {
        return None;
    }
    slots.iter().find_map(|slot| interruption::note(state, &slot.history, since))
}

/// Describes the task that has waited longest, if that is long enough to report.
fn longest_wait(builder: &mut PlanBuilder<'_>, tasks: &[SlotTasks]) -> Option<String> {
    let oldest = tasks
        .iter()
        .filter_map(|tasks| tasks.current.first())
        .filter(|task| task.status.state <= TaskState::Pending)
        .min_by_key(|task| (task.meta.created_at, task.slot))?;
    let due = oldest.meta.created_at.after(REPORT_WAIT_AFTER);
    builder.is_due(due).then(|| format!("waiting for {}: {}", oldest.name(), oldest.status.message))
}

struct UpdateMonitor<'a> {
    service: &'a Service,
    since: Timestamp,
    config: UpdateConfig,
    /// Caches [`UpdateMonitor::capacity_since`].
    capacity_since: OnceCell<Option<Timestamp>>,
    /// Caches [`replica::min_run`].
    min_run: OnceCell<Duration>,
}

impl UpdateMonitor<'_> {
    fn is_new(&self, task: &Task) -> bool {
        is_current(task, self.service) && task.meta.created_at >= self.since
    }

    /// Returns how the slot's new task failed, if it did. One that waits for a better node, while
    /// the old one serves, has not failed.
    fn failure(
        &self,
        builder: &mut PlanBuilder<'_>,
        slot: &Slot,
        tasks: &SlotTasks,
    ) -> Option<String> {
        let news: Vec<_> = slot.history.tasks.iter().filter(|t| self.is_new(t)).collect();
        for task in news {
            let state = task.status.state;
            if task.is_wanted() && state < TaskState::Running {
                if let Some(missed) = self.missed_deadline(builder, slot, tasks, task) {
                    return Some(format!("{} {missed}: {}", task.name(), task.status.message));
                }
            } else if self.has_failed(builder, slot, task) {
                return Some(failure_reason(
                    task,
                    self.config.automatic_order && !tasks.outdated.is_empty(),
                ));
            }
        }
        None
    }

    /// Returns the deadline that a task which does not run yet has missed.
    fn missed_deadline(
        &self,
        builder: &mut PlanBuilder<'_>,
        slot: &Slot,
        tasks: &SlotTasks,
        task: &Task,
    ) -> Option<String> {
        let prepared = task.status.state == TaskState::Starting;
        if tasks.could_stay() || prepared && slot.history.is_stopping(builder) {
            return None;
        }
        let updates = tasks.outdated.iter().any(|old| old.cause == ReplaceCause::SpecChanged);
        if updates
            && task.status.state <= TaskState::Pending
            && let Some(since) = self.capacity_since(builder.state)
            && builder.is_due(since.max(task.meta.created_at).after(PLACEMENT_DEADLINE))
        {
            return Some(format!("was not scheduled within {} s", PLACEMENT_DEADLINE.as_secs()));
        }
        if task.status.reason == Some(TaskReason::Overdue) {
            return self.can_go_back(task).then(|| "is not ready in time".to_owned());
        }
        let deadline = replica::start_deadline(task);
        let due = builder.is_due(slot.history.free_since(task).after(deadline));
        due.then(|| format!("did not run within {} min", deadline.as_secs() / 60))
    }

    /// Checks whether an earlier version has worked. Otherwise a slow task is all that there is.
    fn can_go_back(&self, task: &Task) -> bool {
        let goes_back = self.service.update.as_ref().is_some_and(|it| it.state.is_rollback());
        !goes_back && task.start_limit.is_some_and(|limit| limit.usual.is_some())
    }

    /// Returns when the service last freed capacity by stopping a task; `None` if it is about to
    /// free more, which a pending replacement may be waiting for.
    fn capacity_since(&self, state: &State) -> Option<Timestamp> {
        *self.capacity_since.get_or_init(|| {
            state.tasks_of_service(self.service.id).try_fold(self.since, |since, task| {
                let stopped = task.status.state == TaskState::Shutdown;
                let since = if stopped { since.max(task.status.at) } else { since };
                (!handover::frees_capacity_soon(state, task)).then_some(since)
            })
        })
    }

    fn ended_badly(&self, state: &State, slot: &Slot, task: &Task) -> bool {
        if task.status.state != TaskState::Complete {
            return task.has_failed();
        }
        let all = || Vec::from_iter(state.tasks_of_service(self.service.id).map(AsRef::as_ref));
        let min_run = *self.min_run.get_or_init(|| replica::min_run(self.service, &all()));
        replica::ended_badly(
            task,
            &Vec::from_iter(slot.history.tasks.iter().map(AsRef::as_ref)),
            min_run,
        )
    }

    /// Checks whether a new task of a slot that has not failed has done a batch of work, and exited.
    fn has_completed(&self, slot: &Slot) -> bool {
        slot.history
            .tasks
            .iter()
            .any(|task| self.is_new(task) && task.status.state == TaskState::Complete)
    }

    fn has_failed(&self, builder: &PlanBuilder<'_>, slot: &Slot, task: &Task) -> bool {
        let never_ran = task.status.exit_code.is_none();
        let life = task.status.at.since(slot.history.free_since(task));
        let early = life <= self.config.monitor.saturating_add(START_ALLOWANCE);
        let permanently = || {
            let last = slot.history.ended().is_some_and(|ended| ended.id == task.id);
            last && decide(&slot.history, task, builder.now) == Restart::Never
        };
        self.ended_badly(builder.state, slot, task) && (never_ran || early || permanently())
    }

    /// Returns true if the update has nothing more to do in this slot.
    fn is_settled(
        &self,
        builder: &mut PlanBuilder<'_>,
        slot: &Slot,
        tasks: &SlotTasks,
        failed: bool,
    ) -> bool {
        let over = slot
            .ended(self.service, false)
            .is_some_and(|task| decide(&slot.history, task, builder.now) == Restart::Never);
        if failed || self.has_completed(slot) {
            return tasks.outdated.is_empty() || over;
        }
        // Rebalancing is no part of the update.
        let serves = match tasks.could_stay() {
            true => tasks.outdated.first().map(|outdated| &outdated.task),
            false if tasks.outdated.is_empty() => tasks.current.first(),
            false => return false,
        };
        if !tasks.surplus.is_empty() {
            return false;
        }
        match serves {
            Some(current) if current.status.state == TaskState::Running => {
                let watched = current.status.at.after(self.config.monitor);
                let replaced = current.meta.created_at >= self.since;
                (!replaced || builder.is_due(watched)) && !slot.history.is_stopping(builder)
            }
            Some(_) => false,
            None => over,
        }
    }

    /// Returns the delay between replacements. Until the first new task has passed its monitor
    /// period, others wait for that, so that a broken spec costs one batch of tasks, not all (a
    /// canary).
    fn min_ready(&self, builder: &mut PlanBuilder<'_>, tasks: &[SlotTasks]) -> Duration {
        let UpdateConfig { delay, monitor, .. } = self.config;
        let proven = tasks
            .iter()
            .flat_map(|tasks| &tasks.current)
            .filter(|task| task.status.state == TaskState::Running)
            .map(|task| task.status.at)
            .min()
            .is_some_and(|first| builder.is_due(first.after(monitor)));
        if proven || self.config.failure_action == FailureAction::Continue {
            delay
        } else {
            delay.max(monitor)
        }
    }
}

/// Says why a new task has ended, and what may help. `started_first`: beside the old one, by default.
pub fn failure_reason(task: &Task, started_first: bool) -> String {
    let state = task.status.state;
    // A task whose image cannot be pulled has failed too, but has met no lock.
    let has_run =
        task.may_have_run() && (task.status.exit_code.is_some() || task.status.container.is_some());
    let hint = if started_first && has_run {
        OVERLAP_HINT
    } else if state == TaskState::Complete {
        EXIT_HINT
    } else {
        ""
    };
    progress::reason(task) + hint
}
