//! Computes the virtual IPs and names that tasks can see, once for all tasks on the same networks.
//! Pure.

use super::dns_records;
use super::node_networks::ServiceView;
use super::task::vip::Vip;
use crate::desired::Desired;
use crate::network::dns::{DnsTable, NetworkNames};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use weft_proto::assignment::{EndpointRecord, NetworkRecord, ServiceRecord};
use weft_proto::{NetworkId, NodeId, ServiceId, TaskId};

/// Addresses of each service's tasks that accept new connections, sorted.
pub(super) type Ready = BTreeMap<(NetworkId, ServiceId), BTreeSet<IpAddr>>;

/// Computes and caches service views.
#[derive(Debug)]
pub(super) struct ServiceViews<'a> {
    desired: &'a Desired,
    networks: &'a BTreeMap<NetworkId, NetworkRecord>,
    ready: Ready,
    names: BTreeMap<NetworkId, Arc<NetworkNames>>,
    known: BTreeMap<Vec<NetworkId>, ServiceView>,
}

impl<'a> ServiceViews<'a> {
    pub(super) fn new(
        desired: &'a Desired,
        networks: &'a BTreeMap<NetworkId, NetworkRecord>,
    ) -> Self {
        let mut ready = Ready::new();
        for endpoint in desired.endpoints.values().filter(|endpoint| endpoint.ready) {
            let key = (endpoint.network, endpoint.service);
            let Some(network) = networks.get(&endpoint.network) else {
                continue;
            };
            let addresses = addresses(desired, network, endpoint);
            ready.entry(key).or_default().extend(addresses);
        }
        Self { desired, networks, ready, names: BTreeMap::new(), known: BTreeMap::new() }
    }

    /// Returns the view of a task on these networks. A name is answered from the first that has it.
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
                let ready = self.ready.get(&(service.network, service.service));
                let vip = Vip {
                    scheduler: service.scheduler,
                    backends: ready.into_iter().flatten().copied().collect(),
                };
                virtual_addresses(self.networks, service).map(move |addr| (addr, vip.clone()))
            });
        let vips = Arc::new(vips.collect());
        let names = ids.iter().filter_map(|id| self.names_of(*id)).collect();
        let view = ServiceView { vips, names: Arc::new(DnsTable::in_order(names)) };
        self.known.insert(ids, view.clone());
        view
    }

    /// Returns the names of a network.
    fn names_of(&mut self, id: NetworkId) -> Option<Arc<NetworkNames>> {
        if let Some(names) = self.names.get(&id) {
            return Some(Arc::clone(names));
        }
        let network = self.networks.get(&id)?;
        let names = dns_records::network_names(self.desired, network, self.networks, &self.ready);
        let names = Arc::new(names);
        self.names.insert(id, Arc::clone(&names));
        Some(names)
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
