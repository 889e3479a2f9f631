//! Relates addresses to the subnets of an overlay network.

use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use std::net::{IpAddr, Ipv6Addr};

/// The subnets of a network. All are on one link, so its tasks reach each other without a router.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Subnets<'a> {
    /// The one that it was created with.
    pub first: IpNet,
    /// Those that it has grown by, oldest first.
    pub added: &'a [Ipv4Net],
    /// That of the derived IPv6 addresses; `None`: IPv4 only.
    pub ipv6: Option<Ipv6Net>,
}

impl<'a> Subnets<'a> {
    /// Those that addresses are allocated from, oldest first.
    pub fn allocated(self) -> impl Iterator<Item = IpNet> + Clone + 'a {
        [self.first].into_iter().chain(self.added.iter().copied().map(IpNet::V4))
    }

    /// All of them, of both address families.
    pub fn all(self) -> impl Iterator<Item = IpNet> + 'a {
        self.allocated().chain(self.ipv6.map(IpNet::V6))
    }

    /// Finds the one that contains an address.
    pub fn containing(self, addr: IpAddr) -> Option<IpNet> {
        self.all().find(|subnet| subnet.contains(&addr))
    }

    /// Adds the prefix length of its subnet to an address; `None` if it is in none.
    pub fn with_prefix(self, addr: IpAddr) -> Option<IpNet> {
        IpNet::new(addr, self.containing(addr)?.prefix_len()).ok()
    }

    /// Counts the addresses of the [allocated](Self::allocated) subnets.
    pub fn size(self) -> u128 {
        self.allocated().map(size).fold(0, u128::saturating_add)
    }

    /// Checks that every IPv4 address has an IPv6 address, unless the network is IPv4 only.
    pub fn fit_ipv6(self) -> bool {
        self.ipv6.is_none_or(|ipv6| self.size() <= size(ipv6.into()))
    }

    /// Derives the IPv6 address that belongs to an IPv4 address, so that both are allocated and
    /// released together. The IPv4 subnets lie end to end in the IPv6 subnet: `10.0.1.7` of
    /// `10.0.1.0/24` is `fd00:1::7`, and `10.9.0.7` of an added `10.9.0.0/24` is `fd00:1::107`.
    ///
    /// `None` if the IPv6 subnet is missing or too small, or if `addr` is in no IPv4 subnet.
    pub fn derived_ipv6(self, addr: IpAddr) -> Option<Ipv6Addr> {
        let (ipv6, IpAddr::V4(ipv4), IpNet::V4(first)) = (self.ipv6?, addr, self.first) else {
            return None;
        };
        let mut start = u128::from(ipv6.network());
        for subnet in [&first].into_iter().chain(self.added) {
            if subnet.contains(&ipv4) {
                let place = u32::from(ipv4) - u32::from(subnet.network());
                let derived = Ipv6Addr::from(start.checked_add(place.into())?);
                return ipv6.contains(&derived).then_some(derived);
            }
            start = start.checked_add(size(IpNet::V4(*subnet)))?;
        }
        None
    }
}

/// Counts the addresses of a subnet.
pub fn size(subnet: IpNet) -> u128 {
    let host_bits = subnet.max_prefix_len() - subnet.prefix_len();
    1u128.checked_shl(host_bits.into()).unwrap_or(u128::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;
    use std::net::Ipv4Addr;

    fn derived(subnets: &[&str], ipv6: &str, addr: &str) -> Option<String> {
        let added: Vec<_> = subnets[1..].iter().map(|net| net.parse().unwrap()).collect();
        let subnets =
            Subnets { first: subnets[0].parse().unwrap(), added: &added, ipv6: ipv6.parse().ok() };
        subnets.derived_ipv6(addr.parse().unwrap()).map(|ipv6| ipv6.to_string())
    }

    #[test]
    fn an_address_has_the_same_host_part_in_both_subnets() {
        let of = |addr| derived(&["10.0.0.0/16"], "fd00:1::/64", addr);
        assert_eq!(of("10.0.0.7").as_deref(), Some("fd00:1::7"));
        assert_eq!(of("10.0.1.7").as_deref(), Some("fd00:1::107"));
        assert_eq!(of("10.1.0.7"), None, "outside");
        assert_eq!(of("fd00:1::7"), None, "one of IPv6 has no other");
        let small = derived(&["10.0.0.0/16"], "fd00:1::/120", "10.0.1.7");
        assert_eq!(small, None, "no such place");
    }

    #[test]
    fn added_subnets_continue_where_the_earlier_ones_end() {
        let of = |addr| derived(&["10.0.1.0/24", "10.9.0.0/23", "10.0.0.0/24"], "fd00::/64", addr);
        assert_eq!(of("10.0.1.7").as_deref(), Some("fd00::7"));
        assert_eq!(of("10.9.1.7").as_deref(), Some("fd00::207"));
        assert_eq!(of("10.0.0.7").as_deref(), Some("fd00::307"));
    }

    proptest! {
        #[test]
        fn two_addresses_never_have_one_ipv6_address_and_each_has_one_where_there_is_room(
            prefixes in proptest::collection::vec(24u8..=29, 1..5), base6: u128, prefix6 in 112u8..=122,
        ) {
            let subnet = |(n, prefix)| Ipv4Net::new(Ipv4Addr::new(10, 9 - n, 0, 0), prefix).unwrap();
            let all: Vec<_> = (0u8..).zip(prefixes).map(subnet).collect();
            let ipv6 = Ipv6Net::new(Ipv6Addr::from(base6), prefix6).unwrap().trunc();
            let subnets = Subnets { first: all[0].into(), added: &all[1..], ipv6: Some(ipv6) };
            let addresses = all.iter().flat_map(|net| ipnet::Ipv4AddrRange::new(net.network(), net.broadcast()));
            let derived: Vec<_> = addresses.filter_map(|addr| subnets.derived_ipv6(addr.into())).collect();
            prop_assert!(derived.iter().all(|addr| ipv6.contains(addr)));
            prop_assert_eq!(derived.iter().collect::<BTreeSet<_>>().len(), derived.len());
            prop_assert_eq!(derived.len() as u128 == subnets.size(), subnets.fit_ipv6());
        }
    }
}
