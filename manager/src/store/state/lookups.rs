//! Answers questions that would otherwise take a scan of all services.

use super::State;
use crate::store::item::Item;
use rpds::RedBlackTreeSetSync;
use std::sync::Arc;
use weft_proto::object::{ObjectKey, Service};
use weft_proto::{NetworkId, ServiceId};

/// Indexes of services.
#[derive(Clone, Debug, Default)]
pub(super) struct Lookups {
    services_by_network: RedBlackTreeSetSync<(NetworkId, ServiceId)>,
}

impl State {
    /// Returns the services whose spec has a network, by ID.
    pub fn services_of_network(&self, network: NetworkId) -> impl Iterator<Item = &Arc<Service>> {
        let all = (network, ServiceId::FIRST)..=(network, ServiceId::LAST);
        self.lookups.services_by_network.range(all).filter_map(|(_, id)| self.services.get(id))
    }

    /// Returns a state with only these objects, for checks that the others have passed before.
    pub fn excerpt(&self, keys: impl IntoIterator<Item = ObjectKey>) -> State {
        let mut excerpt = State::default();
        for item in keys.into_iter().filter_map(|key| self.item(key)) {
            excerpt.put_claiming(item, Vec::new());
        }
        excerpt
    }

    /// Updates the indexes for an object that is about to be written, or to be deleted.
    pub(super) fn index_lookups(&mut self, item: &Item, stays: bool) {
        if let Item::Service(service) = item {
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
