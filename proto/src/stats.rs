//! Defines the periods of `weft stats`, and adds up measurements. They are only displayed, so they
//! stay in their wire form.

use crate::time::Timestamp;
use crate::wire::{HttpTraffic, ResourceUsage, RouteStats};
use std::iter::repeat_n;
use std::time::Duration;

/// Time between two points of a history; about one pixel of a small plot of an hour.
pub const STEP: Duration = Duration::from_secs(30);
/// Number of such points that are kept: one hour.
pub const POINTS: usize = 120;
/// Number of points that count as recent traffic: five minutes, so that a quiet site shows some.
pub const RECENT_POINTS: usize = 10;
/// Time that nodes get to store a step, before it is shown.
pub const SETTLE: Duration = Duration::from_secs(5);

/// Status of a request whose client has left before the answer, as in nginx.
pub const CLIENT_GONE: u16 = 499;
/// Status of a probe whose redirects do not end.
pub const REDIRECT_LOOP: u16 = 508;
/// How long a probe waits for its answer.
pub const PROBE_TIMEOUT: Duration = Duration::from_secs(10);

/// A number of points at one resolution. Steps are counted from the Unix epoch, so they are the same
/// on all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Range {
    /// Time between two points; a multiple of [`STEP`].
    pub step: Duration,
    /// Number of points.
    pub points: usize,
}

impl Range {
    /// The finest range.
    pub const HOUR: Range = Range { step: STEP, points: POINTS };
    /// The longest range, which also has the most points.
    pub const WEEK: Range = Range { step: Duration::from_secs(1800), points: 336 };
    /// What nodes keep: an hour, a day and a week.
    pub const KEPT: [Range; 3] =
        [Range::HOUR, Range { step: Duration::from_secs(300), points: 288 }, Range::WEEK];

    /// Returns the finest range that covers this many seconds, or else a week. Zero means an hour.
    pub fn covering(seconds: u64) -> Range {
        if seconds == 0 {
            return Range::HOUR;
        }
        let part = |kept: Range| {
            let points = usize::try_from(seconds.div_ceil(kept.step.as_secs())).ok()?;
            (points <= kept.points).then_some(Range { points, ..kept })
        };
        Range::KEPT.into_iter().find_map(part).unwrap_or(Range::WEEK)
    }

    /// Returns the number of the step that contains a time. A step includes its end.
    pub fn step_at(self, time: Timestamp) -> u64 {
        time.since(Timestamp::default()).as_secs().div_ceil(self.step.as_secs())
    }
}

/// Rounds a time down to the end of a [`STEP`].
pub fn last_step_end(time: Timestamp) -> Timestamp {
    let seconds = time.since(Timestamp::default()).as_secs();
    Timestamp::default().after(Duration::from_secs(seconds - seconds % STEP.as_secs()))
}

/// Returns the time at which histories end that are requested `now`.
pub fn history_end(now: Timestamp) -> Timestamp {
    last_step_end(now.before(SETTLE))
}

impl ResourceUsage {
    /// Adds the current use of another task.
    pub fn include(&mut self, other: &ResourceUsage) {
        let sum =
            |a: Option<u64>, b: Option<u64>| a.into_iter().chain(b).reduce(u64::saturating_add);
        self.nano_cpus = sum(self.nano_cpus, other.nano_cpus);
        self.memory_bytes = sum(self.memory_bytes, other.memory_bytes);
    }

    /// Adds the history of other tasks.
    pub fn include_history(&mut self, other: &ResourceUsage) {
        add_history(&mut self.nano_cpus_history, &other.nano_cpus_history, u64::saturating_add);
        add_history(
            &mut self.memory_bytes_history,
            &other.memory_bytes_history,
            u64::saturating_add,
        );
    }
}

impl HttpTraffic {
    /// Returns the traffic of both.
    #[must_use]
    pub fn plus(self, other: HttpTraffic) -> HttpTraffic {
        HttpTraffic {
            requests: self.requests.saturating_add(other.requests),
            errors: self.errors.saturating_add(other.errors),
            duration_us: self.duration_us.saturating_add(other.duration_us),
            abandoned: self.abandoned.saturating_add(other.abandoned),
        }
    }
}

impl RouteStats {
    /// Adds the traffic of another node.
    pub fn include(&mut self, other: &RouteStats) {
        self.recent = Some(self.recent.unwrap_or_default().plus(other.recent.unwrap_or_default()));
        add_history(&mut self.history, &other.history, HttpTraffic::plus);
    }
}

/// Adds two histories, which align at their ends.
fn add_history<T: Copy + Default>(sum: &mut Vec<T>, other: &[T], add: fn(T, T) -> T) {
    let missing = other.len().min(Range::WEEK.points).saturating_sub(sum.len());
    sum.splice(..0, repeat_n(T::default(), missing));
    for (sum, more) in sum.iter_mut().rev().zip(other.iter().rev()) {
        *sum = add(*sum, *more);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histories_align_at_their_ends_and_unknown_values_add_nothing() {
        let usage = |memory_bytes: Option<u64>, history: &[u64]| ResourceUsage {
            memory_bytes,
            memory_bytes_history: history.to_vec(),
            ..ResourceUsage::default()
        };
        let mut sum = usage(Some(5), &[10]);
        for other in [usage(None, &[1, 2, 3]), usage(Some(2), &[100, 100])] {
            sum.include(&other);
            sum.include_history(&other);
        }
        assert_eq!(sum, usage(Some(7), &[1, 102, 113]));
    }

    #[test]
    fn a_range_has_the_finest_steps_that_are_kept_for_so_long() {
        let ranges = [0, 1, 3600, 3601, 86_400, 86_401, 604_800, u64::MAX].map(Range::covering);
        assert_eq!(
            ranges.map(|range| range.step.as_secs()),
            [30, 30, 30, 300, 300, 1800, 1800, 1800]
        );
        assert_eq!(ranges.map(|range| range.points), [120, 1, 120, 13, 288, 49, 336, 336]);
    }
}
