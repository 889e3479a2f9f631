//! Derives IPv6 addresses from ingress addresses and cluster identifiers, so that they need no
//! allocator of their own.

use crate::id::ClusterId;
use ipnet::Ipv6Net;
use std::net::{Ipv4Addr, Ipv6Addr};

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

    #[test]
    fn a_mesh_address_maps_back_to_the_pool_address() {
        let addr = Ipv4Addr::new(10, 255, 1, 10);
        assert_eq!(in_mesh(addr).to_string(), "fd78:4ae5:347b::aff:10a");
        assert_eq!(of_mesh(in_mesh(addr)), Some(addr));
        assert_eq!(of_mesh("fd00::aff:10a".parse().unwrap()), None);
    }

    proptest! {
        #[test]
        fn clusters_have_different_unique_local_addresses(a: u128) {
            let pool = |bits| unique_local(ClusterId::from_entropy(bits));
            prop_assert!(pool(a).network().is_unique_local());
            prop_assert_eq!(pool(a), pool(a).trunc());
            prop_assert_ne!(pool(a), pool(a ^ 1));
        }
    }
}
