//! Retains the specs of tasks that are still stopping: they need their networks even when the
//! cluster has already deleted them.

use std::borrow::Cow;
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

    /// Returns `desired` with the tasks that it lacks, as after a recovery, so that they can still close
    /// their connections through the routing mesh. Their addresses and host ports go to newer tasks.
    pub(super) fn complete<'a>(&self, desired: &'a Desired) -> Cow<'a, Desired> {
        let is_assigned =
            |id: &TaskId| desired.tasks.contains_key(id) || desired.attachments.contains_key(id);
        let is_taken = |task: &Task| {
            self.tasks
                .values()
                .any(|it| it.ingress_addr == task.ingress_addr && is_assigned(&it.id))
        };
        let mut completed = Cow::Borrowed(desired);
        for task in self.tasks.values().filter(|task| !is_assigned(&task.id) && !is_taken(task)) {
            let (completed, mut task) = (completed.to_mut(), task.clone());
            task.spec.host_ports.clear();
            // They say whether it may reach the outside.
            for network in task.spec.networks.iter().filter_map(|it| self.networks.get(&it.id)) {
                completed.networks.entry(network.id).or_insert_with(|| network.clone());
            }
            completed.tasks.insert(task.id, task);
        }
        completed
    }
}
