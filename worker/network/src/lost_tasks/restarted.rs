//! Decides when to challenge the connections to tasks that were restarted after a reboot. Pure.

use super::LostTasks;
use ipnet::Ipv4Net;
use std::collections::BTreeSet;
use weft_desired::Desired;
use weft_proto::TaskId;

/// The restarted tasks whose connections have been challenged.
#[derive(Debug, Default)]
pub(crate) struct RestartedTasks(BTreeSet<TaskId>);

impl RestartedTasks {
    /// Takes in the tasks that other nodes announce as restarted, and that take connections. Returns the
    /// new ones.
    pub(crate) fn update(&mut self, state: &Desired, now: BTreeSet<TaskId>) -> Option<LostTasks> {
        let before = std::mem::replace(&mut self.0, now);
        let new = &self.0 - &before;
        if new.is_empty() {
            return None;
        }
        let mut lost = LostTasks::default();
        for endpoint in state.endpoints.values().filter(|it| new.contains(&it.task)) {
            lost.add_endpoint(state, endpoint);
        }
        let in_mesh = state.mesh_backends().filter(|(task, _)| new.contains(task));
        lost.ingress = in_mesh.map(|(_, addr)| Ipv4Net::from(addr)).collect();
        let in_mesh = lost.ingress.iter().map(|net| net.addr().into());
        lost.reused = lost.addresses.iter().copied().chain(in_mesh).collect();
        Some(lost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_announcement_is_acted_on_once() {
        let mut restarted = RestartedTasks::default();
        let acts = [None, Some(1), Some(1), None, Some(1)].map(|task| {
            let tasks = task.map(TaskId::from_entropy).into_iter().collect();
            restarted.update(&Desired::default(), tasks).is_some()
        });
        assert_eq!(acts, [false, true, false, false, true]);
    }
}
