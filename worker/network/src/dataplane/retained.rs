//! Retains the specs of tasks that are still stopping: they need their networks even when the
//! cluster has already deleted them.

use std::collections::{BTreeMap, BTreeSet};
use weft_desired::Desired;
use weft_proto::assignment::NetworkRecord;
use weft_proto::object::Task;
use weft_proto::{NetworkId, TaskId};

/// The active tasks and their networks, as last assigned.
#[derive(Debug, Default)]
pub(super) struct RetainedTasks {
    pub(super) tasks: BTreeMap<TaskId, Task>,
    pub(super) networks: BTreeMap<NetworkId, NetworkRecord>,
}

impl RetainedTasks {
    /// Adds or updates assigned tasks, and removes what no active task needs.
    pub(super) fn update(&mut self, desired: &Desired, active: &BTreeSet<TaskId>) {
        self.tasks.retain(|id, _| active.contains(id));
        let previous =
            desired.tasks.iter().chain(&desired.attachments).filter(|(id, _)| active.contains(id));
        for (id, task) in previous {
            if self.tasks.get(id) != Some(task) {
                self.tasks.insert(*id, task.clone());
            }
        }
        let needed: BTreeSet<_> = self
            .tasks
            .values()
            .flat_map(|task| &task.spec.networks)
            .map(|network| network.id)
            .collect();
        self.networks.retain(|id, _| needed.contains(id));
        let previous = desired.networks.iter().filter(|(id, _)| needed.contains(id));
        self.networks.extend(previous.map(|(id, network)| (*id, network.clone())));
    }
}
