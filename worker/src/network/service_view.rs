//! Computes the virtual IPs and names that tasks can see, once for all tasks on the same networks.
//! Pure.
//!
//! A service is reached at its ready tasks, or at the starting ones while none is ready. Its own
//! tasks see more: see [`ServiceViews::of_task`].

use super::dns_records::{self, Names};
use super::node_networks::{ServiceView, TaskLink};
use super::task::vip::Vip;
use crate::desired::Desired;
use crate::network::dns::DnsTable;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use weft_proto::assignment::{EndpointRecord, NetworkRecord, ServiceRecord};
use weft_proto::object::Task;
use weft_proto::{NetworkId, NodeId, ServiceId, TaskId};

/// Addresses of a service's tasks on a network, without those that are stopping.
#[derive(Debug, Default)]
pub(super) struct Members {
    pub(super) ready: BTreeSet<IpAddr>,
    pub(super) starting: BTreeSet<IpAddr>,
}

impl Members {
    /// Returns the addresses that get new connections, sorted. The members of a database cluster
    /// become ready only by talking to each other, so the starting ones are better than none.
    pub(super) fn backends(&self) -> Vec<IpAddr> {
        let backends = if self.ready.is_empty() { &self.starting } else { &self.ready };
        backends.iter().copied().collect()
    }
}

/// The members of every service that has any.
pub(super) type MembersOfServices = BTreeMap<(NetworkId, ServiceId), Members>;

/// Computes and caches service views.
#[derive(Debug)]
pub(super) struct ServiceViews<'a> {
    desired: &'a Desired,
    networks: &'a BTreeMap<NetworkId, NetworkRecord>,
    members: MembersOfServices,
    names: BTreeMap<NetworkId, Names>,
    known: BTreeMap<Vec<NetworkId>, ServiceView>,
}

impl<'a> ServiceViews<'a> {
    pub(super) fn new(
        desired: &'a Desired,
        networks: &'a BTreeMap<NetworkId, NetworkRecord>,
    ) -> Self {
        let mut members = MembersOfServices::new();
        for endpoint in desired.endpoints.values().filter(|one| one.ready || one.starting) {
            let Some(network) = networks.get(&endpoint.network) else {
                continue;
            };
            let members = members.entry((endpoint.network, endpoint.service)).or_default();
            let set = if endpoint.ready { &mut members.ready } else { &mut members.starting };
            set.extend(addresses(desired, network, endpoint));
        }
        Self { desired, networks, members, names: BTreeMap::new(), known: BTreeMap::new() }
    }

    /// Returns the view of a task with these links. It differs from that of its neighbours in its
    /// own service:
    ///
    /// - Names that list tasks also have the starting ones, so that replicas find each other.
    /// - While it starts, and for good if its health check mentions the service, the virtual IP
    ///   leads to the task itself, and lists begin with it. A check must not pass because another
    ///   replica answers.
    pub(super) fn of_task(&mut self, task: &Task, links: &[TaskLink]) -> ServiceView {
        let mut view = self.of(links.iter().map(|link| link.network).collect());
        let service = |link: &TaskLink| self.desired.services.get(&(link.network, task.service));
        let vips = links.iter().filter_map(|link| service(link)?.vip);
        let calls_itself = task.is_starting() || task.checks_own_service(vips);
        let names = || links.iter().filter_map(|link| self.names.get(&link.network));
        if !calls_itself && !names().any(|names| names.of_members.contains_key(&task.service)) {
            return view;
        }
        let mut own = Vec::new();
        for link in links {
            own.extend(link.port.ips());
            let service = service(link).filter(|_| calls_itself);
            for addr in service.iter().flat_map(|one| virtual_addresses(self.networks, one)) {
                own.push(addr);
                if let Some(vip) = Arc::make_mut(&mut view.vips).get_mut(&addr) {
                    vip.backends = link.port.ips().collect();
                }
            }
        }
        let layers = names().flat_map(|names| {
            names.of_members.get(&task.service).into_iter().chain([&names.common])
        });
        view.names = Arc::new(DnsTable::in_order(layers.cloned().collect()).preferring(own));
        view
    }

    /// Returns what all tasks on these networks see. A name is answered from the first that has it.
    pub(super) fn of(&mut self, ids: Vec<NetworkId>) -> ServiceView {
        if let Some(view) = self.known.get(&ids) {
            return view.clone();
        }
        let vips = self
            .desired
            .services
            .values()
            .filter(|service| ids.contains(&service.network))
            .flat_map(|service| {
                let members = self.members.get(&(service.network, service.service));
                let vip = Vip {
                    scheduler: service.scheduler,
                    backends: members.map(Members::backends).unwrap_or_default(),
                };
                virtual_addresses(self.networks, service).map(move |addr| (addr, vip.clone()))
            });
        let vips = Arc::new(vips.collect());
        let names = ids.iter().filter_map(|id| Some(Arc::clone(&self.names_of(*id)?.common)));
        let view = ServiceView { vips, names: Arc::new(DnsTable::in_order(names.collect())) };
        self.known.insert(ids, view.clone());
        view
    }

    /// Returns the names of a network.
    fn names_of(&mut self, id: NetworkId) -> Option<&Names> {
        let network = self.networks.get(&id)?;
        let names =
            || dns_records::network_names(self.desired, network, self.networks, &self.members);
        Some(self.names.entry(id).or_insert_with(names))
    }
}

/// Returns the virtual IPs of a service on its network: one per address family, or none.
pub fn virtual_addresses(
    networks: &BTreeMap<NetworkId, NetworkRecord>,
    service: &ServiceRecord,
) -> impl Iterator<Item = IpAddr> + use<> {
    let network = networks.get(&service.network);
    let ipv6 = service.vip.and_then(|vip| network?.derived_ipv6(vip));
    service.vip.into_iter().chain(ipv6.map(IpAddr::V6))
}

/// Returns the addresses of a task on its network.
pub fn addresses(
    desired: &Desired,
    network: &NetworkRecord,
    endpoint: &EndpointRecord,
) -> impl Iterator<Item = IpAddr> + use<> {
    let ipv6 = derived_ipv6(desired, network, endpoint.node, endpoint.addr);
    [endpoint.addr].into_iter().chain(ipv6.map(IpAddr::V6))
}

/// Returns the IPv6 address derived from the address of a task, if the task's node has IPv6.
pub fn derived_ipv6(
    desired: &Desired,
    network: &NetworkRecord,
    node: NodeId,
    addr: IpAddr,
) -> Option<Ipv6Addr> {
    let able = desired.peers.get(&node).is_some_and(|peer| peer.ipv6);
    network.derived_ipv6(addr).filter(|_| able)
}

/// Returns the endpoints of one network.
pub(super) fn endpoints_of(
    desired: &Desired,
    network: NetworkId,
) -> impl Iterator<Item = &EndpointRecord> {
    let first = (network, TaskId::FIRST);
    let all = desired.endpoints.range(first..);
    all.take_while(move |((of, _), _)| *of == network).map(|(_, endpoint)| endpoint)
}

#[cfg(test)]
#[path = "service_view_tests.rs"]
mod tests;
