//! Estimates this member's disk latency. The other members' latency is unknown, so timers that wait
//! for them use the same estimate.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Each faster write reduces the estimate by this fraction, so a disk counts as slow for about ten
/// writes after its last slow one.
const DECAY: u64 = 8;

/// Upper bound of the estimate. Without it, after one write that hung for half a minute, a new
/// leader that gets no replies would keep its followers from electing another for a minute.
const MAX_LATENCY: Duration = Duration::from_secs(5);

/// The estimated disk latency, in microseconds. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskLatency(Arc<AtomicU64>);

impl DiskLatency {
    /// Records a write. Called only by the log's writer, sequentially.
    pub(crate) fn record(&self, took: Duration) {
        let took = u64::try_from(took.min(MAX_LATENCY).as_micros()).unwrap_or(u64::MAX);
        let before = self.0.load(Ordering::Relaxed);
        let next = took.max(before - before.div_ceil(DECAY));
        self.0.store(next, Ordering::Relaxed);
    }

    /// Returns how long a write may take, based on recent ones.
    pub(crate) fn slowest_write(&self) -> Duration {
        Duration::from_micros(self.0.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_slow_write_counts_until_faster_ones_have_followed() {
        let (latency, ms) = (DiskLatency::default(), Duration::from_millis);
        assert_eq!(latency.slowest_write(), Duration::ZERO);
        latency.record(ms(2));
        latency.record(ms(800));
        latency.record(ms(1));
        assert_eq!(latency.slowest_write(), ms(700));
        for _ in 0..100 {
            latency.record(ms(1));
        }
        assert_eq!(latency.slowest_write(), ms(1));
        latency.record(ms(29_000));
        assert_eq!(latency.slowest_write(), MAX_LATENCY);
    }
}
