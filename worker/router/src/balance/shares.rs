//! Divides requests among services by their weights.

use std::cell::RefCell;

/// Weights, with what each service has got so far.
#[derive(Debug)]
pub(crate) struct Shares {
    weights: Vec<u64>,
    /// What each one is owed; smooth weighted round robin, as nginx does it.
    owed: RefCell<Vec<i128>>,
}

impl Shares {
    /// Divides by weights. `chance` is where threads begin, so that they do not all begin with the same.
    pub(crate) fn new(weights: Vec<u64>, chance: u64) -> Self {
        let total = total(&weights);
        let begin = |at: usize| {
            let offset = super::score(chance, at as u64);
            i128::from(offset.checked_rem(total).unwrap_or(0))
        };
        let owed = (0..weights.len()).map(begin).collect();
        Self { weights, owed: RefCell::new(owed) }
    }

    /// Returns whose turn it is; `None` if nobody has a share.
    pub(crate) fn next(&self) -> Option<usize> {
        let total = total(&self.weights);
        let mut owed = self.owed.borrow_mut();
        for (owed, weight) in owed.iter_mut().zip(&self.weights) {
            *owed += i128::from(*weight);
        }
        let with_share =
            owed.iter_mut().zip(&self.weights).enumerate().filter(|(_, (_, weight))| **weight > 0);
        // The first of equals.
        let (at, (owed, _)) = with_share.rev().max_by_key(|(_, (owed, _))| **owed)?;
        *owed -= i128::from(total);
        Some(at)
    }

    /// Returns the same one for the same key, with the same shares over many keys.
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
    fn shares_are_exact_from_any_beginning() {
        for chance in 0..20 {
            let shares = Shares::new(vec![99, 1, 0], chance);
            let mut got = [0_u32; 3];
            for _ in 0..10_000 {
                got[shares.next().unwrap()] += 1;
            }
            assert!(got[1].abs_diff(100) <= 1 && got[2] == 0, "{got:?}");
        }
    }

    #[test]
    fn four_tasks_and_one_canary_are_twenty_percent_and_well_mixed() {
        let shares = Shares::new(vec![4, 1], 3);
        let turns: Vec<usize> = (0..50).filter_map(|_| shares.next()).collect();
        assert!(turns.chunks(5).all(|five| five.iter().sum::<usize>() == 1));
    }

    #[test]
    fn a_key_always_gets_the_same_service() {
        let shares = Shares::new(vec![3, 1], 0);
        let canaries = (0..10_000).filter(|key| shares.by_key(*key) == Some(1));
        assert!((2_300..2_700).contains(&canaries.count()));
        assert_eq!(Shares::new(vec![0, 0], 0).by_key(1), None);
        assert_eq!(Shares::new(vec![0, 0], 0).next(), None);
    }
}
