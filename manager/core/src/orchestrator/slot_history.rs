//! Holds the tasks of one slot, current and past.

use crate::orchestrator::node_eligibility::is_up;
use crate::orchestrator::node_return::replaced_at;
use crate::orchestrator::plan_builder::PlanBuilder;
use crate::store::State;
use crate::volumes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::ServiceId;
use weft_proto::object::{Service, Task};
use weft_proto::task_state::{DesiredState, TaskState};
use weft_proto::time::Timestamp;

/// How long after its stop grace period a task may fail to terminate before its slot continues
/// without it. Its node is reachable, so this is an unkillable process or a stuck agent.
const STUCK_AFTER: Duration = Duration::from_secs(60);

/// Tasks of one slot, oldest first.
#[derive(Clone, Debug, Default)]
pub(super) struct SlotHistory {
    pub(super) tasks: Vec<Arc<Task>>,
}

impl SlotHistory {
    /// Returns the tasks that are to run. More than one only while one replaces another.
    pub(super) fn wanted(&self) -> impl DoubleEndedIterator<Item = &Arc<Task>> {
        self.tasks.iter().filter(|task| task.is_wanted())
    }

    /// Returns the last task that exited on its own and was not replaced yet.
    pub(super) fn ended(&self) -> Option<&Arc<Task>> {
        self.tasks
            .iter()
            .rev()
            .find(|task| task.desired == DesiredState::Running && task.status.state.is_terminal())
    }

    /// Returns true if the slot cannot have a new task yet: its last one is stopping, or gets time to
    /// return with its node.
    pub(super) fn is_busy(&self, builder: &mut PlanBuilder<'_>, service: &Service) -> bool {
        self.is_stopping(builder)
            || replaced_at(builder.state, service, self).is_some_and(|at| !builder.is_due(at))
    }

    /// Returns true if a task on a node that is up is still stopping. Gives up after a timeout,
    /// unless the task may still write to its replica's data.
    pub(super) fn is_stopping(&self, builder: &mut PlanBuilder<'_>) -> bool {
        let state = builder.state;
        self.tasks.iter().any(|task| {
            let node = task.node.and_then(|id| state.node(id));
            // It never reached a node, and is deleted in this round.
            let exists = task.status.state >= TaskState::Assigned;
            let stopping = exists
                && task.desired > DesiredState::Running
                && !task.status.state.is_terminal()
                && node.is_some_and(|node| is_up(node));
            // A node that was away learns of it only now.
            let back = node.map_or(task.meta.updated_at, |node| node.status.since);
            let notified_at = task.meta.updated_at.max(back);
            // What keeps a node from starting a task also keeps it from confirming the stop. The
            // tasks of a job must not overlap even so.
            let is_stuck = task.status.state < TaskState::Running
                && task.iteration == 0
                && node.is_some_and(|node| node.blocking_condition(&task.spec).is_some());
            let max_wait = if is_stuck {
                Duration::ZERO
            } else {
                task.spec.stop_grace.saturating_add(STUCK_AFTER)
            };
            let writes = || task.may_have_run() && volumes::exclusive_data(state, task).is_some();
            stopping && (!builder.is_due(notified_at.after(max_wait)) || writes())
        })
    }

    /// Returns the time from which a task could start: its creation, or the end of the tasks that it
    /// had to wait for.
    pub(super) fn free_since(&self, task: &Task) -> Timestamp {
        let end = |older: &Arc<Task>| {
            if older.status.state.is_terminal() {
                Some(older.status.at)
            } else {
                (!older.is_wanted()).then(|| older.meta.updated_at.after(older.spec.stop_grace))
            }
        };
        self.tasks
            .iter()
            .filter(|older| older.id != task.id && older.meta.created_at <= task.meta.created_at)
            .filter_map(end)
            .filter(|at| !task.status.state.is_terminal() || *at <= task.status.at)
            .fold(task.meta.created_at, Timestamp::max)
    }

    /// Returns the task that has the slot, or had it last.
    pub(super) fn holder(&self) -> Option<&Arc<Task>> {
        let mut started = self.tasks.iter().rev().filter(|task| task.may_have_run());
        let last = started.clone().next();
        started.find(|task| task.desired == DesiredState::Running).or(last)
    }

    /// Returns true if the cluster stopped a task of this slot, so that the one running now is a
    /// replacement.
    pub(super) fn was_replaced(&self) -> bool {
        self.tasks.iter().any(|task| {
            task.desired > DesiredState::Running
                && !matches!(
                    task.status.state,
                    TaskState::Complete | TaskState::Failed | TaskState::Rejected
                )
        })
    }
}

/// Groups the service's tasks by slot.
pub(super) fn task_histories(state: &State, service: ServiceId) -> BTreeMap<u32, SlotHistory> {
    histories_by(state.tasks_of_service(service), |task| Some(task.slot))
}

/// Groups the tasks that have a key.
pub(super) fn histories_by<'a, K: Ord>(
    tasks: impl Iterator<Item = &'a Arc<Task>>,
    key: impl Fn(&Task) -> Option<K>,
) -> BTreeMap<K, SlotHistory> {
    let mut histories: BTreeMap<K, SlotHistory> = BTreeMap::new();
    for task in tasks {
        if let Some(key) = key(task) {
            histories.entry(key).or_default().tasks.push(task.clone());
        }
    }
    for history in histories.values_mut() {
        history.sort();
    }
    histories
}

impl SlotHistory {
    pub(super) fn sort(&mut self) {
        self.tasks.sort_by_key(|task| (task.meta.created_at, task.meta.version, task.id));
    }
}

/// Returns true if the task has the service's current spec.
pub(super) fn is_current(task: &Task, service: &Service) -> bool {
    task.spec == service.spec.task
}
