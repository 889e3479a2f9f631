//! Tells from the tasks of a job how far a run has come.

use crate::orchestrator::global::{histories_by_node, slot_key};
use crate::orchestrator::node_eligibility::{is_up, may_run_on};
use crate::orchestrator::plan_builder::SlotKey;
use crate::orchestrator::restart;
use crate::orchestrator::slot_history::{SlotHistory, task_histories};
use crate::orchestrator::slot_tasks::Slot;
use crate::store::State;
use std::collections::BTreeMap;
use weft_proto::NodeId;
use weft_proto::object::{JobRun, Node, NodeState, Service, Task};
use weft_proto::spec::{Availability, Mode};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// Returns true if the current run of a job has ended.
pub fn is_over(state: &State, service: &Service) -> bool {
    service.run.is_some_and(|run| {
        let has_started = run.started > Timestamp::default();
        run.closed || has_started && all_ended(state, service, &slots_of(state, service, run), run)
    })
}

/// Returns the slots of a run, with the tasks of all runs.
pub(super) fn slots_of(state: &State, service: &Service, run: JobRun) -> Vec<Slot> {
    match service.spec.mode {
        Mode::ReplicatedJob { completions, .. } => {
            numbered_slots(task_histories(state, service.id), completions, run).collect()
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
        Mode::Replicated { .. } | Mode::Global => Vec::new(),
    }
}

pub(super) fn numbered_slots(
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
pub(super) fn takes_part(node: &Node, service: &Service, run: JobRun) -> bool {
    let was_there = node.meta.created_at <= run.started;
    was_there && may_run_on(node, &service.spec.task)
}

/// Returns true if nothing more happens in this run: each slot completed, failed permanently, or is
/// on a node that is away.
pub(super) fn all_ended(state: &State, service: &Service, slots: &[Slot], run: JobRun) -> bool {
    slots.iter().all(|slot| has_ended(service, &slot.history, run) || is_away(state, slot))
}

/// Returns true if the slot completed, or failed permanently.
pub(super) fn has_ended(service: &Service, history: &SlotHistory, run: JobRun) -> bool {
    is_done(history, run) || last_attempt(service, history, run).is_some()
}

/// Returns true if a task of the run exited with code 0.
pub(super) fn is_done(history: &SlotHistory, run: JobRun) -> bool {
    history.tasks.iter().any(|task| is_of(task, run) && task.status.state == TaskState::Complete)
}

/// Returns the task of the run after which the restart policy starts no other one in its slot.
pub(super) fn last_attempt<'a>(
    service: &Service,
    history: &'a SlotHistory,
    run: JobRun,
) -> Option<&'a Task> {
    let ended = history.ended().filter(|task| is_of(task, run))?;
    let policy = service.spec.restart_policy(&ended.spec);
    let is_idle = history.wanted().next().is_none();
    (is_idle && restart::due(history, ended, &policy).is_none()).then_some(&**ended)
}

/// Returns true if the slot's node is down, or has no task and accepts none. It may never finish,
/// so the next run on other nodes does not wait for it. It joins the current run when it is back.
fn is_away(state: &State, slot: &Slot) -> bool {
    slot.key.node.is_some_and(|id| {
        let up = state.node(id).is_some_and(|node| is_up(node));
        !up || slot.history.wanted().next().is_none() && !accepts(state, id)
    })
}

/// Returns true if the node accepts new tasks.
pub(super) fn accepts(state: &State, node: NodeId) -> bool {
    state.node(node).is_some_and(|node| {
        node.spec.availability == Availability::Active && node.status.state == NodeState::Ready
    })
}

pub(super) fn is_of(task: &Task, run: JobRun) -> bool {
    task.iteration == run.iteration
}
