//! Indexes what the route labels of services refer to, so that a change reaches exactly the services
//! that depend on it.

use super::State;
use rpds::RedBlackTreeSetSync;
use std::collections::BTreeSet;
use std::sync::OnceLock;
use weft_proto::ServiceId;
use weft_proto::spec::{CONTAINER_NAME_LABEL, Labels, ServiceSpec, stack_of};
use weft_routes::shared::{
    Directory, Lookup, Peer, References, defined_middlewares, name_in_stack, resolve,
};

/// Services by key. Clones share everything.
#[derive(Clone, Debug)]
pub(super) struct ServicesBy<K: Ord>(RedBlackTreeSetSync<(K, ServiceId)>);

impl<K: Ord> Default for ServicesBy<K> {
    fn default() -> Self {
        Self(RedBlackTreeSetSync::default())
    }
}

impl<K: Ord + Clone> ServicesBy<K> {
    pub(super) fn get(&self, key: K) -> impl Iterator<Item = ServiceId> + '_ {
        self.0.range((key.clone(), ServiceId::FIRST)..=(key, ServiceId::LAST)).map(|(_, id)| *id)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Replaces the keys of a service.
    pub(super) fn replace(&mut self, id: ServiceId, old: &BTreeSet<K>, new: &BTreeSet<K>) {
        for key in old.difference(new) {
            self.0.remove_mut(&(key.clone(), id));
        }
        for key in new.difference(old) {
            self.0.insert_mut((key.clone(), id));
        }
    }
}

/// Who defines, looks up and calls what.
#[derive(Clone, Debug, Default)]
pub(super) struct ReferenceIndex {
    /// By the name of a middleware that they define.
    pub(super) definers: ServicesBy<String>,
    /// By a name that their context depends on.
    pub(super) dependents: ServicesBy<Lookup>,
    /// By the service that their forward authentication calls.
    pub(super) callers: ServicesBy<ServiceId>,
    /// By the hosts of their routes. Only a [scratch](State::scratch) copy has this, from its first use:
    /// it takes parsed labels, and a manager parses none while it applies the log.
    pub(super) hosts: Option<OnceLock<ServicesBy<String>>>,
}

impl State {
    /// Returns the services whose forward authentication calls this one.
    pub fn callers_of(&self, service: ServiceId) -> impl Iterator<Item = ServiceId> + '_ {
        self.route_references.callers.get(service)
    }

    /// Returns the ports of a service that forward authentication calls.
    pub fn called_ports(&self, service: ServiceId) -> BTreeSet<u16> {
        let callers = self.callers_of(service).filter_map(|caller| self.service_routes(caller));
        let calls = callers.flat_map(|routes| routes.calls());
        calls.filter(|(called, _)| *called == service).map(|(_, port)| port).collect()
    }

    /// Resolves what the labels of a spec refer to.
    pub(super) fn references_of(&self, spec: &ServiceSpec) -> References {
        resolve(&self.peer("", spec), self)
    }

    /// Returns the services whose references may mean something else after a service has changed;
    /// `None` stands for one that does not exist.
    pub(super) fn dependents_of(
        &self,
        old: Option<&ServiceSpec>,
        new: Option<&ServiceSpec>,
    ) -> BTreeSet<ServiceId> {
        let dependents = &self.route_references.dependents;
        let same = |(old, new): (&ServiceSpec, &ServiceSpec)| {
            (&old.name, &old.labels, &old.task.networks)
                == (&new.name, &new.labels, &new.task.networks)
                && self.route_owner(old) == self.route_owner(new)
        };
        if dependents.is_empty() || old.zip(new).is_some_and(same) {
            return BTreeSet::new();
        }
        let lookups = old.into_iter().chain(new).flat_map(|spec| {
            let names = host_names(spec).map(|name| Lookup::Service(name.to_ascii_lowercase()));
            names.chain(defined_middlewares(&spec.labels).into_iter().map(Lookup::Middleware))
        });
        lookups.flat_map(|lookup| dependents.get(lookup)).collect()
    }

    fn peer<'a>(&self, id: &'a str, spec: &'a ServiceSpec) -> Peer<'a> {
        Peer {
            id,
            name: spec.name.as_str(),
            owner: self.route_owner(spec),
            labels: &spec.labels,
            networks: spec.task.networks.iter().map(|network| network.id.as_str()).collect(),
        }
    }
}

impl Directory for State {
    fn cluster_middlewares(&self) -> &Labels {
        static NONE: Labels = Labels::new();
        self.cluster().map_or(&NONE, |cluster| &cluster.settings.routes.middlewares)
    }

    fn definers(&self, middleware: &str) -> Vec<Peer<'_>> {
        let ids = self.route_references.definers.get(middleware.to_owned());
        let services = ids.filter_map(|id| self.service(id));
        services.map(|service| self.peer(service.id.as_str(), &service.spec)).collect()
    }

    // A search rather than an index, which every write of a service would have to maintain.
    fn services_named(&self, name: &str) -> Vec<Peer<'_>> {
        self.services()
            .filter(|service| host_names(&service.spec).any(|own| own.eq_ignore_ascii_case(name)))
            .map(|service| self.peer(service.id.as_str(), &service.spec))
            .collect()
    }
}

/// Returns the names by which an address can mean a service.
fn host_names(spec: &ServiceSpec) -> impl Iterator<Item = &str> {
    let name = spec.name.as_str();
    let aliases = spec.task.networks.iter().flat_map(|network| &network.aliases);
    [name]
        .into_iter()
        .chain(name_in_stack(name, stack_of(&spec.labels)))
        .chain(spec.labels.get(CONTAINER_NAME_LABEL).map(String::as_str))
        .chain(aliases.map(|alias| alias.as_str()))
}
