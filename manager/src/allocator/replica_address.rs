//! Keeps the address of a replica that has data. Clustered databases store the addresses of their
//! peers with that data, and do not find each other again if all of them change at once.

use crate::store::{Claim, State};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use weft_proto::NetworkId;
use weft_proto::object::Task;
use weft_proto::task_state::TaskState;

fn has_data(task: &Task) -> bool {
    !task.spec.mounts.is_empty() && !task.addresses.is_empty() && !task.data_mounts(None).is_empty()
}

fn of_slot<'a>(state: &'a State, task: &'a Task) -> impl Iterator<Item = &'a Arc<Task>> {
    state
        .tasks_of_service(task.service)
        .filter(|other| other.slot == task.slot && other.id != task.id)
}

/// Returns the addresses of the last task that ran in the same slot, as far as they are free.
pub(super) fn inherited(state: &State, task: &Task) -> BTreeMap<NetworkId, IpAddr> {
    if task.spec.mounts.is_empty() {
        return BTreeMap::new();
    }
    let has_run = |it: &&Arc<Task>| it.status.state >= TaskState::Assigned && it.replaces.is_none();
    let last = of_slot(state, task).filter(has_run).max_by_key(|it| it.meta.created_at);
    let addresses = last.filter(|last| has_data(last)).into_iter().flat_map(|last| &last.addresses);
    let is_free = |(network, addr): &(NetworkId, IpAddr)| {
        state.holder(&Claim::Address(*network, *addr)).is_none()
            && !state.is_quarantined(*network, *addr)
    };
    addresses.map(|(network, addr)| (*network, *addr)).filter(is_free).collect()
}

/// Returns the tasks that got other addresses while `ended` still had its own, and have no node yet.
pub(super) fn waiting_successors<'a>(
    state: &'a State,
    ended: &'a Task,
) -> impl Iterator<Item = &'a Arc<Task>> {
    let slot = has_data(ended).then(|| of_slot(state, ended));
    slot.into_iter().flatten().filter(|task| is_unplaced(task))
}

pub(super) fn is_unplaced(task: &Task) -> bool {
    task.status.state == TaskState::Pending && task.is_wanted() && has_data(task)
}

/// Returns the addresses of a network that replicas may want back. Others get them last.
pub(super) fn awaited(state: &State, network: NetworkId) -> BTreeSet<IpAddr> {
    state
        .services()
        .filter(|service| !service.spec.task.mounts.is_empty())
        .filter(|service| service.spec.task.networks.iter().any(|it| it.id == network))
        .flat_map(|service| state.tasks_of_service(service.id))
        .filter(|task| task.status.state.is_terminal() && has_data(task))
        .filter_map(|task| task.addresses.get(&network).copied())
        .collect()
}
