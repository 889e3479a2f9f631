//! Finds the task that each replica of a Swarm service ran last, whose node has its data. Pure.

use chrono::DateTime;
use serde::Deserialize;
use std::collections::BTreeMap;

/// A task of Swarm.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub(super) struct Task {
    #[serde(rename = "ServiceID")]
    pub(super) service_id: String,
    #[serde(rename = "NodeID")]
    pub(super) node_id: String,
    pub(super) slot: u32,
    created_at: String,
    desired_state: String,
    status: Status,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Status {
    state: String,
    container_status: ContainerStatus,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
struct ContainerStatus {
    #[serde(rename = "ContainerID")]
    container_id: String,
}

impl Task {
    pub(super) fn is_running(&self) -> bool {
        matches!(self.status.state.as_str(), "starting" | "running")
    }

    /// Checks whether it runs, or Swarm is about to start it.
    pub(super) fn is_active(&self) -> bool {
        let ended = matches!(self.status.state.as_str(), "complete" | "failed" | "rejected");
        self.is_running() || self.is_desired() && !ended
    }

    /// Milliseconds since the epoch.
    pub(super) fn created_ms(&self) -> i64 {
        DateTime::parse_from_rfc3339(&self.created_at).map_or(0, |at| at.timestamp_millis())
    }

    fn is_desired(&self) -> bool {
        matches!(self.desired_state.as_str(), "ready" | "running")
    }

    /// A task that never had a container has written nothing. One on a lost node is orphaned.
    fn has_run(&self) -> bool {
        let ended =
            matches!(self.status.state.as_str(), "complete" | "failed" | "shutdown" | "orphaned");
        self.is_running() || ended && !self.status.container_status.container_id.is_empty()
    }
}

/// Returns the last task that ran, by the slot that continues it in this cluster.
///
/// Swarm's slots have gaps after scaling down, and those that it removed may keep older tasks but
/// not their last one. So only the `replicas` slots that are still in use count. Those with higher
/// numbers fill the gaps.
pub(super) fn by_slot<'a>(tasks: &[&'a Task], replicas: u32) -> BTreeMap<u32, &'a Task> {
    let mut slots: BTreeMap<u32, Vec<&Task>> = BTreeMap::new();
    for task in tasks {
        slots.entry(task.slot).or_default().push(task);
    }
    let mut slots: Vec<(u32, Vec<&Task>)> = slots.into_iter().collect();
    slots.sort_by_key(|(_, tasks)| {
        let newest = tasks.iter().map(|task| task.created_ms()).max();
        std::cmp::Reverse((tasks.iter().any(|task| task.is_desired()), newest))
    });
    slots.truncate(usize::try_from(replicas).unwrap_or(usize::MAX));
    slots.sort_by_key(|(slot, _)| *slot);
    let mut gaps = (1..=replicas).filter(|slot| !slots.iter().any(|(used, _)| used == slot));
    let mut last = BTreeMap::new();
    for (slot, tasks) in &slots {
        let slot = if *slot <= replicas { Some(*slot) } else { gaps.next() };
        let task = tasks.iter().filter(|task| task.has_run()).max_by_key(|task| task.created_ms());
        last.extend(slot.zip(task.copied()));
    }
    last
}
