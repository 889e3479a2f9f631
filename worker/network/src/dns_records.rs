//! Collects the names of a network: its services and tasks, their aliases and host names. Pure.

use crate::dns::{DnsTable, DnsTableBuilder, InvalidName, NetworkNames};
use crate::endpoint_changes::Affected;
use crate::service_view;
use crate::service_view::{Members, MembersOfServices, services_of, virtual_addresses};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use weft_desired::Desired;
use weft_proto::assignment::{EndpointRecord, NetworkRecord, ServiceRecord};
use weft_proto::{NetworkId, ServiceId, Shared};

/// The names of a network.
#[derive(Debug)]
pub(crate) struct Names {
    /// What every task sees.
    pub(crate) common: Arc<NetworkNames>,
    /// What the tasks of a service see in place of its common names, while some of them start.
    pub(crate) of_members: BTreeMap<ServiceId, Arc<NetworkNames>>,
}

/// Returns the names of a network. Service and task names take precedence: an alias or host name
/// that collides with one is ignored. Services may share an alias and tasks a host name, which then
/// resolves to all of them. `local` are the services with tasks on this node. `earlier` are its names
/// before a change of nothing but endpoints.
pub(crate) fn network_names(
    desired: &Desired,
    network: &NetworkRecord,
    networks: &BTreeMap<NetworkId, NetworkRecord>,
    endpoints: &[Shared<EndpointRecord>],
    members: &MembersOfServices,
    local: &BTreeSet<ServiceId>,
    mut earlier: Option<(&Arc<NetworkNames>, Affected)>,
) -> Names {
    let mut names = DnsTable::builder();
    for subnet in network.subnets().all() {
        names.own_subnet(subnet);
    }
    // A shared alias leads to services without a ready task only if none has one.
    let (mut aliases, mut unready_aliases) = (DnsTable::builder(), DnsTable::builder());
    let none = Members::default();
    let has_own_view = |id: &ServiceId| {
        local.contains(id) && members.get(id).is_some_and(|it| !it.starting.is_empty())
    };
    if let Some((_, affected)) = &mut earlier {
        for one in services_of(desired, network.id) {
            if affected.services.contains(&one.service) || has_own_view(&one.service) {
                affected.add_service(one);
            }
        }
    }
    let affected = earlier.as_ref().map(|(_, affected)| affected);
    let services: Vec<_> = services_of(desired, network.id)
        .filter(|one| affected.is_none_or(|it| it.involves_service(one)))
        .map(|service| {
            let vips: Vec<_> = virtual_addresses(networks, service).collect();
            (service, vips, members.get(&service.service).unwrap_or(&none))
        })
        .collect();
    for (service, vips, members) in &services {
        let backends = members.backends();
        kept(add_service(&mut names, service.name.as_str(), vips, backends));
        let aliases = if members.ready.is_empty() { &mut unready_aliases } else { &mut aliases };
        for (alias, addresses) in alias_records(service, vips, backends) {
            kept(aliases.name(&alias, addresses));
        }
    }
    aliases.otherwise(unready_aliases);
    let mut hostnames = DnsTable::builder();
    let slots: Option<BTreeSet<_>> = affected.map(|affected| {
        endpoints.iter().filter(|one| affected.involves(one)).map(|one| &one.name).collect()
    });
    let endpoints = endpoints
        .iter()
        .map(|one| &**one)
        .filter(|one| slots.as_ref().is_none_or(|slots| slots.contains(&one.name)));
    let tasks = task_names(desired, network, endpoints);
    // Most tasks have a host name too.
    names.reserve(2 * tasks.len());
    hostnames.reserve(tasks.len());
    for (name, (hostname, addresses)) in tasks {
        kept(names.task(name, &addresses));
        if let Some(hostname) = hostname {
            kept(hostnames.name(hostname, &addresses));
        }
    }
    let of_members = services
        .iter()
        .filter(|(one, ..)| has_own_view(&one.service))
        .map(|(service, vips, members)| {
            let own = member_names(service, vips, members, [&names, &aliases]);
            (service.service, Arc::new(own.of_network(network.name.as_str())))
        })
        .collect();
    names.otherwise(aliases).otherwise(hostnames);
    let common = match earlier {
        Some((earlier, affected)) => names.patch(earlier, &affected.names, &affected.addresses),
        None => Arc::new(names.of_network(network.name.as_str())),
    };
    Names { common, of_members }
}

/// Returns the names of a service for its own tasks, which include the starting ones.
fn member_names(
    service: &ServiceRecord,
    vips: &[IpAddr],
    members: &Members,
    [names, aliases]: [&DnsTableBuilder; 2],
) -> DnsTableBuilder {
    let mut own = DnsTable::builder();
    let mut all = [&members.ready[..], &members.starting].concat();
    all.sort();
    all.dedup();
    kept(own.tasks_of(service.name.as_str(), &all));
    if vips.is_empty() {
        kept(own.round_robin(service.name.as_str(), &all));
    }
    for (alias, addresses) in alias_records(service, vips, &all) {
        if names.addresses(&alias).is_none() {
            let shared = aliases.addresses(&alias).unwrap_or_default();
            kept(own.name(&alias, &[addresses, &shared].concat()));
        }
    }
    own
}

/// Lists each alias of a service with its addresses, and `tasks.ALIAS` as in Swarm: stacks know
/// their services by aliases.
fn alias_records<'a>(
    service: &'a ServiceRecord,
    vips: &'a [IpAddr],
    tasks: &'a [IpAddr],
) -> impl Iterator<Item = (String, &'a [IpAddr])> {
    let addresses = if vips.is_empty() { tasks } else { vips };
    let aliases = service.aliases.iter();
    aliases
        .flat_map(move |alias| [(alias.to_string(), addresses), (format!("tasks.{alias}"), tasks)])
}

/// Skips a name that is invalid in DNS, and keeps the others.
fn kept<T>(added: Result<T, InvalidName>) {
    if let Err(error) = added {
        tracing::warn!(%error, "skipped an invalid DNS name");
    }
}

fn add_service(
    names: &mut DnsTableBuilder,
    name: &str,
    vips: &[IpAddr],
    backends: &[IpAddr],
) -> Result<(), InvalidName> {
    names.tasks_of(name, backends)?;
    match vips {
        [] => names.round_robin(name, backends)?,
        _ => names.service(name, vips)?,
    };
    Ok(())
}

/// Returns the names of the tasks on a network, each with its addresses and its host name if that
/// differs. While a task replaces another in its slot, the name goes to the one that is ready, or
/// else to the one that is starting.
fn task_names<'a>(
    desired: &Desired,
    network: &NetworkRecord,
    endpoints: impl Iterator<Item = &'a EndpointRecord>,
) -> BTreeMap<&'a str, (Option<&'a str>, Vec<IpAddr>)> {
    let mut ranks = BTreeMap::new();
    let mut names: BTreeMap<&str, (Option<&str>, Vec<IpAddr>)> = BTreeMap::new();
    for endpoint in endpoints {
        let (hostname, addresses) = names.entry(&endpoint.name).or_default();
        let rank = (endpoint.ready, endpoint.starting);
        let best = ranks.entry(&endpoint.name).or_insert(rank);
        if rank > *best {
            *best = rank;
            addresses.clear();
        }
        if rank == *best {
            *hostname = endpoint.hostname.as_deref();
            addresses.extend(service_view::addresses(desired, network, endpoint));
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use crate::dns::Outcome;
    use crate::fixture::{Cluster, ip, network};
    use crate::service_view::ServiceViews;
    use hickory_proto::op::Query;
    use hickory_proto::rr::{Name, RecordType};

    /// Resolves a name for a task on these networks, in this order. Returns addresses or names.
    fn lookup(cluster: &Cluster, networks: &[u8], name: &str, kind: RecordType) -> Vec<String> {
        let desired = &cluster.desired;
        let mut views = ServiceViews::new(desired, &desired.networks);
        let view = views.of(networks.iter().map(|n| network(*n)).collect());
        let mut name = Name::from_ascii(name).unwrap();
        name.set_fqdn(true);
        let Outcome::Answer(answer) = view.names.resolve(&Query::query(name, kind), 0) else {
            return Vec::new();
        };
        answer
            .records
            .iter()
            .map(|record| {
                record
                    .data
                    .ip_addr()
                    .map(|addr| addr.to_string())
                    .unwrap_or_else(|| record.data.to_string())
            })
            .collect()
    }

    fn addresses(cluster: &Cluster, networks: &[u8], name: &str) -> Vec<String> {
        lookup(cluster, networks, name, RecordType::A)
    }

    /// A shop with its database on a private network (1), and an unrelated database on a shared one
    /// (2).
    fn two_databases() -> Cluster {
        let mut cluster = Cluster::of(&[
            ("app.1", 1, &[(1, "10.5.1.2"), (2, "10.5.2.2")]),
            ("mine.1", 1, &[(1, "10.5.1.3"), (2, "10.5.2.3")]),
            ("other.1", 2, &[(2, "10.5.2.4")]),
        ]);
        cluster.serve("mine", 1, Some("10.5.1.100"));
        cluster.serve("mine", 2, Some("10.5.2.100"));
        cluster.serve("other", 2, Some("10.5.2.101"));
        cluster.alias("mine", 1, "db");
        cluster.alias("other", 2, "db");
        cluster
    }

    #[test]
    fn an_alias_on_a_shared_network_never_shadows_one_on_a_private_network() {
        let cluster = two_databases();
        assert_eq!(addresses(&cluster, &[1, 2], "db"), ["10.5.1.100"]);
        assert_eq!(addresses(&cluster, &[2, 1], "db"), ["10.5.2.101"]);
        assert_eq!(addresses(&cluster, &[2], "db"), ["10.5.2.101"]);
    }

    #[test]
    fn every_name_is_answered_from_one_network() {
        let cluster = two_databases();
        for (order, vip, task) in
            [([1, 2], "10.5.1.100", "10.5.1.3"), ([2, 1], "10.5.2.100", "10.5.2.3")]
        {
            assert_eq!(addresses(&cluster, &order, "mine"), [vip]);
            assert_eq!(addresses(&cluster, &order, "tasks.mine"), [task]);
            assert_eq!(addresses(&cluster, &order, "mine.1"), [task]);
        }
    }

    #[test]
    fn a_network_suffix_selects_the_network() {
        let cluster = two_databases();
        assert_eq!(addresses(&cluster, &[1, 2], "db.net2"), ["10.5.2.101"]);
        assert_eq!(addresses(&cluster, &[1, 2], "DB.Net2"), ["10.5.2.101"]);
        assert_eq!(addresses(&cluster, &[1, 2], "tasks.mine.net2"), ["10.5.2.3"]);
        assert_eq!(addresses(&cluster, &[1], "db.net2"), [""; 0]);
    }

    #[test]
    fn reverse_and_forward_lookups_agree() {
        let cluster = two_databases();
        for (address, name) in [("3.1.5.10", "mine.1."), ("3.2.5.10", "mine.1.net2.")] {
            let reverse = format!("{address}.in-addr.arpa");
            assert_eq!(lookup(&cluster, &[1, 2], &reverse, RecordType::PTR), [name]);
        }
    }

    #[test]
    fn an_alias_that_is_the_name_of_another_service_is_not_mixed_into_it() {
        let mut cluster = two_databases();
        cluster.alias("other", 2, "Mine");
        cluster.alias("other", 2, "mine.1");
        assert_eq!(addresses(&cluster, &[2], "mine"), ["10.5.2.100"]);
        assert_eq!(addresses(&cluster, &[2], "mine.1"), ["10.5.2.3"]);
    }

    #[test]
    fn services_may_share_an_alias_on_one_network() {
        let mut cluster = two_databases();
        cluster.alias("mine", 2, "db");
        let mut both = addresses(&cluster, &[2], "db");
        both.sort();
        assert_eq!(both, ["10.5.2.100", "10.5.2.101"]);
    }

    #[test]
    fn a_host_name_resolves_for_peers_and_shadows_no_other_name() {
        let mut cluster = two_databases();
        cluster.endpoint("other.1").hostname = Some("Kafka-1.example".to_owned());
        assert_eq!(addresses(&cluster, &[1, 2], "kafka-1.example"), ["10.5.2.4"]);
        for taken in ["mine", "mine.1", "db"] {
            let before = addresses(&cluster, &[2], taken);
            cluster.endpoint("other.1").hostname = Some(taken.to_owned());
            assert_eq!(addresses(&cluster, &[2], taken), before, "{taken}");
        }
        assert_eq!(ip("10.5.2.4").to_string(), addresses(&cluster, &[2], "other.1")[0]);
    }
}
