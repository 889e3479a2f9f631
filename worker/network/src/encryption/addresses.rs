//! Defines names of the tunnel's namespace and devices, and each node's addresses there. Pure.

use ipnet::Ipv4Net;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use weft_proto::addr::NodeNumber;

/// Name of the WireGuard device in its namespace.
pub(super) const WG0: &str = "wg0";

/// Name of the WireGuard device for relayed traffic, and its UDP port. Its datagrams travel inside
/// `wg0`, so the port is not visible outside the namespace.
pub(super) const WG1: &str = "wg1";
pub(super) const RELAYED_PORT: u16 = 51841;

/// The highest first byte of carrier addresses: loopback follows.
const CARRIER_MAX: u8 = 126;

/// The subnet of all tunnel addresses. They are only visible inside the tunnel's namespace, which
/// contains nothing else, so they cannot collide with any other subnet. The IPv4 link-local range
/// reflects that, and IPv6 would cost every packet 20 more bytes.
pub(super) const POOL: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(169, 254, 0, 0), 16);

/// Returns the path of the tunnel's network namespace.
pub fn netns_path(run_dir: &Path) -> PathBuf {
    run_dir.join("netns").join("encryption")
}

/// Returns a node's tunnel address, which is derived from its number.
pub fn tunnel_address(number: NodeNumber) -> Ipv4Addr {
    let [high, low] = number.get().to_be_bytes();
    Ipv4Addr::new(169, 254, high, low)
}

/// The addresses that one relay forwards between: one for each node. So the destination of a
/// datagram says which relay carries it, and the answer returns the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Carrier([u8; 2]);

impl Carrier {
    /// `None` if the relay's number is above 32,255.
    pub(super) fn of(relay: NodeNumber) -> Option<Self> {
        let [high, low] = relay.get().to_be_bytes();
        (high < CARRIER_MAX).then(|| Carrier([high + 1, low]))
    }

    pub(super) fn net(self) -> Ipv4Net {
        let [a, b] = self.0;
        Ipv4Net::new_assert(Ipv4Addr::new(a, b, 0, 0), 16)
    }

    /// Returns the address of the node with this tunnel address.
    pub(super) fn address(self, node: Ipv4Addr) -> Ipv4Addr {
        let ([a, b], [_, _, high, low]) = (self.0, node.octets());
        Ipv4Addr::new(a, b, high, low)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_node_number_has_an_address_of_its_own() {
        let address = |n: u16| tunnel_address(n.try_into().unwrap()).to_string();
        assert_eq!(address(1), "169.254.0.1");
        assert_eq!(address(0x1234), "169.254.18.52");
        assert!(POOL.contains(&tunnel_address(u16::MAX.try_into().unwrap())));
    }

    #[test]
    fn carrier_addresses_name_the_relay_and_the_node_and_end_before_loopback() {
        let at = |relay: u16| {
            let carrier = Carrier::of(relay.try_into().unwrap())?;
            Some(carrier.address(Ipv4Addr::new(169, 254, 1, 7)).to_string())
        };
        assert_eq!(at(2).as_deref(), Some("1.2.1.7"));
        assert_eq!(at(32_255).as_deref(), Some("126.255.1.7"));
        assert_eq!(at(32_256), None);
    }
}
