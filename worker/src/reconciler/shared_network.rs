//! Orders the starts and stops of tasks that share a network namespace. Pure.
//!
//! The node does this itself, so that it holds without managers. An owner that is restarted in place
//! has a new namespace under its old ID, so it waits until its joiners have ended: a joiner that runs
//! beside a running owner is always in that owner's namespace.

use super::task_record::TaskRecord;
use crate::task::Sharing;
use std::collections::BTreeMap;
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::object::Task;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_runtime::TaskObservation;

/// What this node knows about its tasks.
#[derive(Clone, Copy)]
pub(super) struct Neighbors<'a> {
    pub(super) desired: &'a Desired,
    pub(super) seen: &'a BTreeMap<TaskId, TaskObservation>,
    pub(super) records: &'a BTreeMap<TaskId, TaskRecord>,
}

impl Neighbors<'_> {
    /// Returns what the other tasks in its namespace mean for a task.
    pub(super) fn sharing(self, task: &Task) -> Sharing {
        let Some(named) = &task.spec.options.network_owner else {
            return if self.has_joiners(task) { Sharing::HasJoiners } else { Sharing::Free };
        };
        let owner = task.network_task.and_then(|id| self.desired.tasks.get(&id));
        let Some(owner) = owner.filter(|it| it.desired == DesiredState::Running) else {
            return Sharing::OwnerIsDown;
        };
        let runs = matches!(self.seen.get(&owner.id), Some(TaskObservation::Running { .. }));
        match self.records.get(&owner.id).filter(|it| runs && !it.exit_reported) {
            None => Sharing::OwnerIsDown,
            Some(record) if record.reported.is_terminal() => Sharing::OwnerIsDown,
            Some(record) if named.healthy && record.reported < TaskState::Running => {
                Sharing::OwnerIsStarting
            }
            Some(_) => Sharing::Free,
        }
    }

    /// Checks whether a process of another task may be in the namespace of a task.
    pub(super) fn has_joiners(self, owner: &Task) -> bool {
        let is_alive = |task: &Task| {
            matches!(
                self.seen.get(&task.id),
                Some(TaskObservation::Starting | TaskObservation::Running { .. })
            )
        };
        owner.spec.options.shares_network
            && self
                .desired
                .tasks
                .values()
                .any(|it| it.network_task == Some(owner.id) && is_alive(it))
    }
}
