//! Parses the HTTP routes of services, once per version of their labels.

use super::State;
use std::sync::{Arc, OnceLock};
use weft_proto::ServiceId;
use weft_proto::object::{Cluster, Service};
use weft_proto::spec::{Labels, ServiceSpec, stack_of};
use weft_routes::{Context, Owner, Reading};

/// The labels of a service that describe HTTP routes. They are parsed lazily rather than when
/// stored, where a parser bug would crash every manager.
#[derive(Debug)]
pub struct ServiceRoutes {
    labels: Labels,
    context: Context,
    reading: OnceLock<Reading>,
}

impl ServiceRoutes {
    /// Returns the labels, as they were written.
    pub fn labels(&self) -> &Labels {
        &self.labels
    }

    /// Returns what else their meaning depends on.
    pub fn context(&self) -> &Context {
        &self.context
    }

    /// Returns the parsed labels.
    pub fn read(&self) -> &Reading {
        self.reading.get_or_init(|| weft_routes::read(&self.labels, &self.context))
    }

    /// Checks whether two services have the same routes.
    pub fn same_routes(&self, other: &Self) -> bool {
        (&self.labels, &self.context) == (&other.labels, &other.context)
    }
}

impl State {
    /// Returns the routes that a spec has in this state; `None` if no label of it describes one.
    pub fn routes_of(&self, spec: &ServiceSpec) -> Option<ServiceRoutes> {
        let labels: Labels = spec
            .labels
            .iter()
            .filter(|(key, _)| weft_routes::is_route_label(key))
            .map(|(key, value)| (key.clone(), value.clone()))
            .collect();
        (!labels.is_empty()).then(|| ServiceRoutes {
            context: self.route_context(spec),
            labels,
            reading: OnceLock::new(),
        })
    }

    fn route_context(&self, spec: &ServiceSpec) -> Context {
        Context {
            https: self.https_settings(),
            ports: spec.published_targets(),
            owner: Owner { stack: stack_of(&spec.labels).map(str::to_owned), confined: false },
            ..Context::default()
        }
    }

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
        self.index_routes(&service);
        self.data_sources.put(&service);
        self.services.insert_mut(service.id, service);
    }

    /// Writes the cluster object, whose settings are part of the context of all routes.
    pub(super) fn put_cluster(&mut self, cluster: Arc<Cluster>) {
        let old = self.cluster.replace(Arc::clone(&cluster));
        if old.is_none_or(|old| old.settings != cluster.settings) {
            self.index_all_routes();
        }
    }

    fn index_all_routes(&mut self) {
        let routed: Vec<_> = self.routed_services().map(|(service, _)| service.clone()).collect();
        for service in routed {
            self.index_routes(&service);
        }
    }

    fn index_routes(&mut self, service: &Service) {
        let new = self.routes_of(&service.spec);
        let known = self.service_routes.get(&service.id).zip(new.as_ref());
        let same = known.is_some_and(|(known, new)| known.same_routes(new));
        match new {
            Some(_) if same => {}
            Some(new) => self.service_routes.insert_mut(service.id, Arc::new(new)),
            None => _ = self.service_routes.remove_mut(&service.id),
        }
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
