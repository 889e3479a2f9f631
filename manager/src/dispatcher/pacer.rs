//! Rate limit for work that changes trigger: immediate on an idle cluster, batched under load.
//! Pure.

use std::time::Duration;
use tokio::time::Instant;

/// Rounds that may run back to back after an idle period: enough for one command, from a new
/// service through its tasks to the first one serving.
const BURST: u32 = 4;

/// Decides when the next round may start: a burst, then one per interval (GCRA, a leaky bucket).
#[derive(Clone, Copy, Debug)]
pub(super) struct Pacer {
    interval: Duration,
    /// When the rounds so far would have finished if they had been one interval apart.
    paid_until: Instant,
}

impl Pacer {
    pub(super) fn new(interval: Duration, now: Instant) -> Self {
        Pacer { interval, paid_until: now }
    }

    /// Returns when the next round may start; a time in the past means now.
    pub(super) fn next(&self) -> Instant {
        let credit = self.interval * (BURST - 1);
        self.paid_until.checked_sub(credit).unwrap_or(self.paid_until)
    }

    /// Records a round that starts now. One that costs more than an interval delays the next ones
    /// by as much.
    pub(super) fn record(&mut self, now: Instant, cost: Duration) {
        self.paid_until = self.paid_until.max(now) + self.interval.max(cost);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_millis(20);

    /// Returns the start times, in milliseconds, of `count` rounds that are all requested at once.
    fn begun(cost: Duration, count: usize) -> Vec<u128> {
        let start = Instant::now();
        let (mut pacer, mut now) = (Pacer::new(INTERVAL, start), start);
        let next = |_| {
            now = now.max(pacer.next());
            pacer.record(now, cost);
            now.duration_since(start).as_millis()
        };
        (0..count).map(next).collect()
    }

    #[test]
    fn burst_starts_immediately_and_later_rounds_an_interval_apart() {
        assert_eq!(begun(Duration::ZERO, 7), [0, 0, 0, 0, 20, 40, 60]);
    }

    #[test]
    fn expensive_rounds_leave_time_to_others() {
        assert_eq!(begun(INTERVAL * 10, 4), [0, 140, 340, 540]);
    }

    #[test]
    fn a_pause_earns_no_more_than_one_burst() {
        let start = Instant::now();
        let mut pacer = Pacer::new(INTERVAL, start);
        let later = start + Duration::from_secs(60);
        for _ in 0..BURST {
            assert!(pacer.next() <= later);
            pacer.record(later, Duration::ZERO);
        }
        assert_eq!(pacer.next(), later + INTERVAL);
    }
}
