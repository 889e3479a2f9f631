//! Derives IPv6 addresses from IPv4 addresses and cluster identifiers, so that they need no
//! allocator of their own.

use crate::id::ClusterId;
use ipnet::{IpNet, Ipv6Net};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// Derives the IPv6 address that belongs to `addr` on a network: the same host part in `subnet6` as
/// in `subnet`. `10.0.1.7` of `10.0.1.0/24` is `fd00:1::7` in `fd00:1::/64`. So both are allocated
/// and released together.
///
/// `None` if `subnet6` is too small, or if `addr` is an IPv6 address itself.
pub fn derived_ipv6(subnet: IpNet, subnet6: Ipv6Net, addr: IpAddr) -> Option<Ipv6Addr> {
    let (IpNet::V4(subnet), IpAddr::V4(addr)) = (subnet, addr) else {
        return None;
    };
    let place = u128::from(u32::from(addr).checked_sub(subnet.network().into())?);
    let ipv6 = Ipv6Addr::from(u128::from(subnet6.network()).checked_add(place)?);
    (subnet.contains(&addr) && subnet6.contains(&ipv6)).then_some(ipv6)
}

/// Checks that `subnet6` has an address for every address of `subnet`.
pub fn has_room(subnet: IpNet, subnet6: Ipv6Net) -> bool {
    let bits = |max: u8, prefix: u8| max.saturating_sub(prefix);
    bits(subnet.max_prefix_len(), subnet.prefix_len()) <= bits(128, subnet6.prefix_len())
}

/// Derives the cluster's own /48 of unique local addresses (RFC 4193): the 40 bits after `fd` come
/// from its random identifier, so that connected clusters do not collide.
pub fn unique_local(cluster: ClusterId) -> Ipv6Net {
    let text = cluster.as_str();
    let tail = text.get(text.len() - DIGITS..).unwrap_or_default();
    // Identifiers consist of digits and lowercase letters only.
    let drawn = u64::from_str_radix(tail, 36).unwrap_or_default() & 0xff_ffff_ffff;
    let bits = 0xfd << 120 | u128::from(drawn) << 80;
    Ipv6Net::new_assert(Ipv6Addr::from(bits), 48)
}

/// Prefix of the routing mesh's IPv6 addresses, which end with an IPv4 address of the ingress pool.
/// The same in every cluster, since these addresses never leave a node. The 40 bits after `fd` were
/// drawn at random once (RFC 4193 s. 3.2).
pub const MESH: Ipv6Net =
    Ipv6Net::new_assert(Ipv6Addr::new(0xfd78, 0x4ae5, 0x347b, 0, 0, 0, 0, 0), 96);

/// Derives the IPv6 address of an address of the ingress pool.
pub fn in_mesh(addr: Ipv4Addr) -> Ipv6Addr {
    Ipv6Addr::from(u128::from(MESH.network()) | u128::from(u32::from(addr)))
}

/// The inverse of [`in_mesh`]; `None` for an address outside of [`MESH`].
pub fn of_mesh(addr: Ipv6Addr) -> Option<Ipv4Addr> {
    let [.., a, b, c, d] = addr.octets();
    MESH.contains(&addr).then_some(Ipv4Addr::new(a, b, c, d))
}

/// Characters of an identifier to use: they hold 41 bits.
const DIGITS: usize = 8;

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn net(text: &str) -> IpNet {
        text.parse().unwrap()
    }

    fn derived(subnet: &str, subnet6: &str, addr: &str) -> Option<String> {
        let ipv6 = derived_ipv6(net(subnet), subnet6.parse().unwrap(), addr.parse().unwrap());
        ipv6.map(|ipv6| ipv6.to_string())
    }

    #[test]
    fn an_address_has_the_same_host_part_in_both_subnets() {
        let of = |addr| derived("10.0.0.0/16", "fd00:1::/64", addr);
        assert_eq!(of("10.0.0.7").as_deref(), Some("fd00:1::7"));
        assert_eq!(of("10.0.1.7").as_deref(), Some("fd00:1::107"));
        assert_eq!(of("10.1.0.7"), None, "outside");
        assert_eq!(of("fd00:1::7"), None, "one of IPv6 has no other");
        let small = derived("10.0.0.0/16", "fd00:1::/120", "10.0.1.7");
        assert_eq!(small, None, "no such place");
    }

    #[test]
    fn a_mesh_address_maps_back_to_the_pool_address() {
        let addr = Ipv4Addr::new(10, 255, 1, 10);
        assert_eq!(in_mesh(addr).to_string(), "fd78:4ae5:347b::aff:10a");
        assert_eq!(of_mesh(in_mesh(addr)), Some(addr));
        assert_eq!(of_mesh("fd00::aff:10a".parse().unwrap()), None);
    }

    proptest! {
        #[test]
        fn two_addresses_never_have_one_ipv6_address_and_each_has_one_where_there_is_room(
            base: u32, prefix in 8u8..=29, a: u32, b: u32, base6: u128, prefix6 in 8u8..=120,
        ) {
            let subnet = ipnet::Ipv4Net::new(Ipv4Addr::from(base), prefix).unwrap().trunc();
            let subnet6 = Ipv6Net::new(Ipv6Addr::from(base6), prefix6).unwrap().trunc();
            let inside = |n: u32| Ipv4Addr::from(u32::from(subnet.network()) | n & u32::from(subnet.hostmask()));
            let (a, b) = (inside(a), inside(b));
            let derived = |addr| derived_ipv6(IpNet::V4(subnet), subnet6, IpAddr::V4(addr));
            if has_room(IpNet::V4(subnet), subnet6) {
                prop_assert!(derived(a).is_some_and(|ipv6| subnet6.contains(&ipv6)));
                prop_assert_eq!(derived(a) == derived(b), a == b);
            } else {
                prop_assert_eq!(derived(subnet.broadcast()), None);
            }
        }

        #[test]
        fn clusters_have_different_unique_local_addresses(a: u128) {
            let pool = |bits| unique_local(ClusterId::from_entropy(bits));
            prop_assert!(pool(a).network().is_unique_local());
            prop_assert_eq!(pool(a), pool(a).trunc());
            prop_assert_ne!(pool(a), pool(a ^ 1));
        }
    }
}
