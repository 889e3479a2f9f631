//! Finds the other nodes that may be across NAT, for the checks that would misjudge them. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use weft_proto::wire;
use weft_proto::wire::node_network::Peer;

fn across_nat(network: Option<&wire::NodeNetwork>) -> impl Iterator<Item = &Peer> {
    network.into_iter().flat_map(|network| &network.peers).filter(|peer| peer.may_cross_nat)
}

/// Returns all addresses of these nodes. Their own ones may belong to other machines here.
pub(super) fn addresses(network: Option<&wire::NodeNetwork>) -> BTreeSet<IpAddr> {
    across_nat(network).flat_map(addresses_of).collect()
}

/// The same for the nodes that answer without a relay.
pub(super) fn unrelayed(network: Option<&wire::NodeNetwork>) -> BTreeSet<IpAddr> {
    across_nat(network)
        .filter(|peer| peer.answers && !peer.relayed)
        .flat_map(addresses_of)
        .collect()
}

fn addresses_of(peer: &Peer) -> impl Iterator<Item = IpAddr> {
    let control = peer.control_addr.parse().ok().map(|addr: SocketAddr| addr.ip());
    [peer.data_addr.parse().ok(), peer.external_addr.parse().ok(), control].into_iter().flatten()
}

/// Returns the addresses that the packets of these nodes come from, unless they are neighbors.
pub(super) fn sources(network: &wire::NodeNetwork) -> BTreeSet<IpAddr> {
    let source = |peer: &Peer| -> Option<IpAddr> {
        peer.external_addr.parse().or_else(|_| peer.data_addr.parse()).ok()
    };
    across_nat(Some(network)).filter_map(source).collect()
}

/// Maps the advertised address of each such manager to its own. Many routers do not forward
/// connections from the inside, so its neighbors use the latter.
pub(super) fn manager_aliases(
    network: Option<&wire::NodeNetwork>,
) -> BTreeMap<SocketAddr, SocketAddr> {
    let alias = |peer: &Peer| -> Option<(SocketAddr, SocketAddr)> {
        let advertised: SocketAddr = peer.control_addr.parse().ok()?;
        let own = SocketAddr::new(peer.data_addr.parse().ok()?, advertised.port());
        (own != advertised).then_some((advertised, own))
    };
    across_nat(network).filter_map(alias).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_manager_behind_nat_has_two_addresses_and_an_ordinary_one_is_left_alone() {
        let manager = |own: &str, public: &str, may_cross_nat| Peer {
            data_addr: own.to_owned(),
            external_addr: public.to_owned(),
            control_addr: "203.0.113.1:2377".to_owned(),
            may_cross_nat,
            ..Peer::default()
        };
        let peers = vec![manager("10.0.0.1", "203.0.113.1", true), manager("10.0.0.2", "", false)];
        let network = wire::NodeNetwork { peers, ..wire::NodeNetwork::default() };
        let (own, public) = (IpAddr::from([10, 0, 0, 1]), IpAddr::from([203, 0, 113, 1]));
        assert_eq!(addresses(Some(&network)), BTreeSet::from([own, public]));
        assert_eq!(sources(&network), BTreeSet::from([public]));
        let alias = (SocketAddr::new(public, 2377), SocketAddr::new(own, 2377));
        assert_eq!(manager_aliases(Some(&network)), BTreeMap::from([alias]));
    }
}
