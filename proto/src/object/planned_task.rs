//! Builds the task that a service would have in a slot, since the names of its data depend on it.

use crate::id::{ServiceId, TaskId};
use crate::object::{Meta, Task, TaskNaming, TaskStatus};
use crate::spec::ServiceSpec;
use crate::task_state::{DesiredState, TaskState};
use crate::time::Timestamp;
use std::collections::BTreeMap;

impl Task {
    /// Returns the task that a service would have in a slot, before it is scheduled.
    pub fn planned(service: ServiceId, spec: &ServiceSpec, slot: u32) -> Task {
        Task {
            meta: Meta::default(),
            id: TaskId::FIRST,
            service,
            service_name: spec.name.clone(),
            slot,
            iteration: 0,
            node: None,
            spec: spec.task.clone(),
            status: TaskStatus {
                state: TaskState::New,
                at: Timestamp::default(),
                message: String::new(),
                error: String::new(),
                exit_code: None,
                image_port: None,
                container: None,
            },
            desired: DesiredState::Running,
            addresses: BTreeMap::new(),
            ingress_addr: None,
            gpus: Vec::new(),
            released: false,
            moving: false,
            replaces: None,
            data_epoch: None,
            naming: TaskNaming::default(),
            standalone: None,
        }
    }

    /// Returns the planned task of every slot. A service without replicas still keeps the data of
    /// its first slot, which also stands for the tasks of a global service.
    pub fn all_planned(service: ServiceId, spec: &ServiceSpec) -> impl Iterator<Item = Task> {
        let slots = spec.mode.slots().unwrap_or(1).max(1);
        (1..=slots).map(move |slot| Task::planned(service, spec, slot))
    }
}
