//! Measures how long this member's disk takes for a write. How long the others' take is not known,
//! so timers that wait for them go by the same figure.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Part of the figure that each faster write takes away: a disk counts as slow for some ten writes
/// after its last slow one.
const DECAY: u64 = 8;

/// Greatest figure. After one write that hung for half a minute, a new leader whom nobody answers would
/// keep its followers from electing another for a minute.
const LONGEST: Duration = Duration::from_secs(5);

/// The pace of the disk, in microseconds. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskPace(Arc<AtomicU64>);

impl DiskPace {
    /// Records a write. Called by the log's writer only, one write after the other.
    pub(crate) fn record(&self, took: Duration) {
        let took = u64::try_from(took.min(LONGEST).as_micros()).unwrap_or(u64::MAX);
        let before = self.0.load(Ordering::Relaxed);
        let next = took.max(before - before.div_ceil(DECAY));
        self.0.store(next, Ordering::Relaxed);
    }

    /// Returns how long a write may take, from those of late.
    pub(crate) fn slowest_write(&self) -> Duration {
        Duration::from_micros(self.0.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_write_counts_until_faster_ones_have_followed() {
        let (pace, ms) = (DiskPace::default(), Duration::from_millis);
        assert_eq!(pace.slowest_write(), Duration::ZERO);
        pace.record(ms(2));
        pace.record(ms(800));
        pace.record(ms(1));
        assert_eq!(pace.slowest_write(), ms(700));
        for _ in 0..100 {
            pace.record(ms(1));
        }
        assert_eq!(pace.slowest_write(), ms(1));
        pace.record(ms(29_000));
        assert_eq!(pace.slowest_write(), LONGEST);
    }
}
