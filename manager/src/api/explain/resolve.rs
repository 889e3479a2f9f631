//! Resolves a name or address as a task would: to a service, a task, or something outside.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use weft_commands::task;
use weft_core::caller::Scope;
use weft_core::store::{Claim, State};
use weft_proto::NetworkId;
use weft_proto::object::{ObjectKey, Service, Task};
use weft_proto::spec::NetworkRef;

/// Holds the object that a name resolves to.
#[derive(Clone, Debug)]
pub(super) enum ResolvedTarget {
    /// A service, by its name, an alias, `tasks.NAME` or its virtual IP.
    Service(Arc<Service>),
    /// A task, by its name or address.
    Task(Arc<Task>),
    /// Nothing in this cluster.
    Nothing,
}

impl ResolvedTarget {
    /// Returns its name for users.
    pub(super) fn name(&self) -> String {
        match self {
            ResolvedTarget::Service(service) => format!("service {}", service.spec.name),
            ResolvedTarget::Task(task) => format!("task {}", task.name()),
            ResolvedTarget::Nothing => "a name outside of the cluster".to_owned(),
        }
    }

    /// Returns the networks that it is attached to.
    pub(super) fn networks(&self) -> BTreeSet<NetworkId> {
        match self {
            ResolvedTarget::Service(service) => {
                service.spec.task.networks.iter().map(|network| network.id).collect()
            }
            ResolvedTarget::Task(task) => networks_of(task),
            ResolvedTarget::Nothing => BTreeSet::new(),
        }
    }
}

/// Returns the networks that a task is attached to.
pub(super) fn networks_of(task: &Task) -> BTreeSet<NetworkId> {
    task.spec.networks.iter().map(|network| network.id).collect()
}

/// Returns an address on a network and the IPv6 address derived from it.
pub(super) fn both_families(
    state: &State,
    network: NetworkId,
    addr: IpAddr,
) -> impl Iterator<Item = IpAddr> + use<> {
    let ipv6 = state.network(network).and_then(|network| network.derived_ipv6(addr));
    [addr].into_iter().chain(ipv6.map(IpAddr::V6))
}

/// Checks whether `addr` is one of these addresses, or the IPv6 address derived from one.
fn has_address(state: &State, addresses: &BTreeMap<NetworkId, IpAddr>, addr: IpAddr) -> bool {
    addresses
        .iter()
        .flat_map(|(network, own)| both_families(state, *network, *own))
        .any(|own| own == addr)
}

/// Resolves `name` for the task `source`, as its resolver does: on the first of its networks that
/// has the name. A name on none of them is looked up in the whole cluster, to explain why it does
/// not resolve. Objects outside the scope are treated as absent.
pub(super) fn resolve(state: &State, scope: &Scope, source: &Task, name: &str) -> ResolvedTarget {
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    let found = match name.parse::<IpAddr>() {
        Ok(addr) => by_address(state, addr),
        Err(_) => by_name(state, source, &name),
    };
    let visible = match &found {
        ResolvedTarget::Service(service) => scope.has(&service.spec.labels),
        ResolvedTarget::Task(task) => task::in_scope(state, scope, task),
        ResolvedTarget::Nothing => true,
    };
    if visible { found } else { ResolvedTarget::Nothing }
}

fn by_address(state: &State, addr: IpAddr) -> ResolvedTarget {
    let mut services = state.services();
    let has = |service: &&Arc<Service>| has_address(state, &service.vips, addr);
    if let Some(service) = services.find(has) {
        return ResolvedTarget::Service(service.clone());
    }
    newest(state.tasks().filter(|task| has_address(state, &task.addresses, addr)))
}

fn by_name(state: &State, source: &Task, name: &str) -> ResolvedTarget {
    let own = || source.spec.networks.iter().map(|network| network.id);
    let found = own()
        .find_map(|network| on_network(state, network, name))
        .or_else(|| {
            own().find_map(|network| {
                let named = &state.network(network)?.spec.name;
                let (name, of) = name.rsplit_once('.')?;
                let here = named.as_str().eq_ignore_ascii_case(of);
                here.then(|| on_network(state, network, name)).flatten()
            })
        })
        .or_else(|| {
            let mut networks = state.networks();
            networks.find_map(|network| on_network(state, network.id, name))
        });
    // Without a network it has no DNS name, which the diagnosis will report.
    let anywhere = || {
        service_named(state, name)
            .map(|service| ResolvedTarget::Service(service.clone()))
            .unwrap_or_else(|| newest(state.tasks().filter(|task| is_called(task, name))))
    };
    found.unwrap_or_else(anywhere)
}

/// Returns what a name stands for on a network, with the precedence of `worker`'s DNS: services and
/// tasks, then aliases, then host names.
fn on_network(state: &State, network: NetworkId, name: &str) -> Option<ResolvedTarget> {
    let on = |service: &&Arc<Service>| reference(service, network).is_some();
    if let Some(service) = service_named(state, name).filter(on) {
        return Some(ResolvedTarget::Service(service.clone()));
    }
    let tasks = || state.tasks_of_network(network);
    if let ResolvedTarget::Task(task) = newest(tasks().filter(|task| is_called(task, name))) {
        return Some(ResolvedTarget::Task(task));
    }
    let same = |other: &str| other.eq_ignore_ascii_case(name);
    let mut services = state.services();
    let aliased = services.find(|service| {
        let aliases = reference(service, network).map(|on| &on.aliases);
        aliases.is_some_and(|aliases| aliases.iter().any(|alias| same(alias.as_str())))
    });
    if let Some(service) = aliased {
        return Some(ResolvedTarget::Service(service.clone()));
    }
    let hosts = tasks().filter(|task| {
        let node = task.node.and_then(|node| state.node(node));
        node.is_some_and(|node| same(&task.hostname(node.id, &node.description.hostname)))
    });
    let host = newest(hosts);
    (!matches!(host, ResolvedTarget::Nothing)).then_some(host)
}

/// Finds a service by `NAME` or `tasks.NAME`.
fn service_named<'a>(state: &'a State, name: &str) -> Option<&'a Arc<Service>> {
    let name = name.strip_prefix("tasks.").unwrap_or(name);
    match state.holder(&Claim::ServiceName(name.parse().ok()?)) {
        Some(ObjectKey::Service(id)) => state.service(id),
        Some(_) | None => None,
    }
}

/// Returns how a service is attached to a network.
fn reference(service: &Service, network: NetworkId) -> Option<&NetworkRef> {
    service.spec.task.networks.iter().find(|reference| reference.id == network)
}

fn is_called(task: &Task, name: &str) -> bool {
    task.name().eq_ignore_ascii_case(name)
}

/// Returns the newest of these tasks, preferably one that has not ended.
fn newest<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>) -> ResolvedTarget {
    tasks
        .max_by_key(|task| (!task.status.state.is_terminal(), task.meta.created_at))
        .map_or(ResolvedTarget::Nothing, |task| ResolvedTarget::Task(task.clone()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;
    use weft_core::fixture::TaskFixture;
    use weft_proto::object::Object;
    use weft_proto::task_state::TaskState;

    /// `svc1` has alias `db` on network 1 and `svc2` on network 2. Returns what `name` resolves to
    /// for `svc3`, attached to these networks in this order.
    fn reached(query: &[u8], name: &str) -> String {
        let on = |n: u8, networks: &[u8], alias: Option<&str>| {
            let mut service = fixture::service(n, 1);
            let networks = networks.iter().map(|network| NetworkRef {
                id: fixture::network_id((*network).into()),
                aliases: alias.map(fixture::dns_name).into_iter().collect(),
                address: None,
            });
            service.spec.task.networks = networks.collect();
            service
        };
        let (mine, other) = (on(1, &[1], Some("db")), on(2, &[2], Some("db")));
        let asks = on(3, query, None);
        let node = fixture::node(1);
        let task = |n: u8, service: &Service, hostname: &str| {
            let mut task = fixture::task(n.into(), service).on(&node).state(TaskState::Running);
            task.spec.hostname = Some(hostname.parse().unwrap());
            let networks = service.spec.task.networks.iter();
            task.addresses = networks.map(|on| (on.id, [10, 0, 1, n].into())).collect();
            task
        };
        let source = task(3, &asks, "asking");
        let tasks = [task(1, &mine, "db-{{.Task.Slot}}"), source.clone()];
        let mut objects: Vec<Object> = vec![
            fixture::network(1).into(),
            fixture::network(2).into(),
            mine.into(),
            other.into(),
            asks.into(),
            node.clone().into(),
        ];
        objects.extend(tasks.map(Object::from));
        let state = fixture::state(objects);
        resolve(&state, &Scope::Root, &source, name).name()
    }

    #[test]
    fn name_resolves_on_the_first_network_that_has_it() {
        assert_eq!(reached(&[1, 2], "db"), "service svc1");
        assert_eq!(reached(&[2, 1], "DB."), "service svc2");
        assert_eq!(reached(&[1, 2], "db.net2"), "service svc2");
        assert_eq!(reached(&[1], "tasks.svc2"), "service svc2", "it says why not");
        assert_eq!(reached(&[1], "db-1"), "task svc1.1");
        assert_eq!(reached(&[1], "svc1.1"), "task svc1.1");
        assert_eq!(reached(&[1], "example.com"), "a name outside of the cluster");
    }
}
