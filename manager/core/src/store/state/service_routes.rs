//! Parses the HTTP routes of services, once per version of their labels.

use super::State;
use super::route_references::ServicesBy;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};
use weft_proto::ServiceId;
use weft_proto::migrate::Migration;
use weft_proto::object::{Cluster, Service};
use weft_proto::spec::{KeptLabel, Labels, ServiceSpec, stack_of};
use weft_routes::shared::{Lookup, References, defined_middlewares};
use weft_routes::{Context, Owner, PLACEHOLDER_PORT, Problem, Reading, Route, claimed_hosts};

/// The labels of a service that describe HTTP routes. They are parsed lazily rather than when
/// stored, where a parser bug would crash every manager.
#[derive(Debug)]
pub struct ServiceRoutes {
    labels: Labels,
    context: Context,
    /// The services that its forward authentication calls, with their ports.
    calls: BTreeSet<(ServiceId, u16)>,
    unresolved: Vec<Problem>,
    lookups: BTreeSet<Lookup>,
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
        self.reading.get_or_init(|| {
            let mut reading = weft_routes::read(&self.labels, &self.context);
            reading.problems.splice(..0, self.unresolved.iter().cloned());
            reading
        })
    }

    /// Explains why something that the labels refer to is not in the context.
    pub fn unresolved(&self) -> &[Problem] {
        &self.unresolved
    }

    /// Returns the services that its forward authentication calls, with their ports.
    pub fn calls(&self) -> impl Iterator<Item = (ServiceId, u16)> + '_ {
        self.calls.iter().copied()
    }

    /// Returns the names that its forward authentication calls, and that mean no service.
    pub fn unknown_callees(&self) -> impl Iterator<Item = &str> {
        self.lookups.iter().filter_map(|lookup| match lookup {
            Lookup::Service(name) if !self.context.services.contains_key(name) => {
                Some(name.as_str())
            }
            Lookup::Service(_) | Lookup::Middleware(_) => None,
        })
    }

    /// Checks whether one of Traefik's routers is on the entry point of this name.
    pub fn names_entry_point(&self, name: &str) -> bool {
        self.labels
            .iter()
            .filter(|(key, _)| key.to_ascii_lowercase().ends_with(".entrypoints"))
            .any(|(_, list)| list.split(',').any(|one| one.trim().eq_ignore_ascii_case(name)))
    }

    /// Replaces the secrets in borrowed middlewares, which a message about them might quote.
    #[must_use]
    pub fn without_secrets(mut self) -> Self {
        weft_routes::shared::hide_secrets(&mut self.context.middlewares);
        Self { reading: OnceLock::new(), ..self }
    }

    /// Checks whether two services have the same routes.
    pub fn same_routes(&self, other: &Self) -> bool {
        (&self.labels, &self.context) == (&other.labels, &other.context)
    }

    fn hosts(&self) -> BTreeSet<String> {
        self.read().routes.iter().flat_map(claimed_hosts).map(str::to_owned).collect()
    }

    fn is_same(&self, other: &Self) -> bool {
        self.same_routes(other)
            && (&self.calls, &self.unresolved, &self.lookups)
                == (&other.calls, &other.unresolved, &other.lookups)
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
        if labels.is_empty() {
            return None;
        }
        let References { middlewares, services, calls, problems, lookups } =
            self.references_of(spec);
        let calls = calls.into_iter().filter_map(|(id, port)| Some((id.parse().ok()?, port)));
        Some(ServiceRoutes {
            context: Context { middlewares, services, ..self.route_context(spec) },
            labels,
            calls: calls.collect(),
            unresolved: problems,
            lookups,
            reading: OnceLock::new(),
        })
    }

    /// Like [`State::routes_of`], with a placeholder for a port that the image has yet to supply.
    /// These are the routes to check, since nothing is checked when the port arrives.
    pub fn expected_routes_of(&self, spec: &ServiceSpec) -> Option<ServiceRoutes> {
        let mut routes = self.routes_of(spec)?;
        if self.awaits_image_port(spec) {
            routes.context.ports = vec![PLACEHOLDER_PORT];
        }
        Some(routes)
    }

    fn route_context(&self, spec: &ServiceSpec) -> Context {
        let cluster = self.cluster_route_context();
        Context {
            ports: self.default_ports(spec),
            owner: self.route_owner(spec),
            needs_traefik_enable: cluster.needs_traefik_enable
                && !KeptLabel::DefaultTraefikEnable.applies(&spec.labels),
            ..cluster
        }
    }

    /// Returns the part of the context that is the same for all services.
    pub fn cluster_route_context(&self) -> Context {
        let mapped = self.cluster().into_iter().flat_map(|one| &one.settings.routes.entry_points);
        // One that only a later release can parse must not fall back to its usual meaning.
        let parse = |text: &str| text.parse().unwrap_or(weft_routes::EntryPoint::Off);
        Context {
            https: self.https_settings(),
            // Until the migration is over, the services that depend on it lack their label.
            needs_traefik_enable: self.cluster().is_some_and(|it| Migration::of(it).is_none()),
            entry_points: mapped.map(|(name, text)| (name.clone(), parse(text))).collect(),
            ..Context::default()
        }
    }

    /// Returns whose service a spec describes.
    pub(super) fn route_owner(&self, spec: &ServiceSpec) -> Owner {
        let stack = stack_of(&spec.labels);
        let confined = stack.is_some_and(|stack| self.is_confined(stack));
        Owner { stack: stack.map(str::to_owned), confined }
    }

    /// Returns the services whose labels or context are not those that they had in `old`.
    pub fn changed_routes<'a>(&'a self, old: &'a State) -> impl Iterator<Item = ServiceId> + 'a {
        let (was, is) = (&old.service_routes, &self.service_routes);
        let compared = (!was.ptr_eq(is)).then(|| {
            let differs = |(id, routes): &(&ServiceId, &Arc<ServiceRoutes>)| {
                was.get(*id).is_none_or(|before| !Arc::ptr_eq(before, routes))
            };
            let gone = was.keys().filter(|id| !is.contains_key(*id));
            is.iter().filter(differs).map(|(id, _)| id).chain(gone)
        });
        compared.into_iter().flatten().copied()
    }

    /// Returns the HTTP routes of a service; `None` if no label of it describes one.
    pub fn service_routes(&self, id: ServiceId) -> Option<&Arc<ServiceRoutes>> {
        self.service_routes.get(&id)
    }

    /// Returns all services whose labels describe HTTP routes.
    pub fn routed_services(&self) -> impl Iterator<Item = (&Arc<Service>, &Arc<ServiceRoutes>)> {
        self.service_routes.iter().filter_map(|(id, routes)| Some((self.services.get(id)?, routes)))
    }

    /// Returns a copy on which many services are tried, and which is never replicated. It checks the
    /// routes of each without visiting all the others.
    #[must_use]
    pub fn scratch(&self) -> State {
        let mut copy = self.clone();
        copy.route_references.hosts.get_or_insert_with(OnceLock::new);
        copy
    }

    pub(in crate::store) fn is_scratch(&self) -> bool {
        self.route_references.hosts.is_some()
    }

    /// Returns those [routed services](State::routed_services) that may have one of these routes.
    pub fn routed_services_at(
        &self,
        routes: &[Route],
    ) -> Vec<(&Arc<Service>, &Arc<ServiceRoutes>)> {
        let Some(index) = &self.route_references.hosts else {
            return self.routed_services().collect();
        };
        let index = index.get_or_init(|| {
            let mut index = ServicesBy::default();
            for (id, known) in self.service_routes.iter() {
                index.replace(*id, &BTreeSet::new(), &known.hosts());
            }
            index
        });
        let hosts = routes.iter().flat_map(claimed_hosts);
        let ids: BTreeSet<ServiceId> = hosts.flat_map(|host| index.get(host.to_owned())).collect();
        ids.into_iter().filter_map(|id| self.service(id).zip(self.service_routes(id))).collect()
    }

    /// Writes a service. Its parsed routes are kept if its labels are unchanged.
    pub(super) fn put_service(&mut self, service: Arc<Service>) {
        let old = self.services.get(&service.id).cloned();
        self.data_sources.put(&service);
        self.services.insert_mut(service.id, Arc::clone(&service));
        self.index_service(service.id, old.as_ref().map(|old| &old.spec), Some(&service.spec));
    }

    pub(super) fn remove_service(&mut self, service: &Service) {
        self.data_sources.remove(service.id);
        self.services.remove_mut(&service.id);
        self.index_service(service.id, Some(&service.spec), None);
    }

    /// Updates the routes of a service that has changed, and of those that refer to it.
    fn index_service(
        &mut self,
        id: ServiceId,
        old: Option<&ServiceSpec>,
        new: Option<&ServiceSpec>,
    ) {
        let [was, is] = [old, new]
            .map(|spec| spec.map(|spec| defined_middlewares(&spec.labels)).unwrap_or_default());
        self.route_references.definers.replace(id, &was, &is);
        self.index_routes(id);
        for dependent in self.dependents_of(old, new) {
            self.index_routes(dependent);
        }
    }

    /// Updates the routes of a service after the ports that its tasks report have changed.
    pub(super) fn index_image_port(&mut self, id: ServiceId) {
        let known = self.service(id).zip(self.service_routes(id));
        if known.is_some_and(|(one, routes)| routes.context.ports != self.default_ports(&one.spec))
        {
            self.index_routes(id);
        }
    }

    /// Writes the cluster object, whose settings are part of the context of all routes.
    pub(super) fn put_cluster(&mut self, cluster: Arc<Cluster>) {
        let old = self.cluster.replace(Arc::clone(&cluster));
        if old.is_none_or(|old| {
            old.settings != cluster.settings
                || old.protocol != cluster.protocol
                || old.former_stacks != cluster.former_stacks
        }) {
            self.index_all_routes();
        }
    }

    pub(super) fn index_all_routes(&mut self) {
        for id in self.service_routes.clone().keys() {
            self.index_routes(*id);
        }
    }

    fn index_routes(&mut self, id: ServiceId) {
        let old = self.service_routes.get(&id).cloned();
        let new = self.service(id).and_then(|service| self.routes_of(&service.spec));
        let both = [old.as_deref(), new.as_ref()];
        match both {
            [None, None] => return,
            [Some(old), Some(new)] if old.is_same(new) => return,
            _ => {}
        }
        let [was, is] = both.map(|one| one.map(|one| one.lookups.clone()).unwrap_or_default());
        self.route_references.dependents.replace(id, &was, &is);
        let [was, is] = both
            .map(|one| one.into_iter().flat_map(ServiceRoutes::calls).map(|(id, _)| id).collect());
        self.route_references.callers.replace(id, &was, &is);
        if let Some(hosts) = self.route_references.hosts.as_mut().and_then(OnceLock::get_mut) {
            let [was, is] = both.map(|one| one.map(ServiceRoutes::hosts).unwrap_or_default());
            hosts.replace(id, &was, &is);
        }
        match new {
            Some(new) => self.service_routes.insert_mut(id, Arc::new(new)),
            None => _ = self.service_routes.remove_mut(&id),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;
    use weft_proto::command::Change;
    use weft_proto::time::Timestamp;

    fn routed(state: &State) -> Vec<String> {
        state.routed_services().map(|(service, _)| service.spec.name.to_string()).collect()
    }

    fn changed(state: &State, change: Change) -> State {
        fixture::after(state, Timestamp::default(), vec![change])
    }

    #[test]
    fn a_scratch_copy_finds_the_services_of_a_host_after_every_change() {
        let at = |service: &Service, host: &str| {
            let mut service = service.clone();
            let labels = [("weft.http.host", host), ("weft.http.port", "80")];
            service.spec.labels =
                labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
            service
        };
        let (web, api) =
            (at(&fixture::service(1, 1), "a.test"), at(&fixture::service(2, 1), "b.test"));
        let state = fixture::state(vec![web.clone().into(), api.clone().into()]).scratch();
        let routes = state.service_routes(web.id).unwrap().read().routes.clone();
        let found = |state: &State| {
            Vec::from_iter(state.routed_services_at(&routes).into_iter().map(|(it, _)| it.id))
        };
        assert_eq!(found(&state), [web.id]);
        let state = changed(&state, Change::update(at(state.service(web.id).unwrap(), "c.test")));
        assert!(found(&state).is_empty());
        let state = changed(&state, Change::update(at(state.service(api.id).unwrap(), "a.test")));
        assert_eq!(found(&state), [api.id]);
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
