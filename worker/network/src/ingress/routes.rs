//! Computes the wanted routes, neighbours and forwarding entries of the routing mesh, and their
//! difference to the installed ones. Pure.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use weft_kernel::netlink::{LinkIndex, Mac, Route, RouteKind, TABLE_LOCAL};
use weft_proto::addr::NodeNumber;
use weft_proto::ipv6::{MESH, in_mesh};

use super::mesh::{Mesh, Peer};
use super::names::{REPLY_MAC, REPLY_NEXT_HOP, node_mac};
use super::reply_routing::ReplyRouting;

/// Routes by table and destination, the kernel's key.
pub(super) type Routes = BTreeMap<(u32, IpNet), Route>;

/// Indexes routes for comparison.
pub(super) fn by_destination(routes: impl IntoIterator<Item = Route>) -> Routes {
    routes.into_iter().map(|route| ((route.table, route.destination), route)).collect()
}

/// Returns the host's routes: the slices of the nodes are behind the ingress namespace. The rest of
/// the pool is left to the machine.
pub(super) fn host_routes(mesh: &Mesh, weft0: LinkIndex) -> Routes {
    let (router, host) = (IpAddr::V4(mesh.slice.router()), IpAddr::V4(mesh.slice.host()));
    let to = |net: IpNet| Route { link: Some(weft0), ..Route::to(net) };
    // With the default metric it would replace a route of the machine to the same network.
    let to_slices = |net| to(IpNet::V4(net)).via(router).source(host).metric(LOW_PRIORITY_METRIC);
    let slices = mesh.routed().into_iter().map(to_slices);
    let mut routes = dual_stack(mesh, slices.chain([to(IpNet::from(router))]));
    if mesh.has_ipv6() {
        // Replies to clients on ::1 arrive through weft0, and the kernel looks for a loopback
        // address on that link alone.
        let loopback = to(IpNet::from(IpAddr::V6(Ipv6Addr::LOCALHOST)))
            .kind(RouteKind::Local)
            .table(TABLE_LOCAL)
            .metric(LOW_PRIORITY_METRIC);
        routes.extend(by_destination([loopback]));
    }
    routes
}

/// Metric greater than that of routes that the kernel adds itself.
const LOW_PRIORITY_METRIC: u32 = 2048;

/// Adds the equivalent IPv6 routes if this node has IPv6.
fn dual_stack(mesh: &Mesh, routes: impl IntoIterator<Item = Route>) -> Routes {
    let routes: Vec<Route> = routes.into_iter().collect();
    let ipv6_routes = routes.iter().filter(|_| mesh.has_ipv6()).map(|route| Route {
        destination: match route.destination {
            IpNet::V4(net) => IpNet::V6(net_in_mesh(net)),
            IpNet::V6(_) => route.destination,
        },
        gateway: route.gateway.map(derived_ipv6),
        source: route.source.map(derived_ipv6),
        ..*route
    });
    by_destination(routes.iter().copied().chain(ipv6_routes))
}

/// Returns the IPv6 address derived from an address of the mesh.
pub(super) fn derived_ipv6(addr: IpAddr) -> IpAddr {
    match addr {
        IpAddr::V4(addr) => IpAddr::V6(in_mesh(addr)),
        IpAddr::V6(_) => addr,
    }
}

/// Returns the IPv6 network derived from a block of the mesh; 0.0.0.0/0 becomes ::/0.
pub(super) fn net_in_mesh(net: Ipv4Net) -> Ipv6Net {
    if net.prefix_len() == 0 {
        return Ipv6Net::default();
    }
    let prefix = MESH.prefix_len() + net.prefix_len();
    Ipv6Net::new(in_mesh(net.network()), prefix).unwrap_or(MESH)
}

/// Links of the ingress namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct MeshLinks {
    /// Veth pair to the host.
    pub(super) host0: LinkIndex,
    /// VXLAN device.
    pub(super) vxi: LinkIndex,
    /// Tasks' veth pairs by their offset in the node's slices.
    pub(super) ports: BTreeMap<u16, LinkIndex>,
}

/// Returns the routes of the ingress namespace: to each task, to each other node, to the outside,
/// and for replies to other nodes.
pub(super) fn inner_routes(mesh: &Mesh, links: &MeshLinks, replies: ReplyRouting) -> Routes {
    let by = |link: LinkIndex, net: IpNet| Route { link: Some(link), ..Route::to(net) };
    let any = IpNet::V4(Ipv4Net::default());
    let outside = by(links.host0, any)
        .via(IpAddr::V4(mesh.slice.host()))
        .onlink()
        .source(IpAddr::V4(mesh.slice.router()));
    let replies = replies.routes(mesh, links.vxi);
    let peers = mesh.peers.iter().flat_map(|(number, peer)| {
        let to = move |net| by(links.vxi, IpNet::V4(net)).via(peer.slice.router().into()).onlink();
        mesh.slices_of(*number, peer.slice).map(to)
    });
    let tasks = mesh.tasks.iter().filter_map(|(offset, port)| {
        let link = links.ports.get(offset)?;
        Some(by(*link, IpNet::from(IpAddr::V4(port.addr))))
    });
    let all = [outside].into_iter().chain(replies).chain(peers).chain(tasks);
    dual_stack(mesh, all)
}

/// Returns the neighbour entries of the VXLAN device.
pub(super) fn neighbours(mesh: &Mesh) -> BTreeMap<IpAddr, Mac> {
    let peer = |(number, peer): (&NodeNumber, &Peer)| (peer.slice.router(), node_mac(*number));
    let all = mesh.peers.iter().map(peer).chain([(REPLY_NEXT_HOP, REPLY_MAC)]);
    let mut neighbours = BTreeMap::new();
    for (ip, mac) in all.map(|(ip, mac)| (IpAddr::V4(ip), mac)) {
        neighbours.insert(ip, mac);
        if mesh.has_ipv6() {
            neighbours.insert(derived_ipv6(ip), mac);
        }
    }
    neighbours
}

/// Returns the forwarding entries (FDB) of the VXLAN device. Nodes of the other address family
/// cannot be reached from here.
pub(super) fn fdb(mesh: &Mesh, data_addr: IpAddr) -> BTreeMap<Mac, IpAddr> {
    mesh.peers
        .iter()
        .filter(|(_, peer)| peer.data_addr.is_ipv4() == data_addr.is_ipv4())
        .map(|(number, peer)| (node_mac(*number), peer.data_addr))
        .collect()
}
