//! Splits traffic between services by weight.

use std::cell::RefCell;

/// Smooth weighted round robin, as in nginx.
#[derive(Debug)]
pub(crate) struct WeightedRoundRobin {
    weights: Vec<u64>,
    /// How far each service is behind its share (nginx's `current_weight`).
    current_weights: RefCell<Vec<i128>>,
}

impl WeightedRoundRobin {
    /// `random` varies the starting point, so that threads do not all start with the same service.
    pub(crate) fn new(weights: Vec<u64>, random: u64) -> Self {
        let total = total(&weights);
        let begin = |at: usize| {
            let offset = super::score(random, at as u64);
            i128::from(offset.checked_rem(total).unwrap_or(0))
        };
        let current_weights = (0..weights.len()).map(begin).collect();
        Self { weights, current_weights: RefCell::new(current_weights) }
    }

    /// Returns the index of the next service; `None` if all weights are zero.
    pub(crate) fn next(&self) -> Option<usize> {
        let total = total(&self.weights);
        let mut current_weights = self.current_weights.borrow_mut();
        for (current_weights, weight) in current_weights.iter_mut().zip(&self.weights) {
            *current_weights += i128::from(*weight);
        }
        let with_share = current_weights
            .iter_mut()
            .zip(&self.weights)
            .enumerate()
            .filter(|(_, (_, weight))| **weight > 0);
        // Reversed so that the first entry wins a tie.
        let (at, (current_weights, _)) =
            with_share.rev().max_by_key(|(_, (current_weights, _))| **current_weights)?;
        *current_weights -= i128::from(total);
        Some(at)
    }

    /// Maps a key to a service consistently. Across many keys, the split follows the weights.
    pub(crate) fn by_key(&self, key: u64) -> Option<usize> {
        let place = super::score(key, 0).checked_rem(total(&self.weights))?;
        let mut end = 0;
        self.weights.iter().position(|weight| {
            end += weight;
            place < end
        })
    }
}

fn total(weights: &[u64]) -> u64 {
    weights.iter().sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_are_exact_from_any_starting_point() {
        for random in 0..20 {
            let shares = WeightedRoundRobin::new(vec![99, 1, 0], random);
            let mut got = [0_u32; 3];
            for _ in 0..10_000 {
                got[shares.next().unwrap()] += 1;
            }
            assert!(got[1].abs_diff(100) <= 1 && got[2] == 0, "{got:?}");
        }
    }

    #[test]
    fn four_tasks_and_one_canary_are_twenty_percent_and_well_mixed() {
        let shares = WeightedRoundRobin::new(vec![4, 1], 3);
        let turns: Vec<usize> = (0..50).filter_map(|_| shares.next()).collect();
        assert!(turns.chunks(5).all(|five| five.iter().sum::<usize>() == 1));
    }

    #[test]
    fn a_key_always_gets_the_same_service() {
        let shares = WeightedRoundRobin::new(vec![3, 1], 0);
        let canaries = (0..10_000).filter(|key| shares.by_key(*key) == Some(1));
        assert!((2_300..2_700).contains(&canaries.count()));
        assert_eq!(WeightedRoundRobin::new(vec![0, 0], 0).by_key(1), None);
        assert_eq!(WeightedRoundRobin::new(vec![0, 0], 0).next(), None);
    }
}
