//! Computes the wanted state of the routing mesh on this node from the node's assignments. Pure.

mod changes;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddrV4};

use ipnet::{IpNet, Ipv4Net};
use weft_proto::addr::{IngressSlice, NodeNumber};
use weft_proto::assignment::{Backend, PeerRecord};
use weft_proto::defaults::{CONTROL_PORT, DOCKER_TLS_PORT, VXLAN_PORT};
use weft_proto::ipv6::MESH;
use weft_proto::object::Task;
use weft_proto::spec::{NodeAccess, Protocol};
use weft_proto::{NodeId, TaskId};

use crate::task::gateway::may_call_by_ipv6;
use weft_desired::Desired;

/// Docker's usual port for its API without TLS, whose clients are root on the node.
const DOCKER_PLAIN_PORT: u16 = 2375;

/// Wanted state of the routing mesh on this node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mesh {
    /// This node's number.
    pub(super) number: NodeNumber,
    /// First range of the mesh's address pool.
    pub(super) pool: Ipv4Net,
    /// This node's first slice, which has its own addresses.
    pub(super) slice: IngressSlice,
    /// The slices that nodes got after their first, each node's in that order.
    pub(super) further: BTreeMap<NodeNumber, Vec<IngressSlice>>,
    /// The slices of all nodes: the only part of the pool that the mesh takes from the host.
    pub(super) slices: BTreeSet<Ipv4Net>,
    /// The other nodes.
    pub(super) peers: BTreeMap<NodeNumber, Peer>,
    /// Published ports and their backends.
    pub(super) ports: BTreeMap<(Protocol, u16), Vec<SocketAddrV4>>,
    /// Published ports that are restricted to the addresses in some networks.
    pub(super) restricted: BTreeMap<(Protocol, u16), Vec<IpNet>>,
    /// True if all nodes take over the published ports.
    pub(super) published_everywhere: bool,
    /// Ports of HTTP routes, if this node serves any.
    http: BTreeSet<u16>,
    /// This node's own addresses, without loopback.
    pub(super) own: BTreeSet<IpAddr>,
    /// This node's tasks, by their offset in its slices.
    pub(super) tasks: BTreeMap<u16, TaskEndpoint>,
    /// Addresses of all nodes. Tasks without access to them reach only published ports there.
    pub(super) nodes: BTreeSet<IpAddr>,
    /// Ports that single nodes serve to outside clients, with each of their addresses.
    pub(super) public: BTreeSet<(IpAddr, (Protocol, u16))>,
    /// Ports that the daemon of any node listens on, except that of health checks and metrics.
    control: BTreeSet<(Protocol, u16)>,
    /// Slices of the nodes whose tasks have IPv6 addresses.
    pub(super) with_ipv6: BTreeSet<Ipv4Net>,
    /// True if other nodes and clients reach this node by IPv6.
    pub(super) reached_by_ipv6: bool,
    /// UDP port of unencrypted VXLAN packets, the same on every node.
    pub(super) vxlan_port: u16,
}

/// Another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Peer {
    /// Address at which the node receives VXLAN packets.
    pub(super) data_addr: IpAddr,
    /// The node's first slice of the pool.
    pub(super) slice: IngressSlice,
}

/// Task's endpoint in the mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TaskEndpoint {
    /// The task.
    pub(super) task: TaskId,
    /// Its address.
    pub(super) addr: Ipv4Addr,
    /// True if the task may open connections to the outside.
    pub(super) egress: bool,
    /// False if it opens no connection by IPv6. It still answers IPv6 clients.
    pub(super) calls_by_ipv6: bool,
    /// The nodes whose programs it may connect to.
    pub(super) node_access: NodeAccess,
}

/// Reasons why this node has no mesh yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum NoMesh {
    #[error("the cluster has not given this node a number in the routing mesh yet")]
    NoNumber,
    #[error("the ingress pool {pool} is too small for node number {number}")]
    PoolTooSmall { pool: Ipv4Net, number: NodeNumber },
}

impl Mesh {
    /// Computes the mesh of node `me` with the tasks in `active`; `own` are the host's own
    /// addresses. Also returns the tasks that cannot be part of it, with the reason.
    pub(super) fn of(
        desired: &Desired,
        me: NodeId,
        own: &[IpAddr],
        active: &BTreeSet<TaskId>,
    ) -> Result<(Mesh, BTreeMap<TaskId, String>), NoMesh> {
        let this = desired.peers.get(&me).ok_or(NoMesh::NoNumber)?;
        let (pool, number) = (this.ingress_pool, this.number);
        let slice = this.slices().next().ok_or(NoMesh::PoolTooSmall { pool, number })?;
        let peers = desired.peers.values().filter(|peer| peer.node != me).filter_map(|peer| {
            let slice = peer.slices().next()?;
            let data_addr = peer.data_addr;
            Some((peer.number, Peer { data_addr, slice }))
        });
        let addresses = node_addresses(desired).into_iter();
        let slices: BTreeSet<_> =
            desired.peers.values().flat_map(PeerRecord::slices).map(IngressSlice::net).collect();
        // Ports are never published on mesh addresses, including this node's own.
        let in_mesh = |addr: &IpAddr| match addr {
            IpAddr::V4(addr) => slices.contains(&Ipv4Net::new_assert(*addr, 24).trunc()),
            IpAddr::V6(addr) => MESH.contains(addr),
        };
        let nodes = addresses.chain(own.iter().copied()).filter(|node| !in_mesh(node));
        let mut global = own.iter().filter_map(|addr| match addr {
            IpAddr::V4(_) => None,
            IpAddr::V6(addr) => Some(addr),
        });
        let with_ipv6 = desired.peers.values().filter(|peer| peer.ipv6);
        // The cluster's own ports on every node: publishing them would cut the node off.
        let mut reserved = BTreeSet::from([
            (Protocol::Udp, this.data_ports.vxlan),
            (Protocol::Udp, this.data_ports.wireguard),
            (Protocol::Tcp, CONTROL_PORT),
        ]);
        let managers = desired.managers.iter();
        reserved.extend(managers.map(|addr| (Protocol::Tcp, addr.port())));
        let published = || {
            desired
                .published
                .values()
                .filter(|port| !reserved.contains(&(port.protocol, port.port)))
        };
        let restricted = published().filter_map(|port| {
            let nets = [&[port.address?], port.more_addresses.as_slice()].concat();
            Some(((port.protocol, port.port), nets))
        });
        let ports = published().map(|port| {
            let backend = |to: &Backend| SocketAddrV4::new(to.addr, to.port);
            let backends = port.backends.iter().map(backend).collect();
            ((port.protocol, port.port), backends)
        });
        let docker =
            desired.peers.values().filter_map(|peer| peer.docker_port).chain(
                desired.node_addresses.values().flat_map(|block| &block.docker_ports).copied(),
            );
        let control = reserved.iter().copied().chain(docker.map(|port| (Protocol::Tcp, port)));
        let mut mesh = Mesh {
            number,
            pool,
            slice,
            further: further_slices(desired),
            peers: peers.collect(),
            ports: ports.collect(),
            restricted: restricted.collect(),
            published_everywhere: !desired.has_ingress_nodes(),
            http: desired.http_ports().into_iter().flatten().collect(),
            own: own.iter().copied().collect(),
            tasks: BTreeMap::new(),
            nodes: nodes.collect(),
            public: public_ports(desired),
            control: control.collect(),
            with_ipv6: with_ipv6.flat_map(PeerRecord::slices).map(IngressSlice::net).collect(),
            reached_by_ipv6: global
                .any(|addr| !addr.is_unicast_link_local() && !MESH.contains(addr)),
            vxlan_port: this.data_ports.vxlan,
            slices,
        };
        let problems = mesh.add_tasks(desired, active);
        Ok((mesh, problems))
    }

    /// Returns the fewest networks that cover exactly the slices of all nodes.
    pub(super) fn routed(&self) -> Vec<Ipv4Net> {
        Ipv4Net::aggregate(&self.slices.iter().copied().collect())
    }

    /// Lists the slices of this node.
    pub(super) fn own_slices(&self) -> impl Iterator<Item = Ipv4Net> {
        self.slices_of(self.number, self.slice)
    }

    /// Lists the slices of the node with this number and first slice.
    pub(super) fn slices_of(
        &self,
        number: NodeNumber,
        first: IngressSlice,
    ) -> impl Iterator<Item = Ipv4Net> {
        let further = self.further.get(&number).into_iter().flatten().copied();
        [first].into_iter().chain(further).map(IngressSlice::net)
    }

    /// Returns the other node that has an address.
    pub(super) fn peer_with(&self, addr: Ipv4Addr) -> Option<(&NodeNumber, &Peer)> {
        self.peers.iter().find(|(number, peer)| {
            self.slices_of(**number, peer.slice).any(|slice| slice.contains(&addr))
        })
    }

    /// Returns true if this node's mesh is dual-stack.
    pub(super) fn has_ipv6(&self) -> bool {
        self.with_ipv6.contains(&self.slice.net())
    }

    /// Returns the backends of a port that are reached by IPv6, each at the IPv6 address derived
    /// from its IPv4 address.
    pub(super) fn ipv6_backends(&self, backends: &[SocketAddrV4]) -> Vec<SocketAddrV4> {
        let able = |to: &&SocketAddrV4| {
            let slice = Ipv4Net::new(*to.ip(), 24).map(|net| net.trunc());
            self.has_ipv6() && slice.is_ok_and(|slice| self.with_ipv6.contains(&slice))
        };
        backends.iter().filter(able).copied().collect()
    }

    /// Returns the ports where tasks reach HTTP routes. One that is published belongs to its service.
    pub(super) fn http(&self) -> impl Iterator<Item = (Protocol, u16)> {
        self.http
            .iter()
            .map(|port| (Protocol::Tcp, *port))
            .filter(|port| !self.ports.contains_key(port))
    }

    /// Returns the ports of nodes that no task may reach. Docker and Swarm mode may run beside the
    /// cluster, so their usual ports are among them, unless a service publishes one.
    pub(super) fn control_ports(&self) -> impl Iterator<Item = (Protocol, u16)> {
        let usual = [
            (Protocol::Tcp, DOCKER_PLAIN_PORT),
            (Protocol::Tcp, DOCKER_TLS_PORT),
            (Protocol::Udp, VXLAN_PORT),
        ]
        .into_iter();
        self.control.iter().copied().chain(usual.filter(|port| !self.ports.contains_key(port)))
    }

    /// Returns the addresses at which this node serves restricted ports.
    pub(super) fn restricted_addresses(&self) -> impl Iterator<Item = ((Protocol, u16), IpAddr)> {
        self.restricted.iter().flat_map(|(port, nets)| {
            // The networks may overlap.
            let all: BTreeSet<_> =
                nets.iter().flat_map(|net| addresses_in(&self.own, *net)).collect();
            all.into_iter().map(|addr| (*port, addr))
        })
    }

    /// Replaces the other nodes' addresses by those inside the encrypted tunnel, and drops nodes
    /// that have none.
    pub(super) fn reach_through_tunnel(
        &mut self,
        desired: &Desired,
        nodes: &BTreeMap<NodeId, IpAddr>,
    ) {
        let reached: BTreeMap<_, _> = desired
            .peers
            .values()
            .filter_map(|peer| Some((peer.number, *nodes.get(&peer.node)?)))
            .collect();
        self.peers.retain(|number, peer| {
            let to = reached.get(number);
            peer.data_addr = to.copied().unwrap_or(peer.data_addr);
            to.is_some()
        });
    }

    fn add_tasks(
        &mut self,
        desired: &Desired,
        active: &BTreeSet<TaskId>,
    ) -> BTreeMap<TaskId, String> {
        let mut problems = BTreeMap::new();
        for task in active.iter().filter_map(|id| desired.tasks.get(id)) {
            let Some(addr) = task.ingress_addr else {
                continue;
            };
            let Some(offset) = self.offset_of(addr) else {
                let slices: Vec<_> = self.own_slices().map(|slice| slice.to_string()).collect();
                let slices = slices.join(" or ");
                let problem =
                    format!("its ingress address {addr} is not a task address of {slices}");
                problems.insert(task.id, problem);
                continue;
            };
            let egress = may_egress(task, desired);
            // Internal networks stay internal.
            let node_access =
                if egress { task.spec.options.granted_node_access } else { NodeAccess::None };
            let calls_by_ipv6 = may_call_by_ipv6(task, desired);
            let port = TaskEndpoint { task: task.id, addr, egress, calls_by_ipv6, node_access };
            if let Some(first) = self.tasks.get(&offset) {
                let problem = format!("its ingress address {addr} is also {}'s", first.task);
                problems.insert(task.id, problem);
            } else {
                self.tasks.insert(offset, port);
            }
        }
        problems
    }

    /// Counts through this node's slices. It names a task's link, and stays the same when the node
    /// gets another slice.
    fn offset_of(&self, addr: Ipv4Addr) -> Option<u16> {
        let [.., host] = addr.octets();
        let slice = self.own_slices().position(|slice| slice.contains(&addr))?;
        let offset = u16::from_be_bytes([slice.try_into().ok()?, host]);
        IngressSlice::TASK_OFFSETS.contains(&host).then_some(offset)
    }
}

fn public_ports(desired: &Desired) -> BTreeSet<(IpAddr, (Protocol, u16))> {
    let mut all = BTreeSet::new();
    let of_mesh: Vec<_> = desired.peers.values().flat_map(|peer| &peer.mesh_ports).collect();
    for peer in desired.peers.values() {
        let of_mesh = if peer.no_ingress { &[] } else { &of_mesh[..] };
        for port in peer.public_ports.iter().chain(of_mesh.iter().copied()) {
            let ipv4 = peer.ipv4_addrs.iter().copied().map(IpAddr::V4);
            let ipv6 = peer.ipv6_addrs.iter().copied().map(IpAddr::V6);
            all.extend(ipv4.chain(ipv6).chain([peer.data_addr]).map(|addr| (addr, *port)));
        }
    }
    all
}

fn further_slices(desired: &Desired) -> BTreeMap<NodeNumber, Vec<IngressSlice>> {
    let of = |peer: &PeerRecord| (peer.number, peer.slices().skip(1).collect::<Vec<_>>());
    desired.peers.values().map(of).filter(|(_, slices)| !slices.is_empty()).collect()
}

/// Returns the node's addresses, loopback included, that are in a network.
pub(super) fn addresses_in<'own>(
    own: impl IntoIterator<Item = &'own IpAddr>,
    net: IpNet,
) -> impl Iterator<Item = IpAddr> {
    let loopback = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()];
    own.into_iter().copied().chain(loopback).filter(move |addr| net.contains(addr))
}

/// Returns the addresses of all nodes, including those that are no peers.
fn node_addresses(desired: &Desired) -> Vec<IpAddr> {
    let (peers, blocks) = (desired.peers.values(), desired.node_addresses.values());
    let mut all: Vec<IpAddr> = peers.clone().map(|peer| peer.data_addr).collect();
    all.extend(blocks.clone().flat_map(|block| &block.data_addrs).copied());
    let reported: Vec<IpAddr> = if desired.has_ingress_nodes() {
        blocks.flat_map(|block| &block.other_addrs).copied().collect()
    } else {
        let ipv4 = peers.clone().flat_map(|peer| &peer.ipv4_addrs).copied().map(IpAddr::V4);
        ipv4.chain(peers.flat_map(|peer| &peer.ipv6_addrs).copied().map(IpAddr::V6)).collect()
    };
    // Several nodes may report one address, each for itself, like virtual machines behind a
    // hypervisor's NAT. From here it does not lead to any of the other nodes.
    let mut seen = BTreeSet::new();
    let ambiguous: BTreeSet<IpAddr> =
        reported.iter().copied().filter(|ip| ip.is_ipv4() && !seen.insert(*ip)).collect();
    all.extend(reported.into_iter().filter(|ip| !ambiguous.contains(ip)));
    all
}

/// Returns true if a task may open connections to the outside: it has no network at all, or one
/// that is not internal. An unknown network counts as internal.
fn may_egress(task: &Task, desired: &Desired) -> bool {
    let open = |network| {
        let record = desired.networks.get(network);
        record.is_some_and(|record| !record.internal)
    };
    task.addresses.is_empty() || task.addresses.keys().any(open)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::assignment::{NodeAddressesRecord, PublishedRecord};

    fn node(n: u16) -> NodeId {
        NodeId::from_entropy(n.into())
    }

    fn desired(numbers: &[u16]) -> Desired {
        let mut desired = Desired::default();
        for n in numbers {
            let peer = PeerRecord::at(
                node(*n),
                format!("host{n}"),
                (*n).try_into().unwrap(),
                IpAddr::V4(Ipv4Addr::from(0xc000_0200 + u32::from(*n))),
            );
            desired.peers.insert(peer.node, peer);
        }
        desired
    }

    fn mesh(desired: &Desired, own: &[&str]) -> Result<Mesh, NoMesh> {
        let own: Vec<_> = own.iter().map(|ip| ip.parse().unwrap()).collect();
        Mesh::of(desired, node(1), &own, &BTreeSet::new()).map(|(mesh, _)| mesh)
    }

    #[test]
    fn a_node_without_a_number_or_beyond_the_pool_has_no_mesh() {
        assert_eq!(mesh(&desired(&[2, 3]), &[]), Err(NoMesh::NoNumber));
        let mut desired = desired(&[1]);
        let me = desired.peers.get_mut(&node(1)).unwrap();
        me.number = 256.try_into().unwrap();
        assert!(matches!(mesh(&desired, &[]), Err(NoMesh::PoolTooSmall { .. })));
    }

    #[test]
    fn a_node_is_not_its_own_peer_but_its_addresses_are_protected() {
        let own = ["198.51.100.7", "10.255.1.254", "fd78:4ae5:347b::aff:1fe", "fd00::1"];
        let mesh = mesh(&desired(&[1, 2, 300]), &own).unwrap();
        let peers: Vec<_> = mesh.peers.keys().map(|number| number.get()).collect();
        assert_eq!(peers, [2], "300 is beyond the pool");
        let nodes: Vec<_> = mesh.nodes.iter().map(ToString::to_string).collect();
        assert_eq!(nodes, ["192.0.2.1", "192.0.2.2", "192.0.3.44", "198.51.100.7", "fd00::1"]);
    }

    #[test]
    fn nodes_that_are_no_peers_are_protected_too() {
        let mut desired = desired(&[1]);
        let block = NodeAddressesRecord {
            block: 0,
            data_addrs: vec![IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 9])],
            other_addrs: ["10.0.2.15", "10.0.2.15", "fd00::9"]
                .iter()
                .map(|ip| ip.parse().unwrap())
                .collect(),
            docker_ports: [2390].into(),
        };
        desired.node_addresses.insert(0, block.into());
        let mesh = mesh(&desired, &[]).unwrap();
        let nodes: Vec<_> = mesh.nodes.iter().map(ToString::to_string).collect();
        assert_eq!(nodes, ["192.0.2.1", "192.0.2.9", "fd00::9"]);
        assert!(mesh.control_ports().any(|port| port == (Protocol::Tcp, 2390)));
        assert_eq!((mesh.peers.len(), desired.count_nodes()), (0, 2));
    }

    #[test]
    fn other_nodes_are_protected_at_all_unambiguous_addresses() {
        let mut desired = desired(&[1, 2, 3]);
        for (n, peer) in (1..).zip(desired.peers.values_mut()) {
            let nat = Ipv4Addr::new(10, 0, 2, 15);
            peer.ipv4_addrs = vec![nat, Ipv4Addr::new(198, 51, 100, n)];
        }
        let mesh = mesh(&desired, &["198.51.100.1"]).unwrap();
        let nodes: Vec<_> = mesh.nodes.iter().map(ToString::to_string).collect();
        let theirs = ["198.51.100.1", "198.51.100.2", "198.51.100.3"];
        assert_eq!(nodes[..3], ["192.0.2.1", "192.0.2.2", "192.0.2.3"]);
        assert_eq!(nodes[3..], theirs);
    }

    #[test]
    fn the_host_routes_only_the_slices_of_nodes_and_needs_few_routes_for_them() {
        let routed = |numbers: &[u16]| -> Vec<String> {
            let routed = mesh(&desired(numbers), &[]).unwrap().routed();
            routed.iter().map(ToString::to_string).collect()
        };
        assert_eq!(routed(&[1, 2, 3, 7]), ["10.255.1.0/24", "10.255.2.0/23", "10.255.7.0/24"]);
        assert_eq!(routed(&(1..=255).collect::<Vec<_>>()).len(), 8);
    }

    #[test]
    fn an_address_in_an_unused_part_of_the_pool_is_protected_like_any_other() {
        let mesh = mesh(&desired(&[1]), &["10.255.77.1"]).unwrap();
        assert!(mesh.nodes.contains(&IpAddr::from([10, 255, 77, 1])));
    }

    #[test]
    fn ports_of_the_cluster_itself_are_not_published() {
        let mut desired = desired(&[1]);
        desired.managers = vec!["192.0.2.1:2390".parse().unwrap()];
        let taken = [(Protocol::Udp, 4789), (Protocol::Tcp, 2377), (Protocol::Tcp, 2390)];
        let free = [(Protocol::Udp, 2377), (Protocol::Tcp, 4789)];
        for (protocol, port) in taken.into_iter().chain(free) {
            let record = PublishedRecord {
                protocol,
                port,
                service_name: "web".parse().unwrap(),
                target: Some(80),
                address: None,
                more_addresses: Vec::new(),
                backends: vec![Backend {
                    task: TaskId::from_entropy(1),
                    addr: Ipv4Addr::new(10, 255, 2, 10),
                    port: 80,
                }],
                prefer: None,
                yields: false,
            };
            desired.published.insert((protocol, port), record);
        }
        let mesh = mesh(&desired, &[]).unwrap();
        let mut ports: Vec<_> = mesh.ports.into_keys().collect();
        ports.sort_by_key(|(_, port)| *port);
        assert_eq!(ports, free);
    }
}
