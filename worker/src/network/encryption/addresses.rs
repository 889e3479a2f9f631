//! Defines names of the tunnel's namespace and device, and the tunnel address of each node. Pure.

use ipnet::Ipv4Net;
use std::net::Ipv4Addr;
use weft_proto::addr::NodeNumber;

/// File name of the tunnel's network namespace, in the directory of all namespaces.
pub(super) const NETNS: &str = "encryption";

/// Name of the WireGuard device in its namespace.
pub(super) const WG0: &str = "wg0";

/// The subnet of all tunnel addresses. They are only visible inside the tunnel's namespace, which
/// contains nothing else, so they cannot collide with any other subnet. The IPv4 link-local range
/// reflects that, and IPv6 would cost every packet 20 more bytes.
pub(super) const POOL: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(169, 254, 0, 0), 16);

/// Returns a node's tunnel address, which is derived from its number.
pub fn tunnel_address(number: NodeNumber) -> Ipv4Addr {
    let [high, low] = number.get().to_be_bytes();
    Ipv4Addr::new(169, 254, high, low)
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
}
