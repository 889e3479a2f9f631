//! Histograms of durations.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// A histogram of durations with fixed buckets. Clones share the counts.
#[derive(Clone, Debug)]
pub struct Histogram(Arc<Buckets>);

#[derive(Debug)]
struct Buckets {
    bounds: &'static [Duration],
    /// One per bound, plus an overflow bucket.
    counts: Vec<AtomicU64>,
    nanos: AtomicU64,
}

impl Histogram {
    /// Creates an empty histogram. `bounds` are the buckets' upper bounds, in ascending order.
    pub fn new(bounds: &'static [Duration]) -> Self {
        let counts = (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect();
        Self(Arc::new(Buckets { bounds, counts, nanos: AtomicU64::new(0) }))
    }

    /// Records a duration.
    pub fn observe(&self, took: Duration) {
        let bucket = self.0.bounds.partition_point(|bound| *bound < took);
        if let Some(count) = self.0.counts.get(bucket) {
            count.fetch_add(1, Ordering::Relaxed);
        }
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);
        self.0.nanos.fetch_add(nanos, Ordering::Relaxed);
    }

    /// Returns the cumulative count for each upper bound. The last entry has no bound and counts
    /// everything.
    pub(super) fn cumulative(&self) -> Vec<(Option<Duration>, u64)> {
        let bounds = self.0.bounds.iter().copied().map(Some).chain([None]);
        let mut sum = 0;
        let counts = self.0.counts.iter().map(|count| {
            sum += count.load(Ordering::Relaxed);
            sum
        });
        bounds.zip(counts).collect()
    }

    /// Returns the sum of all durations.
    pub(super) fn sum(&self) -> Duration {
        Duration::from_nanos(self.0.nanos.load(Ordering::Relaxed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn buckets_are_cumulative() {
        const BOUNDS: &[Duration] = &[Duration::from_millis(1), Duration::from_millis(10)];
        let ms = Duration::from_millis;
        let histogram = Histogram::new(BOUNDS);
        for took in [1, 2, 10, 11] {
            histogram.observe(ms(took));
        }
        let expected = [(Some(ms(1)), 1), (Some(ms(10)), 3), (None, 4)];
        assert_eq!(histogram.cumulative(), expected);
        assert_eq!(histogram.sum(), ms(24));
    }
}
