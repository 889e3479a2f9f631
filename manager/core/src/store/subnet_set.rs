//! Finds overlaps with many subnets by binary search.

use ipnet::IpNet;

/// The addresses of any number of subnets, of both families.
#[derive(Debug)]
pub struct SubnetSet(Vec<IpNet>);

impl FromIterator<IpNet> for SubnetSet {
    fn from_iter<I: IntoIterator<Item = IpNet>>(subnets: I) -> Self {
        let mut subnets: Vec<_> = subnets.into_iter().map(|subnet| subnet.trunc()).collect();
        // A subnet then directly precedes those that it contains.
        subnets.sort_unstable_by_key(|subnet| (subnet.addr(), subnet.prefix_len()));
        subnets.dedup_by(|later, earlier| earlier.contains(&*later));
        SubnetSet(subnets)
    }
}

impl SubnetSet {
    /// Returns true if `subnet` has an address of the set.
    pub fn overlaps(&self, subnet: IpNet) -> bool {
        let next = self.0.partition_point(|own| own.broadcast() < subnet.network());
        self.0.get(next).is_some_and(|own| own.network() <= subnet.broadcast())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use std::net::IpAddr;

    fn subnet() -> impl Strategy<Value = IpNet> {
        (any::<bool>(), any::<u8>(), 0_u8..=8).prop_map(|(v6, byte, prefix)| {
            let addr = if v6 { IpAddr::from([byte; 16]) } else { IpAddr::from([byte; 4]) };
            IpNet::new(addr, prefix).unwrap()
        })
    }

    proptest! {
        #[test]
        fn it_finds_what_a_comparison_with_each_finds(all in vec(subnet(), 0..8), one in subnet()) {
            let expected = all.iter().any(|other| other.contains(&one) || one.contains(other));
            prop_assert_eq!(all.into_iter().collect::<SubnetSet>().overlaps(one), expected);
        }
    }
}
