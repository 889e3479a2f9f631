//! Computes the overlay networks and task namespaces that this node needs from its assignments.
//! Pure.

use super::service_view::ServiceViews;
pub use super::service_view::ViewCache;
use super::task::gateway::{GatewayPlan, leads_out_by_ipv6};
use super::task::vip::TaskVips;
use super::{mac_of, service_view};
use crate::dns::DnsTable;
use ipnet::{IpNet, Ipv4Net};
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use weft_desired::Desired;
use weft_kernel::netlink::Mac;
use weft_proto::addr::{IngressSlice, Vni};
use weft_proto::assignment::{NetworkRecord, PeerRecord};
use weft_proto::defaults::VXLAN_PORT;
use weft_proto::object::Task;
use weft_proto::{NetworkId, NodeId, Shared, TaskId};

/// Largest number of other nodes that get a copy of a broadcast. The sender's node encrypts each.
const FLOODED_NODES_MAX: usize = 64;

/// This node's identity and underlay.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LocalNode {
    /// This node.
    pub node: NodeId,
    /// Address at which it receives VXLAN packets.
    pub data_addr: IpAddr,
    /// Largest inner packet of VXLAN on the underlay, in bytes.
    pub mtu: u32,
    /// UDP port of VXLAN on the underlay.
    pub port: u16,
    /// WireGuard tunnel that carries encrypted networks, or the reason for having none.
    pub tunnel: Result<Tunnel, String>,
}

/// Encrypted tunnel between nodes, as overlay networks see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tunnel {
    /// This node's address in it.
    pub local: IpAddr,
    /// Largest inner packet of VXLAN in the tunnel, in bytes.
    pub mtu: u32,
    /// The nodes' addresses in it.
    pub nodes: BTreeMap<NodeId, IpAddr>,
}

/// Endpoint of a task on a network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Port {
    /// Its address.
    pub ip: IpAddr,
    /// Its IPv6 address on a dual-stack network.
    pub ip6: Option<Ipv6Addr>,
    /// Its Ethernet address.
    pub mac: Mac,
}

impl Port {
    /// Returns its addresses of both families.
    pub fn ips(&self) -> impl Iterator<Item = IpAddr> {
        [self.ip].into_iter().chain(self.ip6.map(IpAddr::V6))
    }
}

/// A task on another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remote {
    /// Its Ethernet address.
    pub mac: Mac,
    /// Address at which its node receives VXLAN packets.
    pub node: IpAddr,
}

/// A network on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overlay {
    /// Identifier of the network.
    pub id: NetworkId,
    /// VXLAN network identifier.
    pub vni: Vni,
    /// True if its outer packets go through the encrypted tunnel, and nowhere else.
    pub encrypted: bool,
    /// Source of the outer packets.
    pub local: IpAddr,
    /// UDP port of the outer packets.
    pub port: u16,
    /// Largest packet in bytes.
    pub mtu: u32,
    /// Endpoints of local tasks.
    pub ports: BTreeMap<TaskId, Port>,
    /// Endpoints on other nodes, by each of their addresses.
    pub remotes: Shared<BTreeMap<IpAddr, Remote>>,
    /// Nodes that have these endpoints.
    pub nodes: BTreeSet<NodeId>,
    /// Addresses of the nodes that get the broadcast and multicast of local tasks.
    pub flooded: BTreeSet<IpAddr>,
}

/// An overlay of an earlier round.
#[derive(Debug)]
pub(crate) struct CachedOverlay {
    overlay: Overlay,
    /// Whether a local task broadcast.
    floods: bool,
    /// The addresses that have come, gone or moved since.
    pub(crate) moved: BTreeSet<IpAddr>,
}

/// A link of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskLink {
    /// Network that it connects to.
    pub network: NetworkId,
    /// `eth<index>`: the order of the networks in the task's spec. In a standalone container it is
    /// `weft<index>` with the network's VNI, since networks come and go while the container runs.
    pub index: usize,
    /// Addresses, each with the subnet reached by this link.
    pub addresses: Vec<IpNet>,
    /// The IPv4 subnets of the network that its address is not in.
    pub other_subnets: Vec<IpNet>,
    /// The same endpoint, as the network sees it.
    pub port: Port,
    /// Largest packet in bytes.
    pub mtu: u32,
}

impl TaskLink {
    /// Returns the address from which it reaches `to`; `None` if that is not on its network.
    pub fn source_for(&self, to: IpAddr) -> Option<IpAddr> {
        let own = self.addresses.iter().find(|net| net.contains(&to)).map(IpNet::addr);
        own.or_else(|| {
            self.other_subnets.iter().any(|net| net.contains(&to)).then_some(self.port.ip)
        })
    }
}

/// A task's namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskNet {
    /// The task.
    pub id: TaskId,
    /// Its links.
    pub links: Vec<TaskLink>,
    /// Services that it can reach on its networks.
    pub services: ServiceView,
    /// True if it may resolve names outside the cluster, i.e. unless all its networks are internal.
    pub resolves_external: bool,
    /// Upstream resolvers for these names; if empty, those of the node.
    pub dns_servers: Vec<IpAddr>,
    /// True for a standalone container: its engine made the namespace, and resolves other names.
    pub standalone: bool,
    /// True if its programs may set firewall rules in the namespace. It then starts with IPv4 forwarding
    /// on, as a VPN server does under Docker, and its lookups take its routes.
    pub own_firewall: bool,
    /// Its router to the outside; `None` if it has a link to the routing mesh itself.
    pub gateway: Option<GatewayPlan>,
}

/// Services that a task can reach. Tasks on the same networks share the view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ServiceView {
    /// Virtual IPs, each with the backends that accept new connections.
    pub vips: TaskVips,
    /// Names that it can resolve.
    pub names: Arc<DnsTable>,
}

/// Networks and task namespaces that this node needs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeNetworks {
    /// Networks with at least one task here.
    pub overlays: BTreeMap<NetworkId, Overlay>,
    /// Known active tasks, or the reason why one cannot be connected yet.
    pub tasks: BTreeMap<TaskId, Result<TaskNet, NotReady>>,
}

/// Reason why a task cannot be connected yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotReady {
    /// The allocator gave it no address.
    #[error("the task has no address on network {0} yet")]
    Address(NetworkId),
    /// No manager has sent the network.
    #[error("network {0} is not known on this node yet")]
    Network(NetworkId),
    /// An address outside its network.
    #[error("address {1} is not part of network {0}")]
    Foreign(NetworkId, IpAddr),
    /// The network is encrypted and this node cannot encrypt. It then drops the network's traffic
    /// instead of sending it in clear text.
    #[error("network {0} is encrypted, and this node cannot encrypt: {1}")]
    Encrypted(NetworkId, String),
}

/// Computes the needs of `tasks` on `networks`, given the endpoints and services of `desired`.
///
/// Tasks and networks are passed separately from `desired`, because a task that is still stopping
/// needs its network even when the cluster has deleted both. `cache` does not affect the result.
pub fn node_networks(
    here: &LocalNode,
    tasks: &BTreeMap<TaskId, Task>,
    networks: &BTreeMap<NetworkId, NetworkRecord>,
    desired: &Desired,
    cache: &mut ViewCache,
) -> NodeNetworks {
    let mut wanted = NodeNetworks::default();
    let mut views = ServiceViews::new(desired, networks).reusing(std::mem::take(cache), here);
    let mut ports: BTreeMap<NetworkId, BTreeMap<TaskId, Port>> = BTreeMap::new();
    for task in tasks.values() {
        let net = links(here, task, networks, desired).map(|links| TaskNet {
            gateway: gateway(here, task, &links, networks, desired),
            ..task_net(task, links, networks, &mut views)
        });
        for link in net.iter().flat_map(|net| &net.links) {
            ports.entry(link.network).or_default().insert(task.id, link.port);
        }
        wanted.tasks.insert(task.id, net);
    }
    for (id, ports) in ports {
        let (Some(network), Some(cached)) = (networks.get(&id), views.overlay_of(id)) else {
            continue;
        };
        let Ok(tunnel) = tunnel_for(here, network) else { continue };
        // Only the broadcast and multicast of tasks cross nodes.
        let floods = ports
            .keys()
            .any(|task| matches!(wanted.tasks.get(task), Some(Ok(net)) if !net.standalone));
        let overlay =
            match cached.take().filter(|old| old.overlay.ports == ports && old.floods == floods) {
                Some(old) if old.moved.is_empty() => old.overlay,
                old => overlay(here, tunnel, network, desired, ports, floods, old),
            };
        wanted.overlays.insert(id, overlay.clone());
        *cached = Some(CachedOverlay { overlay, floods, moved: BTreeSet::new() });
    }
    *cache = views.into_cache();
    wanted
}

/// Returns the tunnel that carries a network's outer packets; `None` for the underlay itself.
fn tunnel_for<'a>(
    here: &'a LocalNode,
    network: &NetworkRecord,
) -> Result<Option<&'a Tunnel>, NotReady> {
    match &here.tunnel {
        _ if !network.encrypted => Ok(None),
        Ok(tunnel) => Ok(Some(tunnel)),
        Err(why) => Err(NotReady::Encrypted(network.id, why.clone())),
    }
}

fn overlay(
    here: &LocalNode,
    tunnel: Option<&Tunnel>,
    network: &NetworkRecord,
    desired: &Desired,
    ports: BTreeMap<TaskId, Port>,
    floods: bool,
    old: Option<CachedOverlay>,
) -> Overlay {
    let elsewhere = service_view::endpoints_of(desired, network.id)
        .filter(|endpoint| endpoint.node != here.node);
    let (mut remotes, moved) =
        old.map(|old| (old.overlay.remotes, Some(old.moved))).unwrap_or_default();
    moved.iter().flatten().for_each(|ip| _ = remotes.remove(ip));
    let local: BTreeSet<_> = ports.values().map(|port| port.mac).collect();
    let mut nodes = BTreeSet::new();
    for endpoint in elsewhere {
        nodes.insert(endpoint.node);
        if moved.as_ref().is_some_and(|moved| !moved.contains(&endpoint.addr)) {
            continue;
        }
        let to = match tunnel {
            None => Some(endpoint.node_data_addr),
            // A node without an address in the tunnel is not reached at all.
            Some(tunnel) => tunnel.nodes.get(&endpoint.node).copied(),
        };
        let mac = mac_of(endpoint.addr);
        let ips =
            service_view::addresses(desired, network, endpoint).filter(|_| !local.contains(&mac));
        remotes.extend(ips.filter_map(|ip| Some((ip, Remote { mac, node: to? }))));
    }
    let flooded = remotes
        .values()
        .filter(|_| floods && nodes.len() <= FLOODED_NODES_MAX)
        .map(|remote| remote.node)
        .collect();
    Overlay {
        id: network.id,
        vni: network.vni,
        encrypted: network.encrypted,
        local: tunnel.map_or(here.data_addr, |tunnel| tunnel.local),
        // The default port is always free inside the tunnel.
        port: tunnel.map_or(here.port, |_| VXLAN_PORT),
        mtu: tunnel.map_or(here.mtu, |tunnel| tunnel.mtu),
        ports,
        remotes,
        nodes,
        flooded,
    }
}

fn links(
    here: &LocalNode,
    task: &Task,
    networks: &BTreeMap<NetworkId, NetworkRecord>,
    desired: &Desired,
) -> Result<Vec<TaskLink>, NotReady> {
    let attached = task.spec.networks.iter().enumerate();
    attached
        .map(|(index, attached)| {
            let id = attached.id;
            let ip = *task.addresses.get(&id).ok_or(NotReady::Address(id))?;
            let network = networks.get(&id).ok_or(NotReady::Network(id))?;
            let tunnel = tunnel_for(here, network)?;
            let subnets = network.subnets();
            let (own, other_subnets): (Vec<_>, _) =
                subnets.allocated().partition(|net| net.contains(&ip));
            if own.is_empty() {
                return Err(NotReady::Foreign(id, ip));
            }
            let port = Port {
                ip,
                ip6: service_view::derived_ipv6(desired, network, here.node, ip),
                mac: mac_of(ip),
            };
            Ok(TaskLink {
                network: id,
                index: if task.standalone.is_some() { network.vni.get() as usize } else { index },
                addresses: port.ips().filter_map(|ip| subnets.with_prefix(ip)).collect(),
                other_subnets,
                port,
                mtu: tunnel.map_or(here.mtu, |tunnel| tunnel.mtu),
            })
        })
        .collect()
}

fn gateway(
    here: &LocalNode,
    task: &Task,
    links: &[TaskLink],
    networks: &BTreeMap<NetworkId, NetworkRecord>,
    desired: &Desired,
) -> Option<GatewayPlan> {
    super::task::has_gateway(task).then(|| {
        let may_leave_by_ipv6 = |link: &TaskLink| {
            networks.get(&link.network).is_some_and(|it| leads_out_by_ipv6(it, task))
        };
        let slices = desired.peers.values().flat_map(PeerRecord::slices).map(IngressSlice::net);
        let mtu = here.tunnel.as_ref().map_or(here.mtu, |tunnel| tunnel.mtu);
        GatewayPlan::new(links, may_leave_by_ipv6, Ipv4Net::aggregate(&slices.collect()), mtu)
    })
}

fn task_net(
    task: &Task,
    links: Vec<TaskLink>,
    networks: &BTreeMap<NetworkId, NetworkRecord>,
    views: &mut ServiceViews<'_>,
) -> TaskNet {
    let mut known = links.iter().filter_map(|link| networks.get(&link.network));
    let mut net = TaskNet {
        id: task.id,
        // The engine decides that for a standalone container, which may have other networks.
        resolves_external: task.standalone.is_some()
            || links.is_empty()
            || known.any(|network| !network.internal),
        services: views.of_task(task, &links),
        links,
        dns_servers: task.spec.options.dns.servers.clone(),
        standalone: task.standalone.is_some(),
        own_firewall: super::task::may_have_firewall(task),
        gateway: None,
    };
    if task.stack.is_none() {
        net.services.vips.callers = Arc::default();
    }
    let names = views.with_stack_names(task, &net.links, net.services.names);
    net.services.names =
        views.with_own_names(task, &net.links, names).with_links(task.spec.links());
    net
}

#[cfg(test)]
mod tests {
    use super::super::task::vip::{Vip, Vips};
    use super::*;
    use crate::fixture::{Cluster, data_addr, ip, network, node};

    fn wanted_of(cluster: &Cluster) -> NodeNetworks {
        let here = LocalNode {
            node: node(1),
            data_addr: data_addr(1),
            mtu: 1450,
            port: 7789,
            tunnel: Err("no tunnels in this test".to_owned()),
        };
        wanted_at(&here, cluster)
    }

    fn wanted_at(here: &LocalNode, cluster: &Cluster) -> NodeNetworks {
        let desired = &cluster.desired;
        node_networks(here, &desired.tasks, &desired.networks, desired, &mut ViewCache::default())
    }

    fn cluster() -> Cluster {
        let mut cluster = Cluster::of(&[
            ("ask.1", 1, &[(2, "10.5.2.2"), (1, "10.5.1.2")]),
            ("web.1", 1, &[(1, "10.5.1.3")]),
            ("web.2", 2, &[(1, "10.5.1.4")]),
            ("far.1", 2, &[(3, "10.5.3.2")]),
        ]);
        cluster.serve("web", 1, Some("10.5.1.100"));
        cluster.serve("far", 3, Some("10.5.3.100"));
        cluster
    }

    #[test]
    fn an_overlay_exists_for_local_tasks_and_lists_remote_endpoints() {
        let wanted = wanted_of(&cluster());
        let elsewhere = Remote { mac: mac_of(ip("10.5.1.4")), node: data_addr(2) };
        let ids: Vec<_> = wanted.overlays.keys().copied().collect();
        assert_eq!(ids, [network(1), network(2)]);
        let overlay = &wanted.overlays[&network(1)];
        assert_eq!(overlay.ports.len(), 2);
        assert_eq!(*overlay.remotes, BTreeMap::from([(ip("10.5.1.4"), elsewhere)]));
    }

    #[test]
    fn links_follow_the_order_of_the_spec() {
        let cluster = cluster();
        let wanted = wanted_of(&cluster);
        let task = wanted.tasks[&cluster.task("ask.1")].clone().unwrap();
        let links: Vec<_> =
            task.links.iter().map(|link| (link.index, link.addresses[0].to_string())).collect();
        assert_eq!(links, [(0, "10.5.2.2/24".to_owned()), (1, "10.5.1.2/24".to_owned())]);
    }

    #[test]
    fn a_task_sees_the_services_of_its_networks_and_only_ready_backends() {
        let mut cluster = cluster();
        cluster.endpoint("web.1").ready = false;
        let wanted = wanted_of(&cluster);
        let task = wanted.tasks[&cluster.task("ask.1")].clone().unwrap();
        let vip = Vip { backends: vec![ip("10.5.1.4")], ..Vip::default() };
        let seen = Vips::from([(ip("10.5.1.100"), vip)]);
        assert_eq!(*task.services.vips.shared, seen);
        assert!(task.resolves_external);
    }

    #[test]
    fn a_task_can_have_custom_resolvers() {
        let mut cluster = cluster();
        let task = cluster.task("web.1");
        let own = vec![ip("192.0.2.53")];
        let spec = &mut cluster.desired.tasks.get_mut(&task).unwrap().spec;
        spec.options.dns.servers.clone_from(&own);
        let wanted = wanted_of(&cluster);
        assert_eq!(wanted.tasks[&task].as_ref().unwrap().dns_servers, own);
    }

    #[test]
    fn a_task_that_is_not_ready_has_a_reason_and_blocks_no_other() {
        let mut cluster = cluster();
        let lost = cluster.task("ask.1");
        let task = cluster.desired.tasks.get_mut(&lost).unwrap();
        task.addresses.remove(&network(2));
        let wanted = wanted_of(&cluster);
        assert_eq!(wanted.tasks[&lost], Err(NotReady::Address(network(2))));
        assert!(wanted.tasks[&cluster.task("web.1")].is_ok());
        assert!(!wanted.overlays.contains_key(&network(2)));
    }

    #[test]
    fn nothing_of_an_encrypted_network_is_carried_in_clear_text() {
        let mut cluster = cluster();
        let record = cluster.desired.networks.get_mut(&network(1)).unwrap();
        record.encrypted = true;
        let wanted = wanted_of(&cluster);
        for task in ["ask.1", "web.1"] {
            let task = cluster.task(task);
            let why = "no tunnels in this test".to_owned();
            assert_eq!(wanted.tasks[&task], Err(NotReady::Encrypted(network(1), why)));
        }
        assert!(wanted.overlays.is_empty(), "{:?}", wanted.overlays);
    }

    #[test]
    fn only_encrypted_networks_use_the_tunnel_addresses_and_mtu() {
        let mut cluster = cluster();
        let record = cluster.desired.networks.get_mut(&network(1)).unwrap();
        record.encrypted = true;
        let here = LocalNode {
            node: node(1),
            data_addr: data_addr(1),
            mtu: 1450,
            port: 7789,
            tunnel: Ok(Tunnel {
                local: ip("169.254.0.1"),
                mtu: 1390,
                nodes: BTreeMap::from([(node(2), ip("169.254.0.2"))]),
            }),
        };
        let wanted = wanted_at(&here, &cluster);
        let (one, two) = (&wanted.overlays[&network(1)], &wanted.overlays[&network(2)]);
        assert_eq!((one.local, one.mtu), (ip("169.254.0.1"), 1390));
        let nodes: Vec<_> = one.remotes.values().map(|remote| remote.node).collect();
        assert_eq!(nodes, [ip("169.254.0.2")]);
        assert_eq!((two.local, two.mtu), (data_addr(1), 1450));
        assert_eq!((one.port, two.port), (VXLAN_PORT, 7789));
        let task = wanted.tasks[&cluster.task("ask.1")].clone().unwrap();
        let mtus: Vec<_> = task.links.iter().map(|link| link.mtu).collect();
        assert_eq!(mtus, [1450, 1390]);
        // A node without an address in the tunnel is not reached by another path.
        let here = LocalNode {
            tunnel: here.tunnel.map(|tunnel| Tunnel { nodes: BTreeMap::new(), ..tunnel }),
            ..here
        };
        let wanted = wanted_at(&here, &cluster);
        assert!(wanted.overlays[&network(1)].remotes.is_empty());
    }

    #[test]
    fn a_task_has_an_ipv6_address_where_its_network_and_its_node_have_them() {
        let mut cluster = cluster();
        let record = cluster.desired.networks.get_mut(&network(1)).unwrap();
        record.subnet6 = Some("fd05:1::/64".parse().unwrap());
        let ips = |cluster: &Cluster| {
            let wanted = wanted_of(cluster);
            let task = wanted.tasks[&cluster.task("ask.1")].clone().unwrap();
            let link = task.links[1].clone();
            let own = link.addresses.iter().map(ToString::to_string);
            let seen: Vec<_> = task.services.vips.shared[&ip("10.5.1.100")].backends.clone();
            let elsewhere =
                wanted.overlays[&network(1)].remotes.keys().copied().collect::<Vec<_>>();
            (own.collect::<Vec<_>>(), seen.len(), elsewhere)
        };
        let (own, seen, elsewhere) = ips(&cluster);
        assert_eq!((own.len(), seen, elsewhere.len()), (1, 2, 1), "no node has");
        cluster.with_ipv6(&[1, 2]);
        let (own, seen, elsewhere) = ips(&cluster);
        assert_eq!(own, ["10.5.1.2/24", "fd05:1::2/64"]);
        assert_eq!(seen, 4);
        assert_eq!(elsewhere, [ip("10.5.1.4"), ip("fd05:1::4")]);
        cluster.with_ipv6(&[1]);
        assert_eq!(ips(&cluster).2, [ip("10.5.1.4")]);
    }

    #[test]
    fn a_task_keeps_its_address_and_reaches_the_other_subnets_of_its_network() {
        let mut cluster = cluster();
        let record = cluster.desired.networks.get_mut(&network(1)).unwrap();
        record.added_subnets = vec!["10.9.0.0/23".parse().unwrap()];
        let new = cluster.task("web.1");
        let task = cluster.desired.tasks.get_mut(&new).unwrap();
        task.addresses.insert(network(1), ip("10.9.1.7"));
        let wanted = wanted_of(&cluster);
        let link = |task| {
            let link = wanted.tasks[&task].clone().unwrap().links.pop().unwrap();
            format!("{:?} {:?}", link.addresses, link.other_subnets)
        };
        assert_eq!(link(cluster.task("ask.1")), "[10.5.1.2/24] [10.9.0.0/23]");
        assert_eq!(link(new), "[10.9.1.7/23] [10.5.1.0/24]");
    }

    #[test]
    fn an_address_outside_its_network_is_rejected() {
        let mut cluster = cluster();
        let task = cluster.task("web.1");
        let stray = cluster.desired.tasks.get_mut(&task).unwrap();
        stray.addresses.insert(network(1), ip("192.0.2.1"));
        let refused = NotReady::Foreign(network(1), ip("192.0.2.1"));
        assert_eq!(wanted_of(&cluster).tasks[&task], Err(refused));
    }
}
