//! Keeps the address of a replica that has data. Clustered databases store the addresses of their
//! peers with that data, and do not find each other again if all of them change at once.

use crate::store::{Claim, State};
use crate::volumes;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use weft_proto::object::{Service, Task};
use weft_proto::task_state::TaskState;
use weft_proto::{NetworkId, ServiceId};

/// Tasks that show whether the image of a service declares volumes. One may have failed before that.
const SAMPLE: usize = 3;

fn keeps_address(state: &State, task: &Task) -> bool {
    !task.addresses.is_empty() && volumes::exclusive_data(state, task).is_some()
}

/// Checks whether the tasks of a service may have data, without reading all of them.
fn may_have_data(state: &State, service: &Service) -> bool {
    let spec = &service.spec.task;
    let has_run =
        |task: &&Arc<Task>| task.status.state >= TaskState::Running && task.node.is_some();
    let sample = || state.tasks_of_service(service.id).filter(has_run).take(SAMPLE);
    !spec.mounts.is_empty() || spec.image.is_some() && sample().any(|it| keeps_address(state, it))
}

fn of_slot<'a>(state: &'a State, task: &'a Task) -> impl Iterator<Item = &'a Arc<Task>> {
    state
        .tasks_of_service(task.service)
        .filter(|other| other.slot == task.slot && other.id != task.id)
}

/// Remembers for one state which services may have data, so that the others cost nothing per task.
#[derive(Clone, Debug, Default)]
pub(super) struct Stateful(BTreeMap<ServiceId, bool>);

impl Stateful {
    pub(super) fn includes(&mut self, state: &State, task: &Task) -> bool {
        let look_up = || state.service(task.service).is_some_and(|it| may_have_data(state, it));
        !task.spec.networks.is_empty() && *self.0.entry(task.service).or_insert_with(look_up)
    }
}

/// Returns the addresses that `last` leaves to the next task of its slot, as far as they are free.
pub fn left_addresses(state: &State, last: &Task) -> BTreeMap<NetworkId, IpAddr> {
    let is_free = |(network, addr): &(NetworkId, IpAddr)| {
        state.holder(&Claim::Address(*network, *addr)).is_none()
            && !state.is_quarantined(*network, *addr)
    };
    let addresses = keeps_address(state, last).then_some(&last.addresses).into_iter().flatten();
    addresses.map(|(network, addr)| (*network, *addr)).filter(is_free).collect()
}

/// Returns the addresses that the last task which ran in the same slot has left.
pub(super) fn inherited(state: &State, task: &Task) -> BTreeMap<NetworkId, IpAddr> {
    let has_run = |it: &&Arc<Task>| it.status.state >= TaskState::Assigned && it.replaces.is_none();
    let last = of_slot(state, task).filter(has_run).max_by_key(|it| it.meta.created_at);
    last.map(|last| left_addresses(state, last)).unwrap_or_default()
}

/// Returns the tasks that got other addresses while `ended` still had its own, and have no node yet.
pub(super) fn waiting_successors<'a>(
    state: &'a State,
    ended: &'a Task,
) -> impl Iterator<Item = &'a Arc<Task>> {
    let slot = keeps_address(state, ended).then(|| of_slot(state, ended));
    slot.into_iter().flatten().filter(|task| is_unplaced(task))
}

pub(super) fn is_unplaced(task: &Task) -> bool {
    task.status.state == TaskState::Pending && task.is_wanted()
}

/// Returns the addresses of a network that replicas may want back. Others get them last.
pub(super) fn awaited(state: &State, network: NetworkId) -> BTreeSet<IpAddr> {
    state
        .services_of_network(network)
        .filter(|service| may_have_data(state, service))
        .flat_map(|service| state.tasks_of_service(service.id))
        .filter(|task| task.status.state.is_terminal() && keeps_address(state, task))
        .filter_map(|task| task.addresses.get(&network).copied())
        .collect()
}
