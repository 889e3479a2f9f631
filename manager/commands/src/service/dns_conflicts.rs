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

/// Number of characters at the start of a host name that stay if it has to be shortened.
const STEM: usize = 32;

/// Maps lowercase DNS names to services.
type Names = BTreeMap<String, BTreeSet<ServiceId>>;

/// The names of the services on one network.
#[derive(Default)]
struct NetworkNames {
    /// What they resolve to: a service's own name to it alone, an alias to all services that have it.
    resolved: Names,
    aliases: Names,
    /// By the [`stem`] of their names.
    by_name: Names,
    /// By the [`stem`] of the host names of their tasks.
    by_host_name: Names,
}

/// Finds the conflicts of any number of services, and lists the names on each network only once.
pub(crate) struct DnsConflicts<'a> {
    state: &'a State,
    networks: BTreeMap<NetworkId, NetworkNames>,
    /// For a list of networks: the names on the last one that mean something else on an earlier one.
    ambiguous: BTreeMap<Vec<NetworkId>, Vec<(String, NetworkId)>>,
}

impl<'a> DnsConflicts<'a> {
    pub(crate) fn of(state: &'a State) -> Self {
        DnsConflicts { state, networks: BTreeMap::new(), ambiguous: BTreeMap::new() }
    }

    /// Returns warnings about conflicts between the names of `service` and of others on its networks.
    pub(crate) fn warnings(&mut self, scope: &Scope, service: &Service) -> Vec<String> {
        let state = self.state;
        let mut warnings = Vec::new();
        let mut seen = Vec::new();
        for network in service.spec.task.networks.iter().map(|network| network.id) {
            self.networks.entry(network).or_insert_with(|| names_on(state, network));
            let networks = &self.networks;
            warnings.extend(on_network(state, scope, service, network, &networks[&network]));
            seen.push(network);
            let ambiguous = self
                .ambiguous
                .entry(seen.clone())
                .or_insert_with(|| ambiguous_names(networks, &seen));
            for (name, earlier) in ambiguous.iter() {
                let [others, holders] = [*earlier, network].map(|on| &networks[&on].resolved[name]);
                let (first, second) = (named(state, *earlier), named(state, network));
                warnings.push(format!(
                    "{name} is a name on networks {first} and {second}: tasks of {} reach {} by \
                     it, and {} by {name}.{second}",
                    service.spec.name,
                    service_names(state, scope, others),
                    service_names(state, scope, holders),
                ));
            }
        }
        let more = warnings.len().saturating_sub(MAX_LISTED);
        warnings.truncate(MAX_LISTED);
        if more > 0 {
            warnings.push(format!("{more} more names are taken"));
        }
        warnings
    }
}

/// Lists the names on the last of some networks that lead elsewhere on the first one that has them, each
/// with that network.
fn ambiguous_names(
    names: &BTreeMap<NetworkId, NetworkNames>,
    networks: &[NetworkId],
) -> Vec<(String, NetworkId)> {
    let Some((last, earlier)) = networks.split_last() else { return Vec::new() };
    let mut found = Vec::new();
    for (name, holders) in &names[last].resolved {
        let first = earlier.iter().find_map(|on| Some((*on, names[on].resolved.get(name)?)));
        if let Some((on, _)) = first.filter(|(_, others)| *others != holders) {
            found.push((name.clone(), on));
        }
    }
    found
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
    names: &NetworkNames,
) -> Vec<String> {
    let on = named(state, network);
    let own = service.spec.name.as_str();
    let mut shadowed = names.aliases.get(&folded(own)).cloned().unwrap_or_default();
    shadowed.remove(&service.id);
    let mut warnings = Vec::new();
    if !shadowed.is_empty() {
        let whose = service_names(state, scope, &shadowed);
        warnings.push(format!(
            "{own} is an alias of {whose} on network {on}: it leads to this service now"
        ));
    }
    let hidden = host_stem(service).and_then(|stem| names.by_name.get(&stem));
    let hiding = stem(own).and_then(|stem| names.by_host_name.get(&stem));
    let similar: BTreeSet<&ServiceId> = hidden.into_iter().chain(hiding).flatten().collect();
    let similar = similar.into_iter().filter_map(|id| state.service(*id));
    for other in similar.filter(|it| scope.has(&it.spec.labels)) {
        warnings.extend(
            hidden_by_host_name(service, other).or_else(|| hidden_by_host_name(other, service)),
        );
    }
    for alias in aliases(service, network) {
        let others: BTreeSet<_> = names
            .resolved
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
        warnings.push(if names.resolved.get(&alias).is_some_and(|all| all.contains(&service.id)) {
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

/// Returns what the host names of all tasks of a service have in common: `db` for `db-1`.
fn stem(name: &str) -> Option<String> {
    Some(folded(name.rsplit_once('-')?.0).chars().take(STEM).collect())
}

fn host_stem(service: &Service) -> Option<String> {
    let task =
        Task { hostnames: service.hostnames(), ..Task::planned(service.id, &service.spec, 1) };
    stem(&task.default_hostname())
}

fn names_on(state: &State, network: NetworkId) -> NetworkNames {
    let mut names = NetworkNames::default();
    let mut own_names = Names::new();
    for service in state.services_of_network(network) {
        let (id, name) = (service.id, service.spec.name.as_str());
        own_names.insert(folded(name), BTreeSet::from([id]));
        for alias in aliases(service, network) {
            names.aliases.entry(alias).or_default().insert(id);
        }
        if let Some(stem) = stem(name) {
            names.by_name.entry(stem).or_default().insert(id);
        }
        if let Some(stem) = host_stem(service) {
            names.by_host_name.entry(stem).or_default().insert(id);
        }
    }
    names.resolved.clone_from(&names.aliases);
    names.resolved.extend(own_names);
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
        DnsConflicts::of(&state).warnings(&Scope::Root, services.last().unwrap())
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
    fn a_name_that_is_the_host_name_of_a_task_is_reported_to_both_services() {
        let (db, mut namesake) = (service(1, &[(1, &[])]), service(2, &[(1, &[])]));
        namesake.spec.name = fixture::name("svc1-1");
        for services in [[db.clone(), namesake.clone()], [namesake, db]] {
            let [warning] = warned(&services).try_into().unwrap();
            assert!(
                warning.starts_with("svc1-1 is also the host name of task svc1.1"),
                "{warning}"
            );
        }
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
