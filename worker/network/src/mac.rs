//! Derives Ethernet addresses on overlay networks from IP addresses.

use std::net::IpAddr;
use weft_kernel::netlink::Mac;

/// Derives the Ethernet address of the endpoint with this IP address on an overlay network. It is
/// computed, so every node knows it without ARP or a lookup.
///
/// The first byte marks the address as locally administered, the second encodes the IP family. Of
/// an IPv6 address the last 32 bits are used, in which the addresses of one subnet differ. The
/// rules of a task's gateway rely on an IPv4 address being the last four bytes. Pure.
pub fn mac_of(ip: IpAddr) -> Mac {
    match ip {
        IpAddr::V4(ip) => {
            let [a, b, c, d] = ip.octets();
            Mac([2, 0, a, b, c, d])
        }
        IpAddr::V6(ip) => {
            let [.., a, b, c, d] = ip.octets();
            Mac([2, 6, a, b, c, d])
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ethernet_address_follows_from_the_address() {
        let mac = |text: &str| mac_of(text.parse().unwrap()).to_string();
        assert_eq!(mac("10.5.0.2"), "02:00:0a:05:00:02");
        assert_eq!(mac("fd05::1:2"), "02:06:00:01:00:02");
    }
}
