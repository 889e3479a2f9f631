//! Decides when the next batch leaves. Pure.
//!
//! Raft's thread has priority, so it would finish a batch before the callers of the last one have had
//! the CPU to come back, and every batch would be tiny. A batch therefore waits briefly for as many
//! callers as there were last time. A single caller never waits, and neither does one after a pause.

use std::time::Duration;
use tokio::time::Instant;

/// A batch that takes longer than this waits for a slow disk or a distant manager, not for the CPU,
/// and a second one may leave meanwhile. That must be as large, since a small one costs as much.
const PIPELINE_AFTER: Duration = Duration::from_millis(20);

/// A batch that lingers for each caller is so short that one who just missed it stands for several.
const LATE_WEIGHT: usize = 8;

/// The batches in flight, and what the last one has shown.
#[derive(Debug)]
pub(super) struct BatchTiming {
    max_linger: Duration,
    linger_per_caller: Duration,
    in_flight: Vec<Sent>,
    expected: usize,
    linger_until: Instant,
}

/// A batch in flight.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sent {
    pub(super) at: Instant,
    pub(super) requests: usize,
}

impl BatchTiming {
    pub(super) fn new(max_linger: Duration, linger_per_caller: Duration, now: Instant) -> Self {
        BatchTiming {
            max_linger,
            linger_per_caller,
            in_flight: Vec::new(),
            expected: 0,
            linger_until: now,
        }
    }

    /// Returns when the `waiting` requests should leave, unless more arrive or a batch finishes.
    pub(super) fn due(&self, waiting: usize, is_full: bool, now: Instant) -> Option<Instant> {
        match self.in_flight[..] {
            _ if waiting == 0 => None,
            [] | [_] if is_full => Some(now),
            [] if waiting >= self.expected => Some(now),
            [] => Some(self.linger_until),
            [first] if waiting >= first.requests => Some(first.at + PIPELINE_AFTER),
            _ => None,
        }
    }

    pub(super) fn sent(&mut self, batch: Sent) {
        self.in_flight.push(batch);
    }

    /// Records the end of a batch, during which `waiting` further requests have arrived.
    pub(super) fn finished(&mut self, batch: Sent, waiting: usize, now: Instant) {
        if let Some(at) = self.in_flight.iter().position(|sent| *sent == batch) {
            self.in_flight.remove(at);
        }
        let weight = if self.linger_per_caller.is_zero() { 1 } else { LATE_WEIGHT };
        self.expected = batch.requests + waiting * weight;
        let for_callers = self.linger_per_caller * u32::try_from(self.expected).unwrap_or(u32::MAX);
        // Otherwise, waiting for longer than a batch takes would cost more than sending another.
        self.linger_until = now + (now - batch.at).max(for_callers).min(self.max_linger);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn after_batch(requests: usize, took: Duration) -> (BatchTiming, Instant) {
        let batch = Sent { at: Instant::now(), requests };
        let mut timing = BatchTiming::new(MS * 5, MS / 10, batch.at);
        timing.sent(batch);
        timing.finished(batch, 0, batch.at + took);
        (timing, batch.at + took)
    }

    #[test]
    fn callers_are_awaited_for_as_long_as_a_batch_takes_up_to_the_limit() {
        for (took, linger) in [(MS / 2, MS), (MS * 2, MS * 2), (MS * 900, MS * 5)] {
            let (timing, now) = after_batch(10, took);
            assert_eq!(timing.due(9, false, now + MS), Some(now + linger));
            assert_eq!(timing.due(10, false, now), Some(now));
            assert_eq!(timing.due(1, true, now), Some(now));
        }
    }

    #[test]
    fn a_late_caller_stands_for_several_only_where_batches_linger_for_each() {
        for (per_caller, expected) in [(Duration::ZERO, 3), (MS / 10, 2 + LATE_WEIGHT)] {
            let batch = Sent { at: Instant::now(), requests: 2 };
            let mut timing = BatchTiming::new(MS * 5, per_caller, batch.at);
            let now = batch.at + MS * 2;
            timing.sent(batch);
            timing.finished(batch, 1, now);
            assert_eq!(timing.due(expected - 1, false, now), Some(now + MS * 2));
            assert_eq!(timing.due(expected, false, now), Some(now));
        }
    }

    #[test]
    fn second_batch_leaves_if_it_is_full_or_as_large_as_a_slow_one_and_no_third() {
        let (mut timing, now) = after_batch(1, MS);
        let batch = Sent { at: now, requests: 3 };
        timing.sent(batch);
        assert_eq!(timing.due(2, false, now), None);
        assert_eq!(timing.due(3, false, now), Some(now + PIPELINE_AFTER));
        assert_eq!(timing.due(2, true, now), Some(now));
        timing.sent(batch);
        assert_eq!(timing.due(500, true, now), None);
        timing.finished(batch, 2, now);
        assert_eq!(timing.due(2, false, now), None);
    }
}
