//! Generates random numbers that are the same on all platforms. The generators of `rand` may change
//! with its releases, which would invalidate the recorded answers.

/// The SplitMix64 generator.
pub(crate) struct Random(u64);

impl Random {
    /// Starts the stream with this number, which is independent of the seed's other streams.
    pub(crate) fn new(seed: u64, stream: usize) -> Self {
        let first = Self(seed).next();
        Self(Self(first ^ stream as u64).next())
    }

    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    pub(crate) fn below(&mut self, limit: usize) -> usize {
        usize::try_from(self.next() % limit as u64).unwrap()
    }

    pub(crate) fn percent(&mut self, chance: usize) -> bool {
        self.below(100) < chance
    }

    pub(crate) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Joins from one to `most` pieces.
    pub(crate) fn text(&mut self, most: usize, pieces: &[&str]) -> String {
        (0..=self.below(most)).map(|_| self.pick(pieces)).collect()
    }
}
