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
    /// How far the rounds may be ahead of their pace.
    credit: Duration,
    /// When the rounds so far would have finished if they had been one interval apart.
    paid_until: Instant,
}

impl Pacer {
    pub(super) fn new(interval: Duration, now: Instant) -> Self {
        Pacer { interval, credit: interval * (BURST - 1), paid_until: now }
    }

    /// Creates a pacer that only counts the cost of rounds, and lets this much of it pass at once.
    pub(super) fn with_credit(credit: Duration, now: Instant) -> Self {
        Pacer { interval: Duration::ZERO, credit, paid_until: now }
    }

    /// Returns when the next round may start; a time in the past means now.
    pub(super) fn next(&self) -> Instant {
        self.paid_until.checked_sub(self.credit).unwrap_or(self.paid_until)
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
    fn begun(new: fn(Duration, Instant) -> Pacer, cost: Duration, count: usize) -> Vec<u128> {
        let start = Instant::now();
        let (mut pacer, mut now) = (new(INTERVAL, start), start);
        let next = |_| {
            now = now.max(pacer.next());
            pacer.record(now, cost);
            now.duration_since(start).as_millis()
        };
        (0..count).map(next).collect()
    }

    #[test]
    fn burst_starts_immediately_and_later_rounds_an_interval_apart() {
        assert_eq!(begun(Pacer::new, Duration::ZERO, 7), [0, 0, 0, 0, 20, 40, 60]);
    }

    #[test]
    fn expensive_rounds_leave_time_to_others() {
        assert_eq!(begun(Pacer::new, INTERVAL * 10, 4), [0, 140, 340, 540]);
    }

    #[test]
    fn rounds_within_the_credit_start_immediately_and_later_ones_wait_for_their_cost() {
        assert_eq!(begun(Pacer::with_credit, Duration::ZERO, 5), [0; 5]);
        assert_eq!(begun(Pacer::with_credit, INTERVAL / 2, 5), [0, 0, 0, 10, 20]);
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
