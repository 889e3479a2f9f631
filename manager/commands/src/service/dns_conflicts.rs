//! Warns about DNS name conflicts: between services on one network, or between the networks of one
//! service. Pure.

use std::collections::{BTreeMap, BTreeSet};
use weft_core::caller::Scope;
use weft_core::store::State;
use weft_proto::object::{Service, Task};
use weft_proto::spec::stack_of;
use weft_proto::{NetworkId, ServiceId};
use weft_routes::shared::name_in_stack;

/// Maximum number of warnings about one service.
const MAX_LISTED: usize = 5;

/// Maps the lowercase DNS names on a network to services. A service's own name resolves to it
/// alone, an alias to all services that have it.
type Names = BTreeMap<String, BTreeSet<ServiceId>>;

/// Returns warnings about conflicts between the names of `service` and of others on its networks.
pub(crate) fn warnings(state: &State, scope: &Scope, service: &Service) -> Vec<String> {
    let mut warnings = Vec::new();
    let mut seen: Vec<(NetworkId, Names)> = Vec::new();
    for network in &service.spec.task.networks {
        let names = names_on(state, network.id);
        warnings.extend(on_network(state, scope, service, network.id, &names));
        for (name, holders) in &names {
            let earlier = seen.iter().find_map(|(on, names)| Some((on, names.get(name)?)));
            if let Some((first, others)) = earlier.filter(|(_, others)| *others != holders) {
                let (first, second) = (named(state, *first), named(state, network.id));
                warnings.push(format!(
                    "{name} is a name on networks {first} and {second}: tasks of {} reach {} by \
                     it, and {} by {name}.{second}",
                    service.spec.name,
                    service_names(state, scope, others),
                    service_names(state, scope, holders),
                ));
            }
        }
        seen.push((network.id, names));
    }
    let more = warnings.len().saturating_sub(MAX_LISTED);
    warnings.truncate(MAX_LISTED);
    if more > 0 {
        warnings.push(format!("{more} more names are taken"));
    }
    warnings
}

/// Checks whether the last update of a service may have changed its names, so that warnings are not
/// repeated on every update.
pub(crate) fn may_have_changed(service: &Service) -> bool {
    let before = service.previous.as_ref();
    before.is_none_or(|before| before.task.networks != service.spec.task.networks)
}

/// Warns of names that `service` claims on a network together with others.
fn on_network(
    state: &State,
    scope: &Scope,
    service: &Service,
    network: NetworkId,
    names: &Names,
) -> Vec<String> {
    let on = named(state, network);
    let own = service.spec.name.as_str();
    let others = state.services_of_network(network).filter(|other| other.id != service.id);
    let shadowed: BTreeSet<_> = others
        .filter(|other| aliases(other, network).any(|alias| alias == folded(own)))
        .map(|other| other.id)
        .collect();
    let mut warnings = Vec::new();
    if !shadowed.is_empty() {
        let whose = service_names(state, scope, &shadowed);
        warnings.push(format!(
            "{own} is an alias of {whose} on network {on}: it leads to this service now"
        ));
    }
    for other in state.services_of_network(network).filter(|it| scope.has(&it.spec.labels)) {
        warnings.extend(
            hidden_by_host_name(service, other).or_else(|| hidden_by_host_name(other, service)),
        );
    }
    for alias in aliases(service, network) {
        let others: BTreeSet<_> = names
            .get(&alias)
            .into_iter()
            .flatten()
            .copied()
            .filter(|id| *id != service.id)
            .collect();
        // Nodes resolve such a name to the service of the asking task's stack.
        let is_namesake =
            |id: &ServiceId| state.service(*id).is_some_and(|it| is_called(it, &alias));
        if others.is_empty() || is_called(service, &alias) && others.iter().all(is_namesake) {
            continue;
        }
        let whose = service_names(state, scope, &others);
        warnings.push(if names.get(&alias).is_some_and(|all| all.contains(&service.id)) {
            format!(
                "alias {alias} belongs to {whose} on network {on} as well: it leads to all of them; \
                 {own} leads to this service alone"
            )
        } else {
            format!("alias {alias} has no effect on network {on}: it is the name of {whose}")
        });
    }
    warnings
}

/// Checks whether a service has this name in the file of its stack.
fn is_called(service: &Service, name: &str) -> bool {
    let short = name_in_stack(service.spec.name.as_str(), stack_of(&service.spec.labels));
    short.is_some_and(|short| short.eq_ignore_ascii_case(name))
}

/// Warns if a service is named like a task of another one: `db-1` beside `db`.
fn hidden_by_host_name(service: &Service, hidden: &Service) -> Option<String> {
    let (spec, name) = (&service.spec, hidden.spec.name.as_str());
    let slot = name.rsplit_once('-')?.1.parse().ok()?;
    let task = Task { hostnames: service.hostnames(), ..Task::planned(service.id, spec, slot) };
    let exists = (1..=spec.mode.slots().unwrap_or(slot)).contains(&slot);
    (exists && spec.task.hostname.is_none() && task.default_hostname() == folded(name)).then(|| {
format!("{name} is also the host name of task {}, which reaches itself by it: give service {} another hostname", task.name(), spec.name)
})
}

/// Returns the names of the services on a network.
fn names_on(state: &State, network: NetworkId) -> Names {
    let services = || state.services_of_network(network);
    let mut names = Names::new();
    for service in services() {
        for alias in aliases(service, network) {
            names.entry(alias).or_default().insert(service.id);
        }
    }
    names.extend(services().map(|service| {
        let name = folded(service.spec.name.as_str());
        (name, BTreeSet::from([service.id]))
    }));
    names
}

/// Returns the aliases of a service on a network, in lower case.
fn aliases(service: &Service, network: NetworkId) -> impl Iterator<Item = String> {
    service
        .spec
        .task
        .networks
        .iter()
        .filter(move |on| on.id == network)
        .flat_map(|on| on.aliases.iter().map(|alias| folded(alias.as_str())))
}

fn folded(name: &str) -> String {
    name.to_ascii_lowercase()
}

/// Names a network for users.
fn named(state: &State, network: NetworkId) -> String {
    let network = state.network(network);
    network.map_or_else(String::new, |network| network.spec.name.to_string())
}

/// Names services for users. Those outside of the scope stay unnamed.
fn service_names(state: &State, scope: &Scope, services: &BTreeSet<ServiceId>) -> String {
    services
        .iter()
        .filter_map(|id| state.service(*id))
        .map(|service| {
            if scope.has(&service.spec.labels) {
                format!("service {}", service.spec.name)
            } else {
                "another service".to_owned()
            }
        })
        .collect::<Vec<_>>()
        .join(" and ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;
    use weft_proto::object::Object;
    use weft_proto::spec::NetworkRef;

    /// A service `svcN` with these aliases on these networks.
    fn service(n: u8, networks: &[(u8, &[&str])]) -> Service {
        let mut service = fixture::service(n, 1);
        let networks = networks.iter().map(|(network, aliases)| NetworkRef {
            id: fixture::network_id((*network).into()),
            aliases: aliases.iter().map(|alias| fixture::dns_name(alias)).collect(),
            address: None,
        });
        service.spec.task.networks = networks.collect();
        service
    }

    /// Warnings about the last of these services.
    fn warned(services: &[Service]) -> Vec<String> {
        let networks = [fixture::network(1), fixture::network(2)];
        let objects = networks.map(Object::from).into_iter();
        let all = services.iter().cloned().map(Object::from);
        let state = fixture::state(objects.chain(all).collect());
        warnings(&state, &Scope::Root, services.last().unwrap())
    }

    #[test]
    fn name_conflict_on_a_network_is_reported() {
        let alone = service(1, &[(1, &["db"])]);
        assert_eq!(warned(std::slice::from_ref(&alone)), [""; 0]);
        assert_eq!(
            warned(&[alone.clone(), service(2, &[(2, &["db"])])]),
            [""; 0],
            "on another network it is free"
        );
        for (aliases, reported) in [
            (
                "DB",
                "alias db belongs to service svc1 on network net1 as well: it leads to all of them; \
                 svc2 leads to this service alone",
            ),
            ("svc1", "alias svc1 has no effect on network net1: it is the name of service svc1"),
        ] {
            let second = service(2, &[(1, &[aliases])]);
            assert_eq!(warned(&[alone.clone(), second]), [reported]);
        }
        let before = service(1, &[(1, &["svc2"])]);
        assert_eq!(
            warned(&[before, service(2, &[(1, &[])])]),
            ["svc2 is an alias of service svc1 on network net1: it leads to this service now"]
        );
    }

    #[test]
    fn name_on_two_networks_is_reported_with_both_spellings() {
        let (mine, other) = (service(1, &[(1, &["db"])]), service(2, &[(2, &["db"])]));
        let app = service(3, &[(1, &[]), (2, &[])]);
        assert_eq!(
            warned(&[mine, other, app]),
            [
                "db is a name on networks net1 and net2: tasks of svc3 reach service svc1 by it, and \
              service svc2 by db.net2"
            ]
        );
    }

    #[test]
    fn one_service_on_two_networks_is_no_conflict() {
        let both: &[(u8, &[&str])] = &[(1, &["db"]), (2, &["db"])];
        assert_eq!(warned(&[service(1, both), service(2, &[(1, &[]), (2, &[])])]), [""; 0]);
    }

    #[test]
    fn stacks_may_call_their_services_alike() {
        let of_stack = |n, stack: &str| {
            let mut db = service(n, &[(1, &["db"])]);
            db.spec.name = fixture::name(&format!("{stack}_db"));
            db.spec.labels.insert(weft_proto::spec::STACK_LABEL.to_owned(), stack.to_owned());
            db
        };
        assert_eq!(warned(&[of_stack(1, "shop"), of_stack(2, "blog")]), [""; 0]);
    }
}
