//! Indexes the addresses in use as runs of consecutive ones, so that the next free address of a
//! network takes one lookup, however many are in use.

use super::State;
use crate::store::unique_claims::Claim;
use ipnet::{IpAdd, IpSub};
use rpds::RedBlackTreeMapSync;
use std::net::IpAddr;
use weft_proto::NetworkId;

/// Maps the first address of each run to its last one. Runs never touch.
#[derive(Clone, Debug, Default)]
pub(super) struct AddressRuns(RedBlackTreeMapSync<(NetworkId, IpAddr), IpAddr>);

impl AddressRuns {
    /// Records a claim, if it is one of an address.
    pub(super) fn insert(&mut self, claim: &Claim) {
        let &Claim::Address(network, addr) = claim else { return };
        let first = match self.run_from(network, addr) {
            Some((_, last)) if last >= addr => return,
            Some((first, last)) if after(last) == Some(addr) => first,
            Some(_) | None => addr,
        };
        let next = after(addr).and_then(|next| Some((next, *self.0.get(&(network, next))?)));
        if let Some((next, _)) = next {
            self.0.remove_mut(&(network, next));
        }
        self.0.insert_mut((network, first), next.map_or(addr, |(_, last)| last));
    }

    /// Releases a claim, if it is one of an address.
    pub(super) fn remove(&mut self, claim: &Claim) {
        let &Claim::Address(network, addr) = claim else { return };
        let Some((first, last)) = self.run_around(network, addr) else { return };
        match before(addr).filter(|previous| *previous >= first) {
            Some(previous) => self.0.insert_mut((network, first), previous),
            None => _ = self.0.remove_mut(&(network, first)),
        }
        if let Some(next) = after(addr).filter(|next| *next <= last) {
            self.0.insert_mut((network, next), last);
        }
    }

    /// Returns the last run that starts at or before an address.
    fn run_from(&self, network: NetworkId, addr: IpAddr) -> Option<(IpAddr, IpAddr)> {
        let ((of, first), last) = self.0.range(..=(network, addr)).next_back()?;
        (*of == network).then_some((*first, *last))
    }

    fn run_around(&self, network: NetworkId, addr: IpAddr) -> Option<(IpAddr, IpAddr)> {
        self.run_from(network, addr).filter(|(_, last)| *last >= addr)
    }
}

impl State {
    /// Returns the addresses from `first` to `last` that no object holds on a network, in order.
    pub fn free_addresses(
        &self,
        network: NetworkId,
        first: IpAddr,
        last: IpAddr,
    ) -> impl Iterator<Item = IpAddr> + Clone + '_ {
        let free_from = move |addr| match self.address_runs.run_around(network, addr) {
            Some((_, end)) => after(end),
            None => Some(addr),
        };
        std::iter::successors(free_from(first), move |addr| free_from(after(*addr)?))
            .take_while(move |addr| *addr <= last)
    }

    /// Returns the highest address from `first` to `last` that is in use on a network.
    pub fn greatest_address(
        &self,
        network: NetworkId,
        first: IpAddr,
        last: IpAddr,
    ) -> Option<IpAddr> {
        let (_, end) = self.address_runs.run_from(network, last)?;
        (end >= first).then(|| end.min(last))
    }
}

fn after(addr: IpAddr) -> Option<IpAddr> {
    let next: IpAddr = match addr {
        IpAddr::V4(addr) => addr.saturating_add(1u32).into(),
        IpAddr::V6(addr) => addr.saturating_add(1u128).into(),
    };
    (next != addr).then_some(next)
}

fn before(addr: IpAddr) -> Option<IpAddr> {
    let previous: IpAddr = match addr {
        IpAddr::V4(addr) => addr.saturating_sub(1u32).into(),
        IpAddr::V6(addr) => addr.saturating_sub(1u128).into(),
    };
    (previous != addr).then_some(previous)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::network_id;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn addr(number: u32) -> IpAddr {
        IpAddr::V4(number.into())
    }

    #[test]
    fn a_hundred_thousand_addresses_with_one_gap_are_two_entries() {
        let (mut state, network) = (State::default(), network_id(1));
        for number in 1..=100_000 {
            state.address_runs.insert(&Claim::Address(network, addr(number)));
        }
        state.address_runs.remove(&Claim::Address(network, addr(99_000)));
        assert_eq!(state.address_runs.0.size(), 2);
        let free: Vec<_> = state.free_addresses(network, addr(1), addr(100_001)).collect();
        assert_eq!(free, [addr(99_000), addr(100_001)]);
    }

    proptest! {
        #[test]
        fn the_index_agrees_with_a_scan_of_all_addresses(
            base in prop_oneof![Just(0), Just(u32::MAX - 11)],
            steps in proptest::collection::vec((any::<bool>(), 0usize..2, 0u32..12), 0..60),
            (from, to) in (0u32..12, 0u32..12),
        ) {
            let networks = [network_id(1), network_id(2)];
            let (mut state, mut held) = (State::default(), BTreeSet::new());
            for (insert, network, number) in steps {
                let claim = Claim::Address(networks[network], addr(base + number));
                if insert {
                    state.address_runs.insert(&claim);
                    held.insert(claim);
                } else {
                    state.address_runs.remove(&claim);
                    held.remove(&claim);
                }
            }
            let range = base + from.min(to)..=base + from.max(to);
            let (first, last) = (addr(*range.start()), addr(*range.end()));
            for network in networks {
                let is_held = |addr: &IpAddr| held.contains(&Claim::Address(network, *addr));
                let (used, free): (Vec<_>, Vec<_>) = range.clone().map(addr).partition(is_held);
                prop_assert_eq!(state.free_addresses(network, first, last).collect::<Vec<_>>(), free);
                prop_assert_eq!(state.greatest_address(network, first, last), used.last().copied());
            }
        }
    }
}
