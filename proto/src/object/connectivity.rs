//! Defines how nodes reach each other when there is NAT between them.

use crate::id::NodeId;
use ipnet::Ipv4Net;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};

/// The addresses of carrier-grade NAT (RFC 6598), which VPNs such as Tailscale use too.
const SHARED_ADDRESSES: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(100, 64, 0, 0), 10);

/// The addresses of a node that are on none of its interfaces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalAddrs {
    /// Its `--advertise-addr`, which a cloud or a router forwards to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub public: Option<IpAddr>,
    /// Where managers see its connections come from. Only they set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub observed: Option<IpAddr>,
}

impl ExternalAddrs {
    /// Returns the address that the node has on the other side of its NAT; `None` without NAT.
    pub fn addr(&self) -> Option<IpAddr> {
        self.public.or(self.observed)
    }

    /// Returns true if the node is not known to be behind NAT.
    pub fn is_empty(&self) -> bool {
        self.addr().is_none()
    }
}

/// Returns true if two nodes, each given by its data path address and its external addresses, may
/// be unable to reach each other at their data path addresses. Both come to the same result.
pub fn may_cross_nat(one: (IpAddr, ExternalAddrs), other: (IpAddr, ExternalAddrs)) -> bool {
    !one.1.is_empty() || !other.1.is_empty() || is_private(one.0) != is_private(other.0)
}

/// Returns true if the internet does not route this address.
pub fn is_private(addr: IpAddr) -> bool {
    match addr {
        IpAddr::V4(addr) => {
            addr.is_private() || addr.is_loopback() || SHARED_ADDRESSES.contains(&addr)
        }
        IpAddr::V6(addr) => addr.is_unique_local() || addr.is_loopback(),
    }
}

/// How a node's encrypted traffic gets to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase", tag = "kind", content = "via")]
pub enum PeerPath {
    /// At the peer's data path address.
    Direct,
    /// Without a relay, at this other address of the peer.
    Nat(IpAddr),
    /// Through this manager.
    Relay(NodeId),
    /// Not at all.
    Unreachable,
}

/// The paths from one node to others. A peer is missing until its path is known.
pub type PeerPaths = BTreeMap<NodeId, PeerPath>;

/// Maximum number of paths in a node's description: they are replicated.
pub const MAX_PEER_PATHS: usize = 256;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_nodes_of_one_kind_of_network_without_nat_are_sure_to_be_direct() {
        let node = |own: &str, observed: Option<&str>| {
            let observed = observed.map(|addr| addr.parse().unwrap());
            (own.parse().unwrap(), ExternalAddrs { public: None, observed })
        };
        let (lan, vpn) = (node("10.0.0.1", None), node("100.64.0.7", None));
        let (public, home) = (node("203.0.113.1", None), node("10.0.0.2", Some("203.0.113.9")));
        assert!(!may_cross_nat(lan, vpn));
        assert!(!may_cross_nat(public, node("2001:db8::1", None)));
        for (one, other) in [(lan, public), (lan, home), (home, home)] {
            assert!(may_cross_nat(one, other) && may_cross_nat(other, one), "{one:?} {other:?}");
        }
    }
}
