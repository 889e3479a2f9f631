//! Builds the task that a service would have in a slot, since the names of its data depend on it.

use crate::id::{ServiceId, TaskId};
use crate::object::Task;
use crate::spec::ServiceSpec;

impl Task {
    /// Returns the task that a service would have in a slot, before it is scheduled.
    pub fn planned(service: ServiceId, spec: &ServiceSpec, slot: u32) -> Task {
        Task { slot, ..Task::new(TaskId::FIRST, service, spec.name.clone(), spec.task.clone()) }
    }

    /// Returns the planned task of every slot. A service without replicas still keeps the data of
    /// its first slot, which also stands for the tasks of a global service.
    pub fn all_planned(service: ServiceId, spec: &ServiceSpec) -> impl Iterator<Item = Task> {
        let slots = spec.mode.slots().unwrap_or(1).max(1);
        (1..=slots).map(move |slot| Task::planned(service, spec, slot))
    }
}
