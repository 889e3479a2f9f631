//! Provides a seeded random number generator whose sequence never changes.

use std::ops::RangeInclusive;
use std::time::Duration;

/// SplitMix64 (Steele, Lea, Flood 2014). Not a library's generator, whose sequence may change
/// between versions: a reported seed must always reproduce the same run.
#[derive(Clone, Debug)]
pub struct SeededRng(u64);

impl SeededRng {
    /// Creates a generator from a seed.
    pub fn new(seed: u64) -> Self {
        SeededRng(seed)
    }

    /// Creates an independent generator for a component, so that components do not influence each
    /// other's numbers.
    pub fn fork(&self, who: u64) -> Self {
        let mut own = SeededRng(self.0 ^ who.wrapping_mul(0xA24B_AED4_963E_E407));
        own.roll();
        own
    }

    /// The next number.
    pub fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        z ^ (z >> 31)
    }

    /// A number below `end`; 0 when that is 0.
    pub fn below(&mut self, end: u64) -> u64 {
        self.roll() % end.max(1)
    }

    /// An index into a list of `len`; 0 if it is empty.
    pub fn index(&mut self, len: usize) -> usize {
        usize::try_from(self.below(len as u64)).unwrap_or(0)
    }

    /// `true` with this probability, in percent.
    pub fn percent(&mut self, rng: u64) -> bool {
        self.below(100) < rng
    }

    /// A duration in this range of milliseconds.
    pub fn millis(&mut self, range: RangeInclusive<u64>) -> Duration {
        let width = range.end().saturating_sub(*range.start()) + 1;
        Duration::from_millis(range.start() + self.below(width))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_sequence_of_a_seed_never_changes() {
        let mut rng = SeededRng::new(0);
        assert_eq!(rng.roll(), 0xE220_A839_7B1D_CDAF);
        assert_eq!(rng.roll(), 0x6E78_9E6A_A1B9_65F4);
    }

    #[test]
    fn forks_have_independent_sequences() {
        let rng = SeededRng::new(7);
        assert_ne!(rng.fork(1).roll(), rng.fork(2).roll());
        assert_eq!(rng.fork(1).roll(), rng.fork(1).roll());
    }

    #[test]
    fn times_stay_within_their_bounds() {
        let mut rng = SeededRng::new(3);
        for _ in 0..1000 {
            let time = rng.millis(5..=9).as_millis();
            assert!((5..=9).contains(&time));
        }
    }
}
