//! Computes the delay before a retry (exponential backoff). Pure.

use std::time::Duration;

/// A delay that doubles up to a limit. Callers count the failures, and add jitter if they need it.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The shortest delay.
    pub first: Duration,
    /// The longest delay.
    pub max: Duration,
}

impl Backoff {
    /// Creates a backoff that grows from `first` to `max`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        Self { first, max }
    }

    /// Returns the delay after so many doublings; 0 gives the first one.
    pub fn delay(self, doublings: u32) -> Duration {
        self.first.saturating_mul(2_u32.saturating_pow(doublings)).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_its_limit_and_never_overflows() {
        let backoff = Backoff::new(Duration::from_secs(2), Duration::from_secs(9));
        let seconds = [0, 1, 2, 3, 32, u32::MAX].map(|count| backoff.delay(count).as_secs());
        assert_eq!(seconds, [2, 4, 8, 9, 9, 9]);
    }
}
