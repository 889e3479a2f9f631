//! Assigns firewall marks, which connect packets to a virtual IP with its IPVS service. Pure.
//!
//! Each address has two services: UDP flows leave a removed backend immediately, while connections
//! stay until they close, and an IPVS service supports only one of these behaviors.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use weft_kernel::ipvs::ServiceKey;
use weft_kernel::netlink::Family;

/// Kind of traffic that an IPVS service balances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Traffic {
    /// Connections: TCP, SCTP.
    Streams,
    /// Datagrams: UDP.
    Datagrams,
}

impl Traffic {
    pub(super) const ALL: [Self; 2] = [Self::Streams, Self::Datagrams];

    /// Mark bit that tells the kinds apart, even for addresses that are not known anymore.
    const BIT: u32 = 1;

    /// Returns the kind of traffic of a mark.
    pub(super) fn of(mark: u32) -> Self {
        if mark & Self::BIT == 0 { Self::Streams } else { Self::Datagrams }
    }
}

/// The keys of the services of a set of virtual IPs.
#[derive(Debug)]
pub(super) struct Marks {
    keys: BTreeMap<(IpAddr, Traffic), ServiceKey>,
    owners: BTreeMap<ServiceKey, IpAddr>,
}

impl Marks {
    /// Assigns the marks of all addresses that a task can reach.
    pub(super) fn of<'a>(vips: impl Iterator<Item = &'a IpAddr>) -> Self {
        let keys = keys(vips);
        Self { owners: keys.iter().map(|((addr, _), key)| (*key, *addr)).collect(), keys }
    }

    /// Returns the keys of an address's services.
    pub(super) fn keys(&self, addr: IpAddr) -> impl Iterator<Item = ServiceKey> {
        Traffic::ALL.into_iter().filter_map(move |traffic| self.keys.get(&(addr, traffic)).copied())
    }

    /// Returns the address that a key belongs to.
    pub(super) fn owner(&self, key: ServiceKey) -> Option<IpAddr> {
        self.owners.get(&key).copied()
    }

    /// Returns true if the addresses that both have get the same marks in both.
    pub(super) fn agrees_with(&self, other: &Self) -> bool {
        self.keys.iter().all(|(of, key)| other.keys.get(of).is_none_or(|other| other == key))
    }
}

/// Returns the key of each address's services. Keys depend on the addresses alone, so that a
/// restarted daemon finds its services. If two addresses collide, the later one takes the next free
/// mark.
pub(super) fn keys<'a>(
    vips: impl Iterator<Item = &'a IpAddr>,
) -> BTreeMap<(IpAddr, Traffic), ServiceKey> {
    let mut taken = BTreeSet::new();
    let mut keys = BTreeMap::new();
    for vip in vips {
        let family = Family::of(*vip);
        let mut half = number(*vip);
        // Mark 0 belongs to unmarked packets.
        while half == 0 || !taken.insert((family, half)) {
            half = half.wrapping_add(1) & (u32::MAX >> 1);
        }
        for traffic in Traffic::ALL {
            let bit = match traffic {
                Traffic::Streams => 0,
                Traffic::Datagrams => Traffic::BIT,
            };
            let mark = half << 1 | bit;
            keys.insert((*vip, traffic), ServiceKey { family, mark });
        }
    }
    keys
}

/// Hashes an address to 31 bits. IPv4 addresses in the same /1 never collide.
fn number(addr: IpAddr) -> u32 {
    let whole = match addr {
        IpAddr::V4(addr) => u32::from(addr),
        IpAddr::V6(addr) => {
            let bits = u128::from(addr);
            let words = [bits, bits >> 32, bits >> 64, bits >> 96]
                .map(|word| u32::try_from(word & u128::from(u32::MAX)).unwrap_or(0));
            // Subnets differ in the middle bits and hosts in the last ones: neither may cancel the
            // other.
            words
                .iter()
                .fold(0_u32, |sum, word| sum.rotate_left(5).wrapping_mul(0x9e37_79b1) ^ word)
        }
    };
    whole & (u32::MAX >> 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    #[test]
    fn no_two_services_share_a_mark_and_none_has_mark_zero() {
        let mut vips: Vec<IpAddr> = (0..=255).map(|n| IpAddr::from([10, 5, 0, n])).collect();
        vips.extend([ip("0.0.0.0"), ip("138.5.0.1"), ip("138.5.0.2"), ip("128.0.0.0")]);
        vips.extend((1..=200).map(|n| ip(&format!("fd05:{n:x}::64"))));
        vips.extend((1..=200).map(|n| ip(&format!("fd05::{n:x}"))));
        let keys = keys(vips.iter());
        assert_eq!(keys.len(), 2 * vips.len());
        let distinct: BTreeSet<_> = keys.values().collect();
        assert_eq!(distinct.len(), keys.len());
        assert!(keys.values().all(|key| key.mark > 1));
        for ((_, traffic), key) in &keys {
            assert_eq!(Traffic::of(key.mark), *traffic);
        }
    }

    #[test]
    fn an_address_keeps_its_marks_when_others_are_added_or_removed() {
        let (one, two) = (ip("10.5.0.1"), ip("10.5.0.2"));
        let alone = keys([two].iter());
        let both = keys([one, two].iter());
        assert!(alone.iter().all(|(of, key)| both.get(of) == Some(key)));
    }
}
