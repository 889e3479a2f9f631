//! Plans the tunnel's addresses and WireGuard peers from the desired state. Pure.

use super::addresses::{RELAYED_PORT, tunnel_address};
use super::paths::{Choices, Route};
use super::topology::Topology;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use weft_desired::{Desired, KeyTable};
use weft_proto::NodeId;
use weft_proto::addr::Vni;
use weft_proto::key::SecretKey;
use weft_wireguard::key::{PublicKey, Secret};
use weft_wireguard::spec::{DeviceSpec, PeerSpec};

/// WireGuard overhead in bytes: its header (16) and tag (16), UDP (8), IPv4 (20).
const OVERHEAD_IPV4: u32 = 60;

/// The same over IPv6 (40).
const OVERHEAD_IPV6: u32 = 80;

/// The addresses of all nodes in the tunnel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tunnels {
    /// This node's tunnel address.
    pub local: Ipv4Addr,
    /// The tunnel's MTU in bytes.
    pub mtu: u32,
    /// UDP port for encrypted packets, the same on every node.
    pub port: u16,
    /// Tunnel addresses by node.
    pub nodes: BTreeMap<NodeId, Ipv4Addr>,
}

/// The encrypted networks that each other node shares with this one.
pub type SharedNetworks = BTreeMap<NodeId, BTreeSet<Vni>>;

/// Plans the tunnel addresses and MTU, for an underlay at `data_addr`.
///
/// # Errors
/// Fails if this node has no number yet.
pub fn tunnels(
    desired: &Desired,
    me: NodeId,
    underlay_mtu: u32,
    data_addr: IpAddr,
) -> Result<Tunnels, String> {
    let nodes: BTreeMap<_, _> =
        desired.peers.values().map(|peer| (peer.node, tunnel_address(peer.number))).collect();
    let this = desired.peers.get(&me).ok_or("no manager has sent this node's number yet")?;
    Ok(Tunnels {
        local: tunnel_address(this.number),
        port: this.data_ports.wireguard,
        mtu: tunnel_mtu(underlay_mtu, data_addr),
        nodes,
    })
}

/// Returns the MTU in bytes of a tunnel over an underlay at `data_addr`.
pub fn tunnel_mtu(underlay_mtu: u32, data_addr: IpAddr) -> u32 {
    underlay_mtu.saturating_sub(match data_addr {
        IpAddr::V4(_) => OVERHEAD_IPV4,
        IpAddr::V6(_) => OVERHEAD_IPV6,
    })
}

/// Lists the tunnel addresses of the nodes that share an overlay network with this one. The routing
/// mesh does not count: it includes all nodes, even those that were never reachable.
pub(super) fn needed(tunnels: &Tunnels, shared: &SharedNetworks) -> BTreeSet<IpAddr> {
    shared
        .iter()
        .filter(|(_, networks)| networks.iter().any(|vni| *vni != Vni::INGRESS))
        .filter_map(|(node, _)| tunnels.nodes.get(node).copied().map(IpAddr::V4))
        .collect()
}

/// Builds the WireGuard configuration. A node whose keys are unknown, such as after a restart while
/// no manager is reachable, stays as it is; no peer is ever configured without a pre-shared key.
pub(super) fn spec(
    private_key: &SecretKey,
    desired: &Desired,
    keys: &KeyTable,
    shared: &SharedNetworks,
    topology: &Topology,
    choices: &Choices,
) -> (DeviceSpec, Vec<String>) {
    let mut spec = DeviceSpec {
        private_key: Secret::new(*private_key.expose()),
        peers: Vec::new(),
        keep: BTreeSet::new(),
    };
    let mut problems = Vec::new();
    for node in shared.keys() {
        let Some(peer) = desired.peers.get(node) else {
            problems.push(format!("no manager has sent the number of node {node} yet"));
            continue;
        };
        let address = IpAddr::V4(tunnel_address(peer.number));
        let record = keys.peers.get(node).filter(|_| keys.active(*node).is_some());
        let nat = topology.peers.get(node);
        let choice = choices.get(node).filter(|_| nat.is_some());
        let endpoint = choice.map(|it| it.endpoint).or_else(|| nat?.endpoints.first().copied());
        match record {
            Some(record) => spec.peers.push(PeerSpec {
                public_key: PublicKey(*record.public_key.as_bytes()),
                endpoint: endpoint.unwrap_or_else(|| {
                    SocketAddr::new(record.data_addr, peer.data_ports.wireguard)
                }),
                roaming: nat.map(|_| choice.map(|it| it.attempt).unwrap_or_default()),
                address,
                routes: topology.routes(*node, tunnel_address(peer.number)),
                keys: record
                    .keys
                    .range(keys.epochs.oldest..)
                    .map(|(epoch, key)| (*epoch, Secret::new(*key.expose())))
                    .collect(),
                active: keys.epochs.active,
            }),
            None => _ = spec.keep.insert(address),
        }
    }
    (spec, problems)
}

/// Builds the configuration of `wg1` from that of `wg0`: the same keys, but endpoints at a relay.
/// `None` if there is no peer to relay to.
pub(super) fn relayed_spec(
    direct: &DeviceSpec,
    tunnels: &Tunnels,
    topology: &Topology,
    choices: &Choices,
) -> Option<DeviceSpec> {
    let endpoints: BTreeMap<_, _> = topology
        .peers
        .iter()
        .filter_map(|(node, peer)| {
            let choice = choices.get(node);
            let route = choice.and_then(|choice| choice.route);
            let chosen = peer.relays.iter().find(|(relay, _)| route == Some(Route::Relay(*relay)));
            let (_, carrier) = chosen.or(peer.relays.first())?;
            // Otherwise the peer alone relays, and the endpoint is where its packets come from.
            let attempt = chosen.and(choice).map(|it| it.relay_attempt).unwrap_or_default();
            let endpoint = SocketAddr::from((*carrier, RELAYED_PORT));
            Some((IpAddr::V4(*tunnels.nodes.get(node)?), (endpoint, attempt)))
        })
        .collect();
    let relayed = |peer: &PeerSpec| {
        let (endpoint, attempt) = *endpoints.get(&peer.address)?;
        Some(PeerSpec { endpoint, roaming: Some(attempt), routes: Vec::new(), ..peer.clone() })
    };
    (!endpoints.is_empty()).then(|| DeviceSpec {
        private_key: direct.private_key.clone(),
        peers: direct.peers.iter().filter_map(relayed).collect(),
        keep: direct.keep.iter().filter(|it| endpoints.contains_key(it)).copied().collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::assignment::{EpochsRecord, PeerRecord, TunnelRecord};
    use weft_proto::key::TunnelKey;

    fn node(n: u8) -> NodeId {
        NodeId::from_entropy(n.into())
    }

    fn desired(numbers: &[u8]) -> Desired {
        let mut desired = Desired::default();
        for n in numbers {
            let peer = PeerRecord::at(
                node(*n),
                format!("n{n}"),
                u16::from(*n).try_into().unwrap(),
                IpAddr::from([192, 0, 2, *n]),
            );
            desired.peers.insert(peer.node, peer);
        }
        desired
    }

    fn keys(of: &[u8], known: &[u64], active: u64) -> KeyTable {
        let tunnel = |n: &u8| {
            let record = TunnelRecord {
                node: node(*n),
                public_key: TunnelKey::try_from([*n; 32].as_slice()).unwrap(),
                data_addr: IpAddr::from([192, 0, 2, *n]),
                keys: known.iter().map(|epoch| (*epoch, SecretKey::new([*n; 32]))).collect(),
            };
            (record.node, record)
        };
        KeyTable {
            epochs: EpochsRecord { active, newest: active, ..EpochsRecord::default() },
            peers: of.iter().map(tunnel).collect(),
        }
    }

    fn shared(of: &[u8]) -> SharedNetworks {
        let one = |n: &u8| (node(*n), BTreeSet::from([Vni::FIRST]));
        of.iter().map(one).collect()
    }

    fn spec_of(numbers: &[u8], keys: &KeyTable, demanded: &[u8]) -> (DeviceSpec, Vec<String>) {
        let own = SecretKey::new([9; 32]);
        spec(
            &own,
            &desired(numbers),
            keys,
            &shared(demanded),
            &Topology::default(),
            &Choices::new(),
        )
    }

    #[test]
    fn peers_are_the_nodes_that_share_a_network_and_a_key() {
        let (spec, problems) = spec_of(&[1, 2, 3], &keys(&[2, 3], &[1, 2], 1), &[2]);
        assert_eq!(problems, Vec::<String>::new());
        assert_eq!(spec.peers.len(), 1);
        let peer = &spec.peers[0];
        assert_eq!(peer.address.to_string(), "169.254.0.2");
        assert_eq!(peer.endpoint.to_string(), "192.0.2.2:51840");
        assert_eq!((peer.keys.len(), peer.active), (2, 1));
    }

    #[test]
    fn a_peer_without_an_active_key_is_left_unchanged() {
        for keys in [KeyTable::default(), keys(&[2], &[1], 2)] {
            let (spec, _) = spec_of(&[1, 2], &keys, &[2]);
            assert_eq!(spec.peers, []);
            assert_eq!(spec.keep.len(), 1);
        }
    }

    #[test]
    fn a_key_that_only_serves_to_derive_others_is_not_accepted() {
        let mut keys = keys(&[2], &[1, 5, 6], 6);
        keys.epochs.oldest = 5;
        let (spec, _) = spec_of(&[1, 2], &keys, &[2]);
        assert_eq!(spec.peers[0].keys.keys().collect::<Vec<_>>(), [&5, &6]);
    }

    #[test]
    fn a_node_without_a_number_is_reported() {
        let (spec, problems) = spec_of(&[1], &keys(&[2], &[1], 1), &[2]);
        assert_eq!((spec.peers.len(), problems.len()), (0, 1));
    }

    #[test]
    fn the_tunnel_mtu_subtracts_the_wireguard_overhead() {
        let of = |data_addr: &str| {
            let data_addr = data_addr.parse().unwrap();
            tunnels(&desired(&[1, 2]), node(1), 1500, data_addr).unwrap()
        };
        assert_eq!(of("192.0.2.1").mtu, 1440);
        assert_eq!(of("2001:db8::1").mtu, 1420);
        assert_eq!(of("192.0.2.1").nodes.len(), 2);
        let unknown = tunnels(&desired(&[2]), node(1), 1500, IpAddr::from([192, 0, 2, 1]));
        assert!(unknown.unwrap_err().contains("number"));
    }
}
