//! Describes the container of a task as Docker's tools know it.

use crate::object::Task;
use crate::spec::Mode;
use serde::{Deserialize, Serialize};

/// Length of a container's ID in hexadecimal digits, in Docker and in Podman.
const ID_LENGTH: usize = 64;

/// The full ID of a container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ContainerId(String);

impl ContainerId {
    /// Returns `None` for anything but an ID, such as a container's name.
    pub fn new(text: String) -> Option<Self> {
        let is_id = text.len() == ID_LENGTH && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_id.then_some(Self(text))
    }

    /// Its digits.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// The container of a task, on the task's node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ContainerStatus {
    /// Its ID.
    pub id: ContainerId,
    /// PID of its first process on the node; 0 unless it was running when this was observed.
    pub pid: u32,
}

/// How Docker's tools tell the tasks of a service apart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskNaming {
    /// By their slots.
    #[default]
    Slot,
    /// By their nodes.
    Node,
    /// By their slots, counted from 0. The first is named like a task without a slot.
    JobSlot,
}

impl TaskNaming {
    /// Checks for the default, which is not serialized.
    pub fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

impl From<Mode> for TaskNaming {
    fn from(mode: Mode) -> Self {
        match mode {
            Mode::Replicated { .. } => Self::Slot,
            Mode::ReplicatedJob { .. } => Self::JobSlot,
            Mode::Global | Mode::GlobalJob => Self::Node,
        }
    }
}

impl Task {
    /// Name of its container, as in Swarm mode: what `docker service ps` calls the task, and the
    /// task's ID because a slot has many tasks over time.
    pub fn container_name(&self) -> String {
        let slot = match self.naming {
            TaskNaming::Slot => self.slot,
            TaskNaming::JobSlot => self.slot.saturating_sub(1),
            TaskNaming::Node => 0,
        };
        match self.node.filter(|_| slot == 0) {
            Some(node) => format!("{}.{node}.{}", self.service_name, self.id),
            None => format!("{}.{slot}.{}", self.service_name, self.id),
        }
    }
}
