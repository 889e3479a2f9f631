//! Plans jobs: runs each slot until a task exits with code 0, once or on a cron schedule.

use crate::orchestrator::cron::{Tick, tick};
use crate::orchestrator::global::{histories_by_node, remove_tasks_of_removed_nodes, slot_key};
use crate::orchestrator::in_place_update::update_in_place;
use crate::orchestrator::job_slots::{
    accepts, all_ended, is_done, is_of, numbered_slots, takes_part,
};
use crate::orchestrator::node_eligibility::{Eviction, eviction};
use crate::orchestrator::plan_builder::PlanBuilder;
use crate::orchestrator::restart::{Restart, decide_by};
use crate::orchestrator::slot_history::task_histories;
use crate::orchestrator::slot_tasks::Slot;
use crate::orchestrator::{run_history, run_timeout};
use crate::store::State;
use weft_proto::object::{JobRun, Node, RunTrigger, Service, Task};
use weft_proto::spec::Mode;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

pub(super) fn plan(builder: &mut PlanBuilder<'_>, service: &Service) {
    let (state, now) = (builder.state, builder.now);
    let mut run = service.run.unwrap_or(JobRun::new(1));
    let mut runs = run_history::updated(state, service, now);
    if run.started == Timestamp::default() {
        run.started = now;
        if !run.closed {
            run_history::open(&mut runs, state, service, run, RunTrigger::Manual);
        }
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
    let taken_over = update_in_place(state, service, histories);
    // A run from before the schedule, or before the end of an upgrade, has no record to keep its limit.
    if run_history::current(&mut runs, run).is_none()
        && matches!(run_timeout::timeout_of_runs(&service.spec), Ok(Some(_)))
        && !run.closed
        && !all_ended(state, service, &slots, run)
    {
        run_history::open(&mut runs, state, service, run, RunTrigger::Schedule);
        runs = run_history::updated(state, &Service { runs, ..service.clone() }, now);
    }
    if let Some(record) = run_history::current(&mut runs, run) {
        run_timeout::enforce(builder, service, &slots, &mut run, record);
    }
    let over = run.closed || all_ended(state, service, &slots, run);
    let begins = match &service.spec.schedule {
        Some(schedule) => match tick(schedule, run, over, now) {
            Tick::At(at) => {
                builder.wake(at);
                false
            }
            Tick::Begin => true,
            Tick::Skip => {
                run.skipped = Some(now);
                if let Some(record) = run_history::current(&mut runs, run) {
                    record.skipped = record.skipped.saturating_add(1);
                    record.last_skipped = Some(now);
                }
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
        run_history::open(&mut runs, state, service, run, RunTrigger::Schedule);
    }
    if service.run != Some(run) || service.runs != runs {
        builder.service(Service { run: Some(run), runs, ..service.clone() });
    }
    // A new run has other participants, so the next round continues from there.
    if !begins {
        advance_run(builder, service, &slots, run);
    }
    taken_over.into_iter().for_each(|task| builder.update_in_place(task));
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
    let restart = ended.map(|ended| {
        decide_by(&slot.history, ended, &service.spec.restart_policy(&ended.spec), builder.now)
    });
    match restart {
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

/// Lists the nodes that take part in the current run of a global job. All existing nodes take part
/// in a run that the leader has yet to start.
pub(super) fn participants<'a>(
    state: &'a State,
    service: &'a Service,
) -> impl Iterator<Item = &'a Node> {
    let mut run = service.run.unwrap_or(JobRun::new(1));
    if run.started == Timestamp::default() {
        run.started = Timestamp::from_millis(i64::MAX);
    }
    let nodes = state.nodes().map(|node| &**node);
    nodes.filter(move |node| takes_part(node, service, run))
}

impl Slot {
    /// Returns true if the run has started in this slot.
    fn has(&self, run: JobRun) -> bool {
        self.history.tasks.iter().any(|task| is_of(task, run))
    }
}
