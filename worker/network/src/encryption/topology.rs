//! Derives from the desired state which peers may be across NAT, and which relays there are. Pure.

use super::addresses::{Carrier, tunnel_address};
use super::plan::SharedNetworks;
use crate::rules::lb_table::splitmix64;
use ipnet::Ipv4Net;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use weft_desired::Desired;
use weft_proto::NodeId;
use weft_proto::assignment::PeerRecord;

/// The part of the tunnel that exists only because of NAT. Empty in most clusters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Topology {
    /// The peers that may be across NAT.
    pub(super) peers: BTreeMap<NodeId, NatPeer>,
    /// The other nodes that relay.
    pub(super) relays: BTreeMap<NodeId, Carrier>,
    /// Set if this node relays.
    pub(super) own_carrier: Option<Carrier>,
}

/// The possible paths to a peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NatPeer {
    pub(super) data_addr: IpAddr,
    /// Where it may receive datagrams, its own address first. Never empty.
    pub(super) endpoints: Vec<SocketAddr>,
    /// Relays with the peer's address there, in an order that both ends agree on.
    pub(super) relays: Vec<(NodeId, Ipv4Addr)>,
}

impl Topology {
    /// `aliases` has further addresses of managers, by the advertised one.
    pub(super) fn of(
        desired: &Desired,
        me: NodeId,
        shared: &SharedNetworks,
        aliases: &BTreeMap<SocketAddr, SocketAddr>,
    ) -> Self {
        let Some(me) = desired.peers.get(&me) else {
            return Self::default();
        };
        let peers = || shared.keys().filter_map(|node| desired.peers.get(node));
        let across = || peers().filter(|peer| peer.encrypts && me.may_cross_nat(peer));
        // If any two nodes may be across NAT, each node is one of such a pair. So all agree.
        if across().next().is_none() {
            return Self::default();
        }
        // Without an encrypted routing mesh, a relay may have no tunnel to the other end.
        let carrier =
            |node: &PeerRecord| Carrier::of(node.number).filter(|_| node.relays && node.encrypted);
        let relays = peers().filter_map(|peer| Some((peer.node, carrier(peer)?))).collect();
        let nat_peer = |peer: &PeerRecord| NatPeer {
            data_addr: peer.data_addr,
            endpoints: endpoints(me, peer, aliases),
            relays: ranked(&relays, me, peer),
        };
        let peers = across().map(|peer| (peer.node, nat_peer(peer))).collect();
        Topology { peers, relays, own_carrier: carrier(me) }
    }

    /// Lists what a peer with this tunnel address may send from and receives, besides that address.
    pub(super) fn routes(&self, node: NodeId, address: Ipv4Addr) -> Vec<Ipv4Net> {
        let as_relay = self.relays.get(&node).map(|carrier| carrier.net());
        let as_client = self.own_carrier.map(|carrier| carrier.address(address).into());
        as_relay.into_iter().chain(as_client).collect()
    }

    /// Lists the carriers of all relays, including this node.
    pub(super) fn carriers(&self) -> impl Iterator<Item = Carrier> {
        self.relays.values().copied().chain(self.own_carrier)
    }
}

fn endpoints(
    me: &PeerRecord,
    peer: &PeerRecord,
    aliases: &BTreeMap<SocketAddr, SocketAddr>,
) -> Vec<SocketAddr> {
    let alias = peer.control_addr.and_then(|addr| aliases.get(&addr)).map(SocketAddr::ip);
    let advertised = peer.control_addr.map(|addr| addr.ip());
    let mut addrs = Vec::new();
    for addr in
        [Some(peer.data_addr), alias, peer.external.addr().or(advertised)].into_iter().flatten()
    {
        // Two homes may use the same private address.
        let usable = addr != me.data_addr && addr.is_ipv4() == me.data_addr.is_ipv4();
        if usable && !addrs.contains(&addr) {
            addrs.push(addr);
        }
    }
    if addrs.is_empty() {
        addrs.push(peer.data_addr);
    }
    addrs.into_iter().map(|addr| SocketAddr::new(addr, peer.data_ports.wireguard)).collect()
}

/// Orders the relays by rendezvous hashing, which spreads the pairs over them.
fn ranked(
    relays: &BTreeMap<NodeId, Carrier>,
    me: &PeerRecord,
    peer: &PeerRecord,
) -> Vec<(NodeId, Ipv4Addr)> {
    let [low, high] = [me.number.min(peer.number), me.number.max(peer.number)]
        .map(|number| u64::from(number.get()));
    let mut others: Vec<_> = relays.iter().filter(|(relay, _)| **relay != peer.node).collect();
    others.sort_by_key(|(_, carrier)| {
        splitmix64(u64::from(carrier.net().addr().to_bits()) << 32 | low << 16 | high)
    });
    let address = tunnel_address(peer.number);
    others.into_iter().map(|(relay, carrier)| (*relay, carrier.address(address))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(n: u8) -> NodeId {
        NodeId::from_entropy(n.into())
    }

    /// Nodes 1 to 3 are managers. Each node has its own address, and perhaps an external one.
    fn cluster(nodes: &[(&str, &str)]) -> Desired {
        let mut desired = Desired::default();
        for (n, (own, external)) in (1_u8..).zip(nodes) {
            let (number, own) = (u16::from(n).try_into().unwrap(), own.parse().unwrap());
            let mut peer = PeerRecord::at(node(n), format!("n{n}"), number, own);
            (peer.encrypted, peer.encrypts, peer.relays) = (true, true, n <= 3);
            peer.external.observed = external.parse().ok();
            peer.control_addr = (n <= 3).then_some((own, 2377).into());
            desired.peers.insert(peer.node, peer);
        }
        desired
    }

    fn seen_by(n: u8, desired: &Desired, aliases: &[(&str, &str)]) -> Topology {
        let others = desired.peers.keys().filter(|other| **other != node(n));
        let shared = others.map(|other| (*other, Default::default())).collect();
        let aliases = aliases.iter().map(|(a, b)| (a.parse().unwrap(), b.parse().unwrap()));
        Topology::of(desired, node(n), &shared, &aliases.collect())
    }

    fn endpoints(topology: &Topology, n: u8) -> Vec<String> {
        topology.peers[&node(n)].endpoints.iter().map(|addr| addr.ip().to_string()).collect()
    }

    const MANAGERS: [(&str, &str); 3] = [("10.0.0.1", ""), ("10.0.0.2", ""), ("10.0.0.3", "")];
    const HOMES: [(&str, &str); 2] =
        [("192.168.1.10", "203.0.113.4"), ("192.168.1.10", "203.0.113.5")];

    #[test]
    fn a_cluster_without_nat_has_no_relays() {
        assert_eq!(seen_by(1, &cluster(&MANAGERS), &[]), Topology::default());
    }

    #[test]
    fn the_private_address_comes_first_unless_it_is_this_nodes_too() {
        let desired = cluster(&[&MANAGERS[..], &HOMES].concat());
        let manager = seen_by(1, &desired, &[]);
        assert_eq!(manager.peers.keys().collect::<Vec<_>>(), [&node(4), &node(5)]);
        assert_eq!(endpoints(&manager, 4), ["192.168.1.10", "203.0.113.4"]);
        let home = seen_by(4, &desired, &[("10.0.0.1:2377", "203.0.113.1:2377")]);
        assert_eq!(endpoints(&home, 5), ["203.0.113.5"]);
        assert_eq!(endpoints(&home, 1), ["10.0.0.1", "203.0.113.1"]);
    }

    #[test]
    fn both_ends_prefer_the_same_relay_and_neither_is_its_own() {
        let desired = cluster(&[&MANAGERS[..], &HOMES].concat());
        let order = |from, to| -> Vec<NodeId> {
            let topology = seen_by(from, &desired, &[]);
            topology.peers[&node(to)].relays.iter().map(|(relay, _)| *relay).collect()
        };
        assert_eq!((order(4, 5).len(), order(1, 4).len()), (3, 2));
        assert_eq!((order(4, 5), order(1, 4)), (order(5, 4), order(4, 1)));
    }

    #[test]
    fn a_relay_accepts_from_each_node_only_its_own_carrier_address() {
        let desired = cluster(&[&MANAGERS[..], &HOMES].concat());
        let routes = |from, to: u8| -> Vec<String> {
            let routes = seen_by(from, &desired, &[]).routes(node(to), [169, 254, 0, to].into());
            routes.iter().map(ToString::to_string).collect()
        };
        assert_eq!(routes(1, 4), ["1.1.0.4/32"]);
        assert_eq!(routes(1, 2), ["1.2.0.0/16", "1.1.0.2/32"]);
        assert_eq!(routes(4, 1), ["1.1.0.0/16"]);
        assert_eq!(routes(4, 5), Vec::<String>::new());
    }
}
