//! Describes what this node needs from its machine's firewall and routing table, for `weft doctor`.

use ipnet::{IpNet, Ipv4Net};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use weft_desired::Desired;
use weft_proto::addr::IngressSlice;
use weft_proto::assignment::PeerRecord;
use weft_proto::object::{PeerPath, PeerPaths};
use weft_proto::spec::Protocol;
use weft_proto::{NodeId, wire};

/// Returns `None` until the node is part of the routing mesh.
pub(super) fn node_network(
    desired: &Desired,
    me: NodeId,
    paths: &PeerPaths,
    health_addr: Option<SocketAddr>,
) -> Option<wire::NodeNetwork> {
    let this = desired.peers.get(&me)?;
    let peers = desired.peers.values();
    let slices = peers.clone().flat_map(|peer| peer.slices());
    let routed = Ipv4Net::aggregate(&slices.map(IngressSlice::net).collect());
    let others = peers.filter(|peer| peer.node != me);
    let published = published(desired);
    let http_ports = desired.http_ports().into_iter().flatten();
    Some(wire::NodeNetwork {
        ingress_pool: this.ingress_pool.to_string(),
        routed: routed.iter().map(ToString::to_string).collect(),
        peer_addrs: others.clone().map(|peer| peer.data_addr.to_string()).collect(),
        peers: others.map(|peer| describe(this, peer, paths.get(&peer.node).copied())).collect(),
        http_ports: http_ports
            .filter(|port| !published.contains_key(&(Protocol::Tcp, *port)))
            .map(u32::from)
            .collect(),
        published: published
            .into_iter()
            .map(|((protocol, port), (target, address))| wire::node_network::Published {
                protocol: wire::Protocol::from(protocol).into(),
                port: port.into(),
                target: target.into(),
                address: address.map(|net| net.to_string()).unwrap_or_default(),
            })
            .collect(),
        health_port: health_addr
            .filter(|addr| !addr.ip().is_loopback())
            .map_or(0, |addr| addr.port().into()),
        uses_vxlan: !this.encrypted || desired.networks.values().any(|network| !network.encrypted),
    })
}

/// Describes a peer, and the path from this node to it.
fn describe(
    this: &PeerRecord,
    peer: &PeerRecord,
    path: Option<PeerPath>,
) -> wire::node_network::Peer {
    wire::node_network::Peer {
        node_id: peer.node.to_string(),
        hostname: peer.hostname.clone(),
        data_addr: peer.data_addr.to_string(),
        external_addr: peer.external.addr().map(|addr| addr.to_string()).unwrap_or_default(),
        control_addr: peer.control_addr.map(|addr| addr.to_string()).unwrap_or_default(),
        may_cross_nat: this.may_cross_nat(peer),
        answers: path.is_some_and(|path| path != PeerPath::Unreachable),
        relayed: matches!(path, Some(PeerPath::Relay(_))),
        unreachable: path == Some(PeerPath::Unreachable),
    }
}

/// Returns the ports of both publish modes, with their targets and addresses.
fn published(desired: &Desired) -> BTreeMap<(Protocol, u16), (u16, Option<IpNet>)> {
    let by_mesh = desired
        .published
        .values()
        .map(|port| ((port.protocol, port.port), (port.target.unwrap_or(port.port), port.address)));
    let by_host = desired
        .tasks
        .values()
        .filter(|task| !task.status.state.is_terminal())
        .flat_map(|task| &task.spec.host_ports)
        .map(|port| ((port.protocol, port.published), (port.target, port.address)));
    by_mesh.chain(by_host).collect()
}
