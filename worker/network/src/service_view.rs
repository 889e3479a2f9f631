//! Computes the virtual IPs and names that tasks can see, once for all tasks on the same networks.
//! Pure.
//!
//! A service is reached at its ready tasks, or at the starting ones while none is ready. Its own
//! tasks see more: see [`ServiceViews::of_task`].

use super::dns_records;
use super::dns_records::Names;
use super::node_networks::{ServiceView, TaskLink};
use super::task::vip::{TaskVips, Vip, Vips};
use crate::dns::DnsTable;
use crate::endpoint_changes::Affected;
use crate::node_networks::{CachedOverlay, LocalNode};
use crate::stack_names;
use crate::stack_names::StackNames;
use crate::task::vip::Callers;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use weft_desired::Desired;
use weft_proto::assignment::{EndpointRecord, NetworkRecord, PeerRecord, ServiceRecord};
use weft_proto::object::Task;
use weft_proto::{NetworkId, NodeId, ServiceId, Shared, TaskId};

/// The tasks of a service on a network.
#[derive(Debug, Default)]
pub(crate) struct Members {
    /// Sorted addresses.
    pub(crate) ready: Vec<IpAddr>,
    pub(crate) starting: Vec<IpAddr>,
    /// Its tasks, also those that are stopping, unless they are in more than one slot.
    of_only_slot: Option<Vec<Shared<EndpointRecord>>>,
}

impl Members {
    fn of(
        desired: &Desired,
        network: &NetworkRecord,
        mut tasks: Vec<&Shared<EndpointRecord>>,
    ) -> Self {
        let is_single = tasks.is_sorted_by(|a, b| a.name == b.name);
        let of_only_slot = is_single.then(|| tasks.iter().copied().cloned().collect());
        tasks.sort_unstable_by_key(|one| one.addr);
        let list = |is_listed: fn(&EndpointRecord) -> bool| {
            let listed = || tasks.iter().filter(|one| is_listed(one));
            let mut all: Vec<_> = listed().map(|one| one.addr).collect();
            all.extend(
                listed()
                    .filter_map(|one| derived_ipv6(desired, network, one.node, one.addr))
                    .map(IpAddr::V6),
            );
            // Only added subnets bring them out of order.
            all.sort();
            all.dedup();
            all
        };
        Members {
            ready: list(|one| one.ready),
            starting: list(|one| one.starting && !one.ready),
            of_only_slot,
        }
    }

    /// Returns the addresses that get new connections, sorted. The members of a database cluster
    /// become ready only by talking to each other, so the starting ones are better than none.
    pub(crate) fn backends(&self) -> &[IpAddr] {
        if self.ready.is_empty() { &self.starting } else { &self.ready }
    }
}

/// The members of every service on a network that has any.
pub(crate) type MembersOfServices = BTreeMap<ServiceId, Members>;

/// The views of the last round. A view that has not changed stays the same object, so that each of
/// the tasks that share it finds that out by comparing pointers.
#[derive(Debug, Default)]
pub struct ViewCache {
    networks: BTreeMap<NetworkId, NetworkView>,
    views: BTreeMap<Vec<NetworkId>, ServiceView>,
    peers: Shared<BTreeMap<NodeId, PeerRecord>>,
    /// What the overlays were computed for.
    here: Option<LocalNode>,
}

/// What tasks see of one network.
#[derive(Debug)]
struct NetworkView {
    source: Source,
    vips: Arc<Vips>,
    names: Names,
    stack_names: StackNames,
    members: MembersOfServices,
    /// The tasks of the services with one slot.
    callers: Callers,
    overlay: Option<CachedOverlay>,
}

/// Everything that the view of a network depends on, apart from which nodes have IPv6.
#[derive(Debug)]
struct Source {
    network: NetworkRecord,
    /// Each service, and true if this node has one of its tasks.
    services: Vec<(ServiceRecord, bool)>,
    endpoints: Vec<Shared<EndpointRecord>>,
}

/// Computes and caches service views.
#[derive(Debug)]
pub(crate) struct ServiceViews<'a> {
    desired: &'a Desired,
    networks: &'a BTreeMap<NetworkId, NetworkRecord>,
    /// The services that have tasks on this node.
    local: BTreeSet<ServiceId>,
    /// The nodes that have got or lost IPv6 since the earlier round.
    changed_nodes: BTreeSet<NodeId>,
    earlier: ViewCache,
    known: ViewCache,
}

impl<'a> ServiceViews<'a> {
    pub(crate) fn new(
        desired: &'a Desired,
        networks: &'a BTreeMap<NetworkId, NetworkRecord>,
    ) -> Self {
        let local = desired.tasks.values().map(|task| task.service).collect();
        let (changed_nodes, earlier, known) = Default::default();
        Self { desired, networks, local, changed_nodes, earlier, known }
    }

    /// Takes what has not changed from an earlier round.
    pub(crate) fn reusing(mut self, mut earlier: ViewCache, here: &LocalNode) -> Self {
        self.known.peers = self.desired.peers.clone();
        if !earlier.peers.is_same(&self.known.peers) {
            let [before, now] = [&earlier.peers, &self.known.peers].map(|peers| {
                BTreeSet::from_iter(peers.iter().filter(|(_, peer)| peer.ipv6).map(|(id, _)| *id))
            });
            self.changed_nodes = &before ^ &now;
        }
        if earlier.here.as_ref() != Some(here) {
            earlier.networks.values_mut().for_each(|view| view.overlay = None);
            earlier.here = Some(here.clone());
        }
        self.known.here = earlier.here.take();
        Self { earlier, ..self }
    }

    /// Returns the place for a network's overlay, which is empty if more than its endpoints have changed.
    pub(crate) fn overlay_of(&mut self, id: NetworkId) -> Option<&mut Option<CachedOverlay>> {
        Some(&mut self.known.networks.get_mut(&id)?.overlay)
    }

    /// Returns the views that were asked for, for the next round.
    pub(crate) fn into_cache(self) -> ViewCache {
        self.known
    }

    /// Returns the view of a task with these links. It differs from that of its neighbours in its
    /// own service:
    ///
    /// - Names that list tasks also have the starting ones, so that replicas find each other.
    /// - While it starts, and for good if its health check mentions the service, the virtual IP
    ///   leads to the task itself, and lists begin with it. A check must not pass because another
    ///   replica answers.
    /// - Otherwise, the virtual IP of a large service comes with a subset of its backends.
    pub(crate) fn of_task(&mut self, task: &Task, links: &[TaskLink]) -> ServiceView {
        let mut view = self.of(links.iter().map(|link| link.network).collect());
        let service = |link: &TaskLink| self.desired.services.get(&(link.network, task.service));
        let vips = links.iter().filter_map(|link| service(link)?.vip);
        let calls_itself = task.is_starting() || task.checks_own_service(vips);
        for link in links {
            let service = service(link).filter(|_| !calls_itself);
            for addr in service.iter().flat_map(|one| virtual_addresses(self.networks, one)) {
                if let Some(ip) = link.port.ips().find(|ip| ip.is_ipv6() == addr.is_ipv6())
                    && let Some(subset) =
                        view.vips.shared.get(&addr).and_then(|vip| vip.subset_for(ip))
                {
                    view.vips.subsets.insert(addr, subset);
                }
            }
        }
        let names =
            || links.iter().filter_map(|link| Some(&self.known.networks.get(&link.network)?.names));
        if !calls_itself && !names().any(|names| names.of_members.contains_key(&task.service)) {
            return view;
        }
        let mut own = Vec::new();
        for link in links {
            own.extend(link.port.ips());
            let service = service(link).filter(|_| calls_itself);
            for addr in service.iter().flat_map(|one| virtual_addresses(self.networks, one)) {
                own.push(addr);
                if let Some(shared) = view.vips.shared.get(&addr) {
                    let itself = Vip { backends: link.port.ips().collect(), ..*shared };
                    view.vips.own.insert(addr, itself);
                }
            }
        }
        let layers = names().flat_map(|names| {
            names.of_members.get(&task.service).into_iter().chain([&names.common])
        });
        view.names = Arc::new(DnsTable::in_order(layers.cloned().collect()).preferring(own));
        view
    }

    /// Lets a name that several stacks use on a network resolve to the service of the task's own.
    pub(crate) fn with_stack_names(
        &self,
        task: &Task,
        links: &[TaskLink],
        table: Arc<DnsTable>,
    ) -> Arc<DnsTable> {
        let Some(stack) = &task.stack else { return table };
        let views = links.iter().filter_map(|link| self.known.networks.get(&link.network));
        let names = views.filter_map(|view| view.stack_names.get(stack.as_str())).flatten();
        table.with_links(names.map(|(alias, name)| (alias.as_str(), name.as_str())))
    }

    /// Lets the names of a service with one replica resolve to that task's own addresses in its table,
    /// so that it can bind to them as under Compose.
    pub(crate) fn with_own_names(
        &self,
        task: &Task,
        links: &[TaskLink],
        table: Arc<DnsTable>,
    ) -> Arc<DnsTable> {
        let (mut names, mut pairs) = (Vec::new(), Vec::new());
        for link in links {
            if let Some(view) = self.known.networks.get(&link.network)
                && view.members.get(&task.service).is_none_or(|it| it.of_only_slot.is_some())
                && let Some(service) = self
                    .desired
                    .services
                    .get(&(link.network, task.service))
                    .filter(|it| it.vip.is_some())
            {
                names.push(service.name.as_str());
                names.extend(service.aliases.iter().map(|alias| alias.as_str()));
                pairs.extend(virtual_addresses(self.networks, service).zip(link.port.ips()));
            }
        }
        table.with_addresses(names.into_iter(), &pairs)
    }

    /// Returns what all tasks on these networks see. A name is answered from the first that has it.
    pub(crate) fn of(&mut self, ids: Vec<NetworkId>) -> ServiceView {
        if let Some(view) = self.known.views.get(&ids) {
            return view.clone();
        }
        ids.iter().for_each(|id| self.add_network(*id));
        let parts: Vec<_> = ids.iter().filter_map(|id| self.known.networks.get(id)).collect();
        let mut shared = match parts.as_slice() {
            [only] => Arc::clone(&only.vips),
            all => Arc::new(all.iter().flat_map(|part| Vips::clone(&part.vips)).collect()),
        };
        let names = parts.iter().map(|part| Arc::clone(&part.names.common)).collect();
        let mut names = Arc::new(DnsTable::in_order(names));
        let mut callers = Arc::new(parts.iter().flat_map(|part| part.callers.clone()).collect());
        if let Some(earlier) = self.earlier.views.get(&ids) {
            reuse(&mut callers, &earlier.vips.callers);
            reuse(&mut shared, &earlier.vips.shared);
            // Names that have not changed are the same objects.
            if names.networks().iter().map(Arc::as_ptr).eq(earlier
                .names
                .networks()
                .iter()
                .map(Arc::as_ptr))
            {
                names = Arc::clone(&earlier.names);
            }
        }
        let view = ServiceView {
            vips: TaskVips { shared, own: Vips::new(), subsets: Vips::new(), callers },
            names,
        };
        self.known.views.insert(ids, view.clone());
        view
    }

    /// Makes the view of a network known. It is only built if its source has changed.
    fn add_network(&mut self, id: NetworkId) {
        let Some(network) =
            self.networks.get(&id).filter(|_| !self.known.networks.contains_key(&id))
        else {
            return;
        };
        let desired = self.desired;
        let services: Vec<_> = services_of(desired, id)
            .map(|one| (one.clone(), self.local.contains(&one.service)))
            .collect();
        let earlier = self.earlier.networks.remove(&id);
        let only_endpoints = earlier.as_ref().map(|it| &it.source).is_some_and(|old| {
            old.network == *network
                && old.services == services
                && old.endpoints.iter().all(|one| !self.changed_nodes.contains(&one.node))
        });
        let view = match earlier {
            Some(earlier)
                if only_endpoints
                    && earlier.source.endpoints.iter().eq(endpoints_of(desired, id)) =>
            {
                earlier
            }
            earlier => {
                let endpoints = endpoints_of(desired, id).cloned().collect();
                self.network_view(
                    Source { network: network.clone(), services, endpoints },
                    earlier,
                    only_endpoints,
                )
            }
        };
        self.known.networks.insert(id, view);
    }

    /// `only_endpoints`: nothing else has changed since the `earlier` view.
    fn network_view(
        &self,
        source: Source,
        mut earlier: Option<NetworkView>,
        only_endpoints: bool,
    ) -> NetworkView {
        let (desired, network) = (self.desired, &source.network);
        let (mut members, mut overlay, mut affected) = (MembersOfServices::new(), None, None);
        if let Some(earlier) = earlier.as_mut().filter(|_| only_endpoints) {
            let changes = affected.insert(Affected::between(
                network,
                &earlier.source.endpoints,
                &source.endpoints,
            ));
            (members, overlay) = (std::mem::take(&mut earlier.members), earlier.overlay.take());
            members.retain(|id, _| !changes.services.contains(id));
            overlay.iter_mut().for_each(|it| it.moved.append(&mut changes.moved));
        }
        let mut changed: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for one in &source.endpoints {
            if affected.as_ref().is_none_or(|it| it.services.contains(&one.service)) {
                changed.entry(one.service).or_default().push(one);
            }
        }
        members.extend(
            changed.into_iter().map(|(id, tasks)| (id, Members::of(desired, network, tasks))),
        );
        let vips = services_of(desired, network.id).flat_map(|service| {
            let mut backends =
                members.get(&service.service).map(Members::backends).unwrap_or_default().to_vec();
            let far = far_addresses(desired, network, service);
            backends.retain(|addr| !far.contains(addr));
            let vip = Vip { scheduler: service.scheduler, backends };
            virtual_addresses(self.networks, service).map(move |addr| (addr, vip.clone()))
        });
        let vips = Arc::new(vips.collect());
        let patched = earlier.as_ref().map(|it| &it.names.common).zip(affected);
        let mut names = dns_records::network_names(
            desired,
            network,
            self.networks,
            &source.endpoints,
            &members,
            &self.local,
            patched,
        );
        if let Some(earlier) = &earlier {
            if !only_endpoints {
                reuse(&mut names.common, &earlier.names.common);
            }
            for (service, own) in &mut names.of_members {
                if let Some(earlier) = earlier.names.of_members.get(service) {
                    reuse(own, earlier);
                }
            }
        }
        let callers = members
            .values()
            .flat_map(|it| it.of_only_slot.iter().flatten())
            .filter_map(|one| {
                let service = desired.services.get(&(network.id, one.service))?;
                Some(
                    addresses(desired, network, one).zip(virtual_addresses(self.networks, service)),
                )
            })
            .flatten()
            .collect();
        let stack_names = match earlier {
            Some(earlier) if only_endpoints => earlier.stack_names,
            Some(_) | None => stack_names::find(source.services.iter().map(|(service, _)| service)),
        };
        NetworkView { source, vips, names, stack_names, members, callers, overlay }
    }
}

/// Returns the addresses of the tasks that a service's virtual IP passes over for nearer ones.
fn far_addresses(
    desired: &Desired,
    network: &NetworkRecord,
    service: &ServiceRecord,
) -> BTreeSet<IpAddr> {
    service
        .prefer
        .iter()
        .flat_map(|prefer| &prefer.far)
        .filter_map(|task| desired.endpoints.get(&(network.id, *task)))
        .flat_map(|endpoint| addresses(desired, network, endpoint))
        .collect()
}

/// Replaces a new object by an earlier one that is equal.
fn reuse<T: Eq>(new: &mut Arc<T>, earlier: &Arc<T>) {
    if new == earlier {
        *new = Arc::clone(earlier);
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
    network.derived_ipv6(addr).filter(|_| desired.peers.get(&node).is_some_and(|peer| peer.ipv6))
}

/// Returns the services of one network.
pub(crate) fn services_of(
    desired: &Desired,
    network: NetworkId,
) -> impl Iterator<Item = &ServiceRecord> {
    desired
        .services
        .range((network, ServiceId::FIRST)..=(network, ServiceId::LAST))
        .map(|(_, service)| service)
}

/// Returns the endpoints of one network.
pub(crate) fn endpoints_of(
    desired: &Desired,
    network: NetworkId,
) -> impl Iterator<Item = &Shared<EndpointRecord>> {
    desired
        .endpoints
        .range((network, TaskId::FIRST)..=(network, TaskId::LAST))
        .map(|(_, endpoint)| endpoint)
}

#[cfg(test)]
#[path = "service_view_tests.rs"]
mod tests;
