//! Plans jobs: runs each slot until a task exits with code 0, once or on a cron schedule.

use crate::orchestrator::cron::{Tick, tick};
use crate::orchestrator::global::{histories_by_node, remove_tasks_of_removed_nodes, slot_key};
use crate::orchestrator::in_place_update::update_in_place;
use crate::orchestrator::node_eligibility::{Eviction, eviction, is_up, may_run_on};
use crate::orchestrator::plan_builder::{PlanBuilder, SlotKey};
use crate::orchestrator::restart::{Restart, decide};
use crate::orchestrator::slot_history::{SlotHistory, task_histories};
use crate::orchestrator::slot_tasks::Slot;
use crate::store::State;
use std::collections::BTreeMap;
use weft_proto::object::{JobRun, Node, Service, Task};
use weft_proto::spec::Mode;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

pub(super) fn plan(builder: &mut PlanBuilder<'_>, service: &Service) {
    let now = builder.now;
    let mut run = service.run.unwrap_or(JobRun::new(1));
    if run.started == Timestamp::default() {
        run.started = now;
    }
    if run.scheduled == Some(Timestamp::default()) {
        run.scheduled = Some(now);
    }
    let mut slots = match service.spec.mode {
        Mode::ReplicatedJob { completions, .. } => {
            replicated_slots(builder, service, completions, run)
        }
        Mode::GlobalJob => global_slots(builder, service, run),
        Mode::Replicated { .. } | Mode::Global => return,
    };
    let histories = slots.iter_mut().map(|slot| &mut slot.history);
    let taken_over = update_in_place(builder.state, service, histories);
    let over = run.closed || all_ended(builder.state, &slots, run, now);
    let begins = match &service.spec.schedule {
        Some(schedule) => match tick(schedule, run, over, now) {
            Tick::At(at) => {
                builder.wake(at);
                false
            }
            Tick::Begin => true,
            Tick::Skip => {
                run.skipped = Some(now);
                let next = schedule.next_after(now);
                next.into_iter().for_each(|at| builder.wake(at));
                false
            }
            Tick::Never => false,
        },
        None => false,
    };
    if begins {
        run = JobRun { started: now, ..JobRun::new(run.iteration.saturating_add(1)) };
    }
    if service.run != Some(run) {
        let mut service = service.clone();
        service.run = Some(run);
        builder.service(service);
    }
    // A new run has other participants, so the next round continues from there.
    if !begins {
        advance_run(builder, service, &slots, run);
    }
    taken_over.into_iter().for_each(|task| builder.update_in_place(task));
}

/// Returns true if nothing more happens in this run: each slot completed, failed permanently, or is
/// on a node that is away.
fn all_ended(state: &State, slots: &[Slot], run: JobRun, now: Timestamp) -> bool {
    slots.iter().all(|slot| has_ended(&slot.history, run, now) || is_away(state, slot))
}

/// Returns true if the current run of a job has ended.
pub(super) fn is_over(state: &State, service: &Service) -> bool {
    let Some(run) = service.run.filter(|run| run.started > Timestamp::default()) else {
        return false;
    };
    let slots: Vec<Slot> = match service.spec.mode {
        Mode::ReplicatedJob { completions, .. } => {
            let histories = task_histories(state, service.id);
            numbered_slots(histories, completions, run).collect()
        }
        Mode::GlobalJob => {
            let mut histories = histories_by_node(state, service.id);
            state
                .nodes()
                .filter(|node| takes_part(node, service, run))
                .map(|node| Slot {
                    key: slot_key(node, run.iteration),
                    history: histories.remove(&node.id).unwrap_or_default(),
                })
                .collect()
        }
        Mode::Replicated { .. } | Mode::Global => return false,
    };
    // Whether a slot has failed permanently does not depend on the time.
    run.closed || all_ended(state, &slots, run, run.started)
}

/// Returns the slots 1 to N, and deletes tasks beyond.
fn replicated_slots(
    builder: &mut PlanBuilder<'_>,
    service: &Service,
    completions: u32,
    run: JobRun,
) -> Vec<Slot> {
    let histories = task_histories(builder.state, service.id);
    for (number, history) in &histories {
        if *number > completions {
            for task in &history.tasks {
                builder.end(task, DesiredState::Remove, "the job was scaled down");
            }
        }
    }
    numbered_slots(histories, completions, run).collect()
}

fn numbered_slots(
    mut histories: BTreeMap<u32, SlotHistory>,
    completions: u32,
    run: JobRun,
) -> impl Iterator<Item = Slot> {
    (1..=completions).map(move |number| Slot {
        key: SlotKey { slot: number, node: None, iteration: run.iteration },
        history: histories.remove(&number).unwrap_or_default(),
    })
}

/// Returns true if the node existed when the run started, and is eligible. A node that was down
/// then catches up when it returns; one that joined later takes no part.
fn takes_part(node: &Node, service: &Service, run: JobRun) -> bool {
    let was_there = node.meta.created_at <= run.started;
    was_there && may_run_on(node, &service.spec.task)
}

fn global_slots(builder: &mut PlanBuilder<'_>, service: &Service, run: JobRun) -> Vec<Slot> {
    let state = builder.state;
    let mut histories = histories_by_node(state, service.id);
    let mut slots = Vec::new();
    for node in state.nodes() {
        let history = histories.remove(&node.id).unwrap_or_default();
        if takes_part(node, service, run) {
            let key = slot_key(node, run.iteration);
            slots.push(Slot { key, history });
        } else {
            for task in history.wanted() {
                builder.end(task, DesiredState::Shutdown, "its node no longer takes part");
            }
        }
    }
    remove_tasks_of_removed_nodes(builder, &histories);
    slots.sort_by_key(|slot| slot.key.slot);
    slots
}

/// Stops what is left of earlier runs, then starts tasks of this one.
fn advance_run(builder: &mut PlanBuilder<'_>, service: &Service, slots: &[Slot], run: JobRun) {
    let mut waits = false;
    for slot in slots {
        for task in slot.history.tasks.iter().filter(|t| !is_of(t, run)) {
            waits |= task.is_wanted();
            builder.end(task, DesiredState::Shutdown, "the next run of the job begins");
        }
    }
    if waits
        || run.closed
        || slots.iter().any(|slot| slot.history.is_stopping(builder) && !slot.has(run))
    {
        return;
    }
    let mut active = 0;
    let mut begin = Vec::new();
    for slot in slots {
        if is_done(&slot.history, run) {
            // Its task has completed on a node that was down, and must not be repeated.
            for task in slot.history.wanted().filter(|task| task.status.state < TaskState::Running)
            {
                builder.end(
                    task,
                    DesiredState::Shutdown,
                    "the task that it replaces has completed",
                );
            }
            continue;
        }
        match next(builder, service, slot, run) {
            Next::Active => active += 1,
            Next::Begin => begin.push(slot),
            Next::Nothing => {}
        }
    }
    let room = match service.spec.mode {
        Mode::ReplicatedJob { max_concurrent: max @ 1.., .. } => {
            usize::try_from(max).unwrap_or(usize::MAX)
        }
        Mode::ReplicatedJob { .. } | Mode::GlobalJob | Mode::Replicated { .. } | Mode::Global => {
            usize::MAX
        }
    };
    for slot in begin.into_iter().take(room.saturating_sub(active)) {
        if let Some(ended) = slot.history.ended() {
            builder.end(ended, DesiredState::Shutdown, "");
        }
        builder.create(service, &service.spec, slot.key);
    }
}

enum Next {
    /// Has a task that is not finished.
    Active,
    /// Needs a task.
    Begin,
    /// Waits for its backoff, or has failed permanently.
    Nothing,
}

fn next(builder: &mut PlanBuilder<'_>, service: &Service, slot: &Slot, run: JobRun) -> Next {
    let state = builder.state;
    let mut active = false;
    let mut moved = false;
    for task in slot.history.wanted() {
        let reason = match eviction(state, task) {
            // A global job's task waits for its node.
            Some(Eviction::Lost(_)) if slot.key.node.is_some() => None,
            Some(Eviction::Lost(reason)) => Some((reason.to_owned(), false)),
            Some(Eviction::MustMove(reason)) => Some((reason, true)),
            // A running task may finish with its old spec.
            None if task.status.state < TaskState::Starting && task.spec != service.spec.task => {
                Some(("the job was updated".to_owned(), true))
            }
            Some(Eviction::Optional(reason)) if is_stuck(state, task) => Some((reason, true)),
            // Tasks that finish are not rebalanced.
            Some(Eviction::Optional(_)) | None => None,
        };
        match reason {
            Some((reason, stops)) => {
                moved |= stops && task.status.state >= TaskState::Assigned;
                builder.end(task, DesiredState::Shutdown, &reason);
            }
            None => active = true,
        }
    }
    // One at a time: waits for a task that is stopping.
    if active || moved || slot.history.is_busy(builder, service) {
        return Next::Active;
    }
    if slot.key.node.is_some_and(|node| !accepts(state, node)) {
        return Next::Nothing;
    }
    let ended = slot.history.ended().filter(|task| is_of(task, run));
    match ended.map(|ended| decide(&slot.history, ended, builder.now)) {
        None | Some(Restart::Now) => Next::Begin,
        Some(Restart::At(due)) => {
            builder.wake(due);
            Next::Nothing
        }
        Some(Restart::Never) => Next::Nothing,
    }
}

/// Returns true if a task has not started, and its node is in no condition to start it.
fn is_stuck(state: &State, task: &Task) -> bool {
    let node = task.node.and_then(|id| state.node(id));
    task.status.state < TaskState::Starting
        && node.is_some_and(|node| node.blocking_condition(&task.spec).is_some())
}

/// Returns true if the node accepts new tasks.
fn accepts(state: &State, node: weft_proto::NodeId) -> bool {
    let active = weft_proto::spec::Availability::Active;
    let ready = weft_proto::object::NodeState::Ready;
    let node = state.node(node);
    node.is_some_and(|node| node.spec.availability == active && node.status.state == ready)
}

fn is_of(task: &Task, run: JobRun) -> bool {
    task.iteration == run.iteration
}

/// Returns true if a task of the run exited with code 0.
pub(super) fn is_done(history: &SlotHistory, run: JobRun) -> bool {
    history.tasks.iter().any(|task| is_of(task, run) && task.status.state == TaskState::Complete)
}

/// Returns true if the slot's node is down, or has no task and accepts none. It may never finish,
/// so the next run on other nodes does not wait for it. It joins the current run when it is back.
fn is_away(state: &State, slot: &Slot) -> bool {
    slot.key.node.is_some_and(|id| {
        let up = state.node(id).is_some_and(|node| is_up(node));
        !up || slot.history.wanted().next().is_none() && !accepts(state, id)
    })
}

/// Returns true if the slot completed, or failed permanently.
fn has_ended(history: &SlotHistory, run: JobRun, now: Timestamp) -> bool {
    let given_up = || {
        let ended = history.ended().filter(|task| is_of(task, run));
        let idle = history.wanted().next().is_none();
        idle && ended.is_some_and(|ended| decide(history, ended, now) == Restart::Never)
    };
    is_done(history, run) || given_up()
}

/// Counts the nodes that take part in the current run of a global job. All existing nodes take part
/// in a run that the leader has yet to start.
pub(super) fn participants(state: &State, service: &Service) -> usize {
    let mut run = service.run.unwrap_or(JobRun::new(1));
    if run.started == Timestamp::default() {
        run.started = Timestamp::from_millis(i64::MAX);
    }
    let nodes = state.nodes();
    nodes.filter(|node| takes_part(node, service, run)).count()
}

impl Slot {
    /// Returns true if the run has started in this slot.
    fn has(&self, run: JobRun) -> bool {
        self.history.tasks.iter().any(|task| is_of(task, run))
    }
}
