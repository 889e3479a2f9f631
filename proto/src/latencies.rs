//! A histogram of response times. Histograms add up exactly, which percentiles do not.

use crate::wire::Latencies;
use std::iter::repeat_n;
use std::time::Duration;

/// Each doubling of the time has eight buckets, so the middle of one is off by less than 7%.
const BITS: u32 = 3;
const PER_DOUBLING: u32 = 1 << BITS;
/// It ends at 71 minutes, and also takes what is slower.
const LAST_BUCKET: u32 = (u32::BITS - BITS) * PER_DOUBLING - 1;

impl Latencies {
    /// Counts a request. Allocates only for one that is faster or slower than all so far.
    pub fn add(&mut self, time: Duration) {
        self.add_to_bucket(bucket_of(time), 1);
    }

    /// Adds the requests of another histogram.
    pub fn include(&mut self, other: &Latencies) {
        for (bucket, count) in other.buckets().filter(|(_, count)| *count > 0) {
            self.add_to_bucket(bucket, count);
        }
    }

    /// Returns the number of requests.
    pub fn requests(&self) -> u64 {
        self.counts.iter().copied().fold(0, u64::saturating_add)
    }

    /// Returns the time within which this share of the requests got a response; `None` without any.
    pub fn percentile(&self, percent: u8) -> Option<Duration> {
        let rank = (u128::from(self.requests()) * u128::from(percent)).div_ceil(100).max(1);
        let mut seen = 0;
        let (bucket, _) = self.buckets().find(|(_, count)| {
            seen += u128::from(*count);
            seen >= rank
        })?;
        Some(middle_of(bucket))
    }

    /// Another node may have sent any numbers.
    fn buckets(&self) -> impl Iterator<Item = (u32, u64)> {
        (self.first_bucket..=LAST_BUCKET).zip(self.counts.iter().copied())
    }

    fn add_to_bucket(&mut self, bucket: u32, count: u64) {
        if self.counts.is_empty() {
            self.first_bucket = bucket;
        } else if bucket < self.first_bucket {
            self.counts.splice(..0, repeat_n(0, (self.first_bucket - bucket) as usize));
            self.first_bucket = bucket;
        }
        let index = (bucket - self.first_bucket) as usize;
        if index >= self.counts.len() {
            self.counts.resize(index + 1, 0);
        }
        self.counts[index] = self.counts[index].saturating_add(count);
    }
}

fn bucket_of(time: Duration) -> u32 {
    let micros = u32::try_from(time.as_micros()).unwrap_or(u32::MAX).max(PER_DOUBLING);
    let shift = micros.ilog2() - BITS;
    shift * PER_DOUBLING + (micros >> shift) - PER_DOUBLING
}

fn middle_of(bucket: u32) -> Duration {
    let width = 1_u64 << (bucket / PER_DOUBLING);
    Duration::from_micros(u64::from(PER_DOUBLING + bucket % PER_DOUBLING) * width + width / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(millis: impl IntoIterator<Item = u64>) -> Latencies {
        let mut latencies = Latencies::default();
        millis.into_iter().for_each(|time| latencies.add(Duration::from_millis(time)));
        latencies
    }

    #[test]
    fn a_percentile_is_within_seven_percent_of_the_exact_one() {
        for scale in [1, 7, 300] {
            let latencies = of((1..=1000).rev().map(|n| n * scale));
            for percent in 1..=100 {
                let exact = Duration::from_millis(u64::from(percent) * 10 * scale);
                let found = latencies.percentile(percent).unwrap();
                assert!(found.abs_diff(exact) < exact * 7 / 100, "{found:?} for {exact:?}");
            }
        }
    }

    #[test]
    fn a_quiet_slow_node_weighs_as_much_as_its_requests() {
        let mut sum = of([2000; 2]);
        sum.include(&of([10; 98]));
        assert_eq!(sum, of([10; 98].into_iter().chain([2000; 2])));
        assert_eq!(sum.percentile(95), of([10]).percentile(50));
        assert_eq!(sum.percentile(99), of([2000]).percentile(50));
    }

    #[test]
    fn no_requests_have_no_percentile() {
        assert_eq!(Latencies::default().percentile(50), None);
    }

    #[test]
    fn extreme_times_and_forged_buckets_take_bounded_room() {
        let mut sum = of([0, u64::MAX]);
        sum.include(&Latencies { first_bucket: u32::MAX, counts: vec![1; 3] });
        assert_eq!(sum.requests(), 2);
        sum.include(&Latencies { first_bucket: 0, counts: vec![u64::MAX; 1000] });
        assert_eq!(sum.counts.len(), LAST_BUCKET as usize + 1);
    }
}
