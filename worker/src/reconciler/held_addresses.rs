//! Finds the addresses that the cluster has freed, although their tasks still run here. Pure.
//!
//! Managers that return count a task as ended while its node restarts it in place, and give its
//! addresses to the replacement. Until the old task has stopped, its kernel would reset the new one's
//! connections.

use std::collections::BTreeMap;
use weft_desired::Desired;
use weft_proto::TaskId;
use weft_proto::object::Task;
use weft_runtime::TaskObservation;

/// The tasks that hold such addresses.
#[derive(Debug)]
pub(super) struct HeldAddresses<'a>(Vec<&'a Task>);

impl<'a> HeldAddresses<'a> {
    pub(super) fn find(desired: &'a Desired, seen: &BTreeMap<TaskId, TaskObservation>) -> Self {
        let runs = |task: &Task| {
            matches!(
                seen.get(&task.id),
                Some(TaskObservation::Starting | TaskObservation::Running { .. })
            )
        };
        Self(
            desired.tasks.values().filter(|it| it.status.state.is_terminal() && runs(it)).collect(),
        )
    }

    /// Checks whether a task has to wait for one of them to stop.
    pub(super) fn blocks(&self, task: &Task) -> bool {
        self.0.iter().any(|holder| holder.id != task.id && share_an_address(holder, task))
    }
}

fn share_an_address(one: &Task, other: &Task) -> bool {
    one.ingress_addr.is_some() && one.ingress_addr == other.ingress_addr
        || one.addresses.iter().any(|(network, addr)| other.addresses.get(network) == Some(addr))
}
