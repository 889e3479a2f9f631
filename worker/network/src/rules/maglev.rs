//! Maglev hashing: shares slots equally, and moves few of them when a backend is added or removed
//! (Eisenbud et al., "Maglev: A Fast and Reliable Software Network Load Balancer", NSDI 2016).

use super::lb_table::{PORT_TABLE_SIZES, TABLE_SIZES};
use std::collections::{BTreeMap, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::LazyLock;

/// The strides for each table size. One that is coprime to the size visits every slot.
static STRIDES: LazyLock<BTreeMap<usize, Vec<usize>>> = LazyLock::new(|| {
    let strides = |size| (1..size).filter(|stride| is_coprime(*stride, size)).collect();
    TABLE_SIZES
        .into_iter()
        .chain(PORT_TABLE_SIZES)
        .map(|size| (size as usize, strides(size as usize)))
        .collect()
});

/// A backend and its preference list of slots.
struct Preferences<B> {
    hash: u64,
    backend: B,
    next: usize,
    stride: usize,
}

/// Assigns every slot to a backend. `seed` gives each caller a different order.
pub(super) fn assign_slots<B: Copy + Hash>(backends: &[B], size: u32, seed: u128) -> Vec<(u32, B)> {
    let size = size as usize;
    let strides = STRIDES.get(&size).map_or(&[][..], Vec::as_slice);
    let mut all: Vec<Preferences<B>> = backends
        .iter()
        .map(|backend| {
            let hash = hash_of(seed, backend);
            Preferences {
                hash,
                backend: *backend,
                next: below(hash, size),
                stride: strides.get(below(hash >> 32, strides.len())).copied().unwrap_or(1),
            }
        })
        .collect();
    // The first backends get the leftover slots of an uneven division; they differ for each caller.
    all.sort_by_key(|preferences| preferences.hash);
    let mut slots: Vec<Option<B>> = vec![None; size];
    let mut free = size;
    while free > 0 && !all.is_empty() {
        for preferences in all.iter_mut().take(free) {
            while slots[preferences.next].is_some() {
                // Thousands of steps for each table, and a division would take most of their time.
                let next = preferences.next + preferences.stride;
                preferences.next = next.checked_sub(size).unwrap_or(next);
            }
            slots[preferences.next] = Some(preferences.backend);
            free -= 1;
        }
    }
    (0..).zip(slots).filter_map(|(slot, to)| Some((slot, to?))).collect()
}

/// Gives each backend as many slots as [`assign_slots`] would, and moves only as many of the
/// `current` ones as that takes. A new table would move many times more, because it has only a few
/// slots for each backend.
pub(super) fn reassign_slots<B: Copy + Hash + Eq>(
    current: &[(u32, B)],
    backends: &[B],
    seed: u128,
) -> Vec<(u32, B)> {
    let size = current.len();
    let mut ranked: Vec<_> = backends.iter().map(|to| (hash_of(seed, to), *to)).collect();
    ranked.sort_by_key(|(hash, _)| *hash);
    let share = |rank| (size + ranked.len() - 1 - rank) / ranked.len();
    let mut due: HashMap<_, _> =
        ranked.iter().enumerate().map(|(rank, (_, to))| (*to, share(rank))).collect();
    let mut take = |to: &B| due.get_mut(to).filter(|due| **due > 0).map(|due| *due -= 1).is_some();
    // A backend gives up the slots that are visited last. The order changes each time, or the
    // oldest backends would end up with the first slots, and so with each caller's first connections.
    let order = hash_of(seed, &backends.len());
    let strides = STRIDES.get(&size).map_or(&[][..], Vec::as_slice);
    let stride = strides.get(below(order >> 32, strides.len())).copied().unwrap_or(1);
    let visited = (0..size).map(|step| (below(order, size) + step * stride) % size);
    let free: Vec<_> = visited.filter(|slot| !take(&current[*slot].1)).collect();
    let turns = (0..size.div_ceil(ranked.len().max(1))).flat_map(|_| &ranked);
    let mut slots = current.to_vec();
    for (slot, (_, to)) in free.into_iter().zip(turns.filter(|(_, to)| take(to))) {
        slots[slot].1 = *to;
    }
    slots
}

fn hash_of(seed: u128, value: &impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    (seed, value).hash(&mut hasher);
    hasher.finish()
}

fn below(hash: u64, limit: usize) -> usize {
    let rest = u32::try_from(hash % limit.max(1) as u64);
    rest.map_or(0, |rest| rest as usize)
}

fn is_coprime(a: usize, b: usize) -> bool {
    match b {
        0 => a == 1,
        b => is_coprime(b, a % b),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn adding_or_removing_a_backend_moves_few_slots() {
        let slots = |of: std::ops::Range<u32>, without: u32| {
            let backends: Vec<u32> = of.filter(|backend| *backend != without).collect();
            assign_slots(&backends, 840, 7)
        };
        for count in [13, 50, 100, 500] {
            let before = slots(0..count, count);
            for after in [slots(0..count + 1, count + 1), slots(0..count, count / 2)] {
                assert_eq!(after.len(), 840);
                let moved = before.iter().zip(&after).filter(|(one, other)| one != other).count();
                assert!(moved <= 120, "{count}: {moved}");
            }
        }
    }

    /// Starts 13 backends, and then one after the other. Returns the slots, and how many moved.
    fn grown_to(count: u32) -> (Vec<(u32, u32)>, usize) {
        let backends = |count| (0..count).collect::<Vec<_>>();
        (14..=count).fold((assign_slots(&backends(13), 840, 7), 0), |(slots, moved), count| {
            let next = reassign_slots(&slots, &backends(count), 7);
            let moved = moved + slots.iter().zip(&next).filter(|(was, is)| was != is).count();
            (next, moved)
        })
    }

    #[test]
    fn reassigning_gives_the_shares_of_a_new_table_and_moves_only_what_they_need() {
        let sorted = |slots: &[(u32, u32)]| {
            let mut backends: Vec<_> = slots.iter().map(|(_, to)| *to).collect();
            backends.sort_unstable();
            backends
        };
        let (mut slots, moved) = grown_to(200);
        // The backend number n needs 840 / n slots, which makes 2,270.
        assert!(moved < 2_600, "{moved}");
        let oldest = slots[..50].iter().filter(|(_, to)| *to < 13).count();
        assert!(oldest < 15, "the oldest backends have {oldest} of the first 50 slots");
        for backends in [0..200, 100..600, 0..1_000, 500..1_500, 3..16] {
            let backends: Vec<_> = backends.collect();
            slots = reassign_slots(&slots, &backends, 7);
            assert_eq!(sorted(&slots), sorted(&assign_slots(&backends, 840, 7)));
        }
    }
}
