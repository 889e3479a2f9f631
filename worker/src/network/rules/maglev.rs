//! Maglev hashing: shares slots equally, and moves few of them when a backend is added or removed
//! (Eisenbud et al., "Maglev: A Fast and Reliable Software Network Load Balancer", NSDI 2016).

use std::hash::{DefaultHasher, Hash, Hasher};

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
    // A stride that is coprime to the size visits every slot.
    let strides: Vec<usize> = (1..size).filter(|stride| is_coprime(*stride, size)).collect();
    let mut all: Vec<Preferences<B>> = backends
        .iter()
        .map(|backend| {
            let mut hasher = DefaultHasher::new();
            (seed, backend).hash(&mut hasher);
            let hash = hasher.finish();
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
                preferences.next = (preferences.next + preferences.stride) % size;
            }
            slots[preferences.next] = Some(preferences.backend);
            free -= 1;
        }
    }
    (0..).zip(slots).filter_map(|(slot, to)| Some((slot, to?))).collect()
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
}
