//! Answers questions that would otherwise take a scan of all services, networks or tasks.

use super::State;
use super::peers::NetworksByNode;
use crate::store::item::Item;
use rpds::RedBlackTreeSetSync;
use std::sync::Arc;
use weft_proto::object::{Network, Service, Task};
use weft_proto::task_state::TaskState;
use weft_proto::{NetworkId, ServiceId, TaskId};

#[derive(Clone, Debug, Default)]
pub(super) struct Lookups {
    services_by_network: RedBlackTreeSetSync<(NetworkId, ServiceId)>,
    global_services: RedBlackTreeSetSync<ServiceId>,
    removed_networks: RedBlackTreeSetSync<NetworkId>,
    failed_starts: TaskSet,
    replacements: TaskSet,
    pub(super) networks_by_node: NetworksByNode,
}

type TaskSet = RedBlackTreeSetSync<(ServiceId, TaskId)>;

/// Adds or removes a key, but only if needed: any change copies a part of the tree.
pub(super) fn set_member<K: Ord>(set: &mut RedBlackTreeSetSync<K>, key: K, is_member: bool) {
    match (set.contains(&key), is_member) {
        (false, true) => set.insert_mut(key),
        (true, false) => _ = set.remove_mut(&key),
        (true, true) | (false, false) => {}
    }
}

impl State {
    /// Returns the services whose spec has a network, by ID.
    pub fn services_of_network(&self, network: NetworkId) -> impl Iterator<Item = &Arc<Service>> {
        let all = (network, ServiceId::FIRST)..=(network, ServiceId::LAST);
        self.lookups.services_by_network.range(all).filter_map(|(_, id)| self.services.get(id))
    }

    /// Returns the global services and jobs.
    pub fn global_services(&self) -> impl Iterator<Item = ServiceId> {
        self.lookups.global_services.iter().copied()
    }

    /// Returns the networks that were removed, but still hold their subnets, by ID.
    pub fn removed_networks(&self) -> impl Iterator<Item = &Arc<Network>> {
        self.lookups.removed_networks.iter().filter_map(|id| self.networks.get(id))
    }

    /// Returns the tasks that failed or were rejected without an exit code.
    pub fn failed_starts(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.lookups.failed_starts.iter().filter_map(|(_, id)| self.tasks.get(id))
    }

    /// Returns the [`State::failed_starts`] of one service.
    pub fn failed_starts_of(&self, service: ServiceId) -> impl Iterator<Item = &Arc<Task>> {
        let all = (service, TaskId::FIRST)..=(service, TaskId::LAST);
        self.lookups.failed_starts.range(all).filter_map(|(_, id)| self.tasks.get(id))
    }

    /// Returns the tasks of a service that wait to replace another one.
    pub fn replacements_of(&self, service: ServiceId) -> impl Iterator<Item = &Arc<Task>> {
        let all = (service, TaskId::FIRST)..=(service, TaskId::LAST);
        self.lookups.replacements.range(all).filter_map(|(_, id)| self.tasks.get(id))
    }

    /// Updates the indexes for an object that is about to be written, or to be deleted.
    pub(super) fn index_lookups(&mut self, item: &Item, stays: bool) {
        if let Item::Task(task) = item {
            let was = self.tasks.get(&task.id).map(|old| &**old);
            self.lookups.networks_by_node.update(was, stays.then_some(&**task));
            let key = (task.service, task.id);
            let failed = matches!(task.status.state, TaskState::Failed | TaskState::Rejected)
                && task.status.exit_code.is_none();
            set_member(&mut self.lookups.failed_starts, key, stays && failed);
            let waits = task.replaces.is_some() && task.is_wanted();
            set_member(&mut self.lookups.replacements, key, stays && waits);
        } else if let Item::Network(network) = item {
            set_member(
                &mut self.lookups.removed_networks,
                network.id,
                stays && network.is_removed(),
            );
        } else if let Item::Service(service) = item {
            let is_global = stays && service.spec.mode.is_global();
            set_member(&mut self.lookups.global_services, service.id, is_global);
            let was = self.services.get(&service.id).map_or(&[][..], |old| &old.spec.task.networks);
            let is = if stays { &service.spec.task.networks[..] } else { &[] };
            if was != is {
                let index = &mut self.lookups.services_by_network;
                was.iter().for_each(|network| _ = index.remove_mut(&(network.id, service.id)));
                is.iter().for_each(|network| index.insert_mut((network.id, service.id)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{network_id, service, service_id};
    use weft_proto::object::ObjectKey;
    use weft_proto::spec::NetworkRef;

    #[test]
    fn the_index_of_services_follows_their_networks() {
        let mut state = State::default();
        let mut put = |networks: &[u128]| {
            let mut service = service(1, 1);
            let on = |n: &u128| NetworkRef { id: network_id(*n), aliases: vec![], address: None };
            service.spec.task.networks = networks.iter().map(on).collect();
            state.put_claiming(Item::Service(service.into()), Vec::new());
            [1, 2, 3].map(|n| state.services_of_network(network_id(n)).count())
        };
        assert_eq!(put(&[1, 2]), [1, 1, 0]);
        assert_eq!(put(&[2, 3]), [0, 1, 1]);
        state.delete(ObjectKey::Service(service_id(1)));
        assert!(state.lookups.services_by_network.is_empty());
    }
}
