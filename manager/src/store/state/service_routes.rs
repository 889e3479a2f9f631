//! Parses the HTTP routes of services, once per version of their labels.

use super::State;
use std::sync::{Arc, OnceLock};
use weft_proto::ServiceId;
use weft_proto::object::Service;
use weft_proto::spec::{Labels, ServiceSpec};
use weft_routes::Reading;

/// The labels of a service that describe HTTP routes. They are parsed lazily rather than when
/// stored, where a parser bug would crash every manager.
#[derive(Debug)]
pub struct ServiceRoutes {
    labels: Labels,
    ports: Vec<u16>,
    reading: OnceLock<Reading>,
}

impl ServiceRoutes {
    /// Finds those labels in a spec; `None` if there are none.
    pub fn of(spec: &ServiceSpec) -> Option<Self> {
        let labels: Labels = spec
            .labels
            .iter()
            .filter(|(key, _)| weft_routes::is_route_label(key))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        (!labels.is_empty()).then(|| ServiceRoutes {
            ports: spec.published_targets(),
            labels,
            reading: OnceLock::new(),
        })
    }

    /// Returns the labels, as they were written.
    pub fn labels(&self) -> &Labels {
        &self.labels
    }

    /// Returns the published ports of the service's tasks, for routes that name none.
    pub fn ports(&self) -> &[u16] {
        &self.ports
    }

    /// Returns the parsed labels.
    pub fn read(&self) -> &Reading {
        self.reading.get_or_init(|| weft_routes::read(&self.labels, &self.ports))
    }

    /// Checks whether two services have the same routes.
    pub fn same_routes(&self, other: &Self) -> bool {
        (&self.labels, &self.ports) == (&other.labels, &other.ports)
    }
}

impl State {
    /// Returns the HTTP routes of a service; `None` if no label of it describes one.
    pub fn service_routes(&self, id: ServiceId) -> Option<&Arc<ServiceRoutes>> {
        self.service_routes.get(&id)
    }

    /// Returns all services whose labels describe HTTP routes.
    pub fn routed_services(&self) -> impl Iterator<Item = (&Arc<Service>, &Arc<ServiceRoutes>)> {
        self.service_routes.iter().filter_map(|(id, routes)| Some((self.services.get(id)?, routes)))
    }

    /// Writes a service. Its parsed routes are kept if its labels are unchanged.
    pub(super) fn put_service(&mut self, service: Arc<Service>) {
        let new = ServiceRoutes::of(&service.spec);
        let known = self.service_routes.get(&service.id).zip(new.as_ref());
        let same = known.is_some_and(|(known, new)| known.same_routes(new));
        match new {
            Some(_) if same => {}
            Some(new) => self.service_routes.insert_mut(service.id, Arc::new(new)),
            None => _ = self.service_routes.remove_mut(&service.id),
        }
        self.data_sources.put(&service);
        self.services.insert_mut(service.id, service);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use crate::store::apply;
    use weft_proto::CommandId;
    use weft_proto::command::{Change, Command};
    use weft_proto::time::Timestamp;

    fn routed(state: &State) -> Vec<String> {
        state.routed_services().map(|(service, _)| service.spec.name.to_string()).collect()
    }

    fn changed(state: &State, change: Change) -> State {
        let index = state.revision() + 1;
        let command = Command {
            id: CommandId::from_entropy(u128::from(index)),
            at: Timestamp::default(),
            changes: vec![change],
            actor: None,
        };
        let applied = apply(state, index, &command);
        applied.result.unwrap();
        applied.state
    }

    #[test]
    fn the_index_of_routes_follows_every_change_and_a_snapshot() {
        let mut web = fixture::service(1, 1);
        let host = ("weft.http.host".to_owned(), "web.example.com".to_owned());
        web.spec.labels = [host.clone(), ("tier".to_owned(), "front".to_owned())].into();
        let state = fixture::state(vec![web.clone().into(), fixture::service(2, 1).into()]);
        assert_eq!(routed(&state), ["svc1"]);
        let routes = state.service_routes(web.id).unwrap();
        assert_eq!(routes.labels(), &Labels::from([host]));
        assert_eq!(routed(&State::from_snapshot(state.to_snapshot())), ["svc1"]);

        // The parsed routes are kept while the labels are unchanged, however often the service is
        // written.
        let mut scaled = Service::clone(state.service(web.id).unwrap());
        scaled.spec.mode = weft_proto::spec::Mode::Replicated { replicas: 5 };
        let state = changed(&state, Change::update(scaled));
        assert!(Arc::ptr_eq(routes, state.service_routes(web.id).unwrap()));

        let mut plain = Service::clone(state.service(web.id).unwrap());
        plain.spec.labels.clear();
        assert_eq!(routed(&changed(&state, Change::update(plain))), [""; 0]);
        let web = Service::clone(state.service(web.id).unwrap());
        assert_eq!(routed(&changed(&state, Change::remove(web))), [""; 0]);
    }
}
