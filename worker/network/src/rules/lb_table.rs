//! Load balancing table: assigns the slots of an nftables map to backends. New connections take the
//! slots round-robin, so a hundred connections reach every task evenly, not only on average.
//!
//! An nftables rule has one `numgen inc` counter for all addresses behind it: a caller that alternates
//! between two services only sees every other slot of each. Therefore every backend has its share of
//! these slots too. And the order is different for each caller, or the first connections of many
//! callers would all go to the same task.

use crate::rules::{Ruleset, maglev};
use std::hash::Hash;
use weft_kernel::nft::{Chain, Expr, Field, Value};

/// Sizes of the slot maps. Their divisors are the backend counts that get exactly equal shares: 1
/// to 4, 6 and 12 for the first size, 5 and 10 for the second, 7 and 8 for the last.
pub const TABLE_SIZES: [u32; 3] = [12, 60, 840];

/// The same for published ports, with one more for 7 to 33 backends. Every ingress node rewrites a
/// table when a backend comes or goes, and the kernel allocates a page to announce each element.
/// Virtual IPs do without it, since each size costs every task two maps.
pub const PORT_TABLE_SIZES: [u32; 4] = [12, 60, 168, 840];

/// Minimum number of slots per backend when there are more than eight. Shares need not be exactly
/// equal then, and with five slots the busiest backend has at most a fifth more than the idlest.
const FAIR_SHARE: usize = 5;

/// One connection in this many takes its slot from a second set of counters. That shifts the first
/// against a caller that cycles through any smaller number of services, since it is prime.
const SHIFT_EVERY: u32 = 61;

/// Adds a chain that translates connections by `lookups`, one rule for each map, and returns the jump
/// to it.
///
/// A connection that misses all maps tries again: its address may have moved to an earlier one between
/// two lookups.
pub fn balancing_chain(rules: &mut Ruleset, lookups: &[Vec<Expr>]) -> Expr {
    let is_due = Expr::is(Field::Increment(SHIFT_EVERY), Value::Number(SHIFT_EVERY - 1));
    rules.chain(Chain::regular("again"), lookups.to_vec());
    let (shift, retry) = (vec![is_due, Expr::jump("again")], vec![Expr::jump("again")]);
    rules.chain(Chain::regular("balance"), [&[shift], lookups, &[retry]].concat());
    Expr::jump("balance")
}

/// Returns the smallest of `sizes` that balances this many backends fairly.
pub fn table_size(sizes: &[u32], backends: usize) -> u32 {
    let fair = |size: &u32| {
        usize::try_from(*size).is_ok_and(|slots| {
            slots % backends.max(1) == 0 || backends > 8 && slots / backends >= FAIR_SHARE
        })
    };
    let [.., largest] = TABLE_SIZES;
    sizes.iter().copied().find(fair).unwrap_or(largest)
}

/// Number of strides that stay balanced: a caller that cycles through 2, 3 or 6 services sees every
/// second, third or sixth slot of each.
const STRIDES: u32 = 6;

/// Maximum number of backends in strict round-robin order. With more, adding or removing a backend
/// must leave most slots unchanged, since hundreds of clients then update their maps.
const FEW: usize = 12;

/// Length of a prefix of such a list that is guaranteed to contain every backend.
const CANDIDATES: usize = 16;

/// Assigns every slot to a backend; empty without backends. `turn` selects the backends that get
/// the slots left over by an uneven division. Together with `of`, the address or port as a number,
/// it also seeds the order, so that a restarted daemon computes the same table.
pub fn assign_slots<B: Copy + Hash>(
    backends: &[B],
    size: u32,
    turn: usize,
    of: u128,
) -> Vec<(u32, B)> {
    let seed = seed(turn, of);
    match backends.len() {
        0 => Vec::new(),
        1..=FEW => in_turn(backends, size, turn, generator(seed)).collect(),
        _ => maglev::assign_slots(backends, size, seed),
    }
}

/// Adapts the `current` slots of the largest table to other backends, and moves as few as possible.
/// `None` if the table is a smaller one, or if the backends are few enough for strict round-robin.
pub fn reassign_slots<B: Copy + Hash + Eq>(
    current: &[(u32, B)],
    backends: &[B],
    turn: usize,
    of: u128,
) -> Option<Vec<(u32, B)>> {
    let [.., largest] = TABLE_SIZES;
    let applies = backends.len() > FEW && current.len() == largest as usize;
    applies.then(|| maglev::reassign_slots(current, backends, seed(turn, of)))
}

fn seed(turn: usize, of: u128) -> u128 {
    turn as u128 ^ of.rotate_left(64)
}

/// Assigns each slot to the least recently used backend.
fn in_turn<B: Copy>(
    backends: &[B],
    size: u32,
    turn: usize,
    mut draw: impl FnMut(usize) -> usize,
) -> impl Iterator<Item = (u32, B)> {
    let mut strides = shares(size, backends.len(), turn, &mut draw);
    // When each backend was last chosen. The initial order is random.
    let mut last: Vec<u32> = (0..).take(backends.len()).collect();
    shuffle(&mut last, &mut draw);
    (0..size).filter_map(move |slot| {
        let share = strides.get_mut((slot % STRIDES) as usize)?;
        let candidates = 0..share.len().min(CANDIDATES);
        let longest_idle = candidates.min_by_key(|at| last[share[*at]])?;
        let backend = share.swap_remove(longest_idle);
        last[backend] = size + slot;
        Some((slot, backends[backend]))
    })
}

/// Returns the backends that share the slots of each remainder modulo `STRIDES`, one forevery slot.
fn shares(
    size: u32,
    backends: usize,
    turn: usize,
    draw: &mut impl FnMut(usize) -> usize,
) -> [Vec<usize>; STRIDES as usize] {
    let mut in_turn = (0..backends).cycle().skip(turn % backends.max(1));
    let mut shares = [const { Vec::new() }; STRIDES as usize];
    // Remainders that are equal modulo three follow each other, and so share evenly together.
    let mut thirds = [0, 1, 2];
    shuffle(&mut thirds, draw);
    for third in thirds {
        for remainder in [third, third + shares.len() / 2] {
            let slots = (size / STRIDES) as usize;
            shares[remainder] = in_turn.by_ref().take(slots).collect();
        }
    }
    shares
}

/// Returns a seeded generator of numbers below a given bound.
fn generator(seed: u128) -> impl FnMut(usize) -> usize {
    let [low, high] = [seed, seed >> 64].map(|half| u64::try_from(half & u128::from(u64::MAX)));
    let mut state = low.unwrap_or_default() ^ splitmix64(high.unwrap_or_default());
    move |room| {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let room = u64::try_from(room).unwrap_or(u64::MAX);
        usize::try_from(splitmix64(state) % room).unwrap_or_default()
    }
}

/// Fisher-Yates shuffle.
fn shuffle<T>(items: &mut [T], draw: &mut impl FnMut(usize) -> usize) {
    for last in (1..items.len()).rev() {
        items.swap(last, draw(last + 1));
    }
}

/// Mixing step of SplitMix64 (Steele, Lea, Flood 2014): maps nearby numbers to distant ones.
pub fn splitmix64(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::{BTreeMap, BTreeSet};

    fn shares(count: usize, turn: usize) -> BTreeMap<usize, u32> {
        let backends: Vec<_> = (0..count).collect();
        let mut shares = BTreeMap::new();
        for (_, to) in assign_slots(&backends, table_size(&TABLE_SIZES, count), turn, 1) {
            *shares.entry(to).or_default() += 1;
        }
        shares
    }

    #[test]
    fn up_to_eight_backends_share_exactly_and_more_share_fairly() {
        for count in 1..=120 {
            let shares = shares(count, 3);
            assert_eq!(shares.len(), count);
            let (least, most) = (shares.values().min(), shares.values().max());
            let (least, spread) = (*least.unwrap(), most.unwrap() - least.unwrap());
            assert!(spread == 0 || count > 8 && least >= 5 && spread == 1);
        }
        let sizes = [4, 5, 7, 12, 2000].map(|count| table_size(&TABLE_SIZES, count));
        assert_eq!(sizes, [12, 60, 840, 12, 840]);
    }

    #[test]
    fn the_turn_selects_which_backends_get_leftover_slots() {
        let most = |turn| {
            let shares = shares(11, turn);
            let most = *shares.values().max().unwrap();
            shares
                .into_iter()
                .filter(|(_, slots)| *slots == most)
                .map(|(backend, _)| backend)
                .collect::<Vec<_>>()
        };
        assert_eq!(most(0), [0, 1, 2, 3, 4]);
        assert_eq!(most(2), [2, 3, 4, 5, 6]);
    }

    /// The backends in the order in which connections reach them.
    fn round(count: usize, turn: usize, of: u128) -> Vec<usize> {
        let backends: Vec<_> = (0..count).collect();
        assign_slots(&backends, table_size(&TABLE_SIZES, count), turn, of)
            .into_iter()
            .collect::<BTreeMap<_, _>>()
            .into_values()
            .collect()
    }

    #[test]
    fn callers_that_cycle_through_services_reach_every_backend_of_each() {
        for (of, stride, offset) in (0..100).flat_map(|of| [(of, 2, 0), (of, 2, 1), (of, 3, 2)]) {
            let strided = |count| round(count, 0, of).into_iter().skip(offset).step_by(stride);
            for count in [2, 3, 5] {
                let seen: BTreeSet<_> = strided(count).collect();
                assert_eq!(seen.len(), count, "address {of}, every {stride}th slot");
            }
        }
    }

    #[test]
    fn a_few_connections_in_a_row_reach_every_backend() {
        for (count, of) in (2..=12).flat_map(|count| (0..300).map(move |of| (count, of))) {
            let round = round(count, 3, of);
            let twice: Vec<_> = round.iter().chain(&round).copied().collect();
            for row in twice.windows(3 * count) {
                // One bit for each backend: a set for each of these rows would take many seconds.
                let seen = row.iter().fold(0_usize, |seen, backend| seen | 1 << backend);
                assert_eq!(seen, (1 << count) - 1, "address {of}: {row:?}");
            }
        }
    }

    #[test]
    fn the_first_connections_of_many_callers_go_to_different_backends() {
        let mut first: BTreeMap<usize, usize> = BTreeMap::new();
        for turn in 0..100 {
            *first.entry(round(5, turn, 7)[0]).or_default() += 1;
        }
        assert!(first.len() == 5 && first.values().all(|count| *count > 5), "{first:?}");
    }

    #[test]
    fn the_assignment_is_deterministic() {
        assert_eq!(round(7, 3, 9), round(7, 3, 9));
        assert_ne!(round(7, 3, 9), round(7, 3, 10));
    }

    #[test]
    fn without_backends_there_are_no_slots() {
        assert_eq!(shares(0, 1).len(), 0);
    }

    #[test]
    fn ports_with_a_few_dozen_backends_are_as_fair_with_a_fifth_of_the_slots() {
        for count in 1..=33 {
            let backends: Vec<_> = (0..count).collect();
            let slots = assign_slots(&backends, table_size(&PORT_TABLE_SIZES, count), 3, 80);
            assert!(slots.len() <= 840 / 5, "{count} backends");
            let share = |backend| slots.iter().filter(|(_, to)| *to == backend).count();
            let shares: BTreeSet<_> = (0..count).map(share).collect();
            let (least, most) = (*shares.first().unwrap(), *shares.last().unwrap());
            assert!(least == most || count > 8 && least >= 5 && most == least + 1, "{count}");
        }
    }
}
