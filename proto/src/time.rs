//! Defines timestamps of the cluster's state, and the clock they come from.

use chrono::{DateTime, SecondsFormat, Utc};
use serde::{Deserialize, Serialize};
use std::sync::LazyLock;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::time::Instant;

/// Milliseconds since the Unix epoch, by the clock of the node that proposed the change. For
/// display and delays; safety never depends on it, since clocks may be skewed.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Timestamp(i64);

impl Timestamp {
    /// From milliseconds since the epoch.
    pub const fn from_millis(millis: i64) -> Self {
        Timestamp(millis)
    }

    /// Milliseconds since the epoch.
    pub const fn as_millis(self) -> i64 {
        self.0
    }

    /// Adds a duration.
    #[must_use]
    pub fn after(self, delay: Duration) -> Self {
        Timestamp(self.0.saturating_add(i64::try_from(delay.as_millis()).unwrap_or(i64::MAX)))
    }

    /// Subtracts a duration.
    #[must_use]
    pub fn before(self, span: Duration) -> Self {
        let millis = i64::try_from(span.as_millis()).unwrap_or(i64::MAX);
        Timestamp(self.0.saturating_sub(millis))
    }

    /// Time elapsed since `earlier`; zero if that is in the future.
    pub fn since(self, earlier: Timestamp) -> Duration {
        Duration::from_millis(u64::try_from(self.0.saturating_sub(earlier.0)).unwrap_or(0))
    }

    /// Formats it in RFC 3339, UTC, with milliseconds: `2026-11-20T15:04:05.678Z`.
    pub fn rfc3339(self) -> String {
        let limit = if self.0 < 0 { DateTime::<Utc>::MIN_UTC } else { DateTime::<Utc>::MAX_UTC };
        let time = DateTime::from_timestamp_millis(self.0).unwrap_or(limit);
        time.to_rfc3339_opts(SecondsFormat::Millis, true)
    }
}

impl From<SystemTime> for Timestamp {
    fn from(time: SystemTime) -> Self {
        let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
        Timestamp(i64::try_from(since.as_millis()).unwrap_or(i64::MAX))
    }
}

/// Source of wall-clock time, which tests replace.
pub trait Clock: Send + Sync + std::fmt::Debug {
    /// The current time.
    fn now(&self) -> SystemTime;

    /// The current time as a [`Timestamp`].
    fn timestamp(&self) -> Timestamp {
        self.now().into()
    }
}

/// The system clock.
#[derive(Clone, Copy, Debug, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "the one place where wall-clock time enters")]
    fn now(&self) -> SystemTime {
        SystemTime::now()
    }
}

/// Waits for the next round of something that has to be polled. Rounds fall on multiples of their period,
/// so all polls of the process share their wake-ups. It waits for at least half a period.
pub async fn next_poll(period: Duration) {
    tokio::time::sleep_until(next_poll_at(period)).await;
}

/// Returns when [`next_poll`] would end.
pub fn next_poll_at(period: Duration) -> Instant {
    static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);
    let (origin, latest) = (*ORIGIN, Instant::now() + period * 3 / 2);
    let beyond = (latest - origin).as_nanos().checked_rem(period.as_nanos()).unwrap_or(0);
    latest - Duration::from_nanos(beyond.try_into().unwrap_or(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn polls_wake_together_whenever_they_begin() {
        let second = Duration::from_secs(1);
        let first = next_poll_at(second);
        for _ in 0..50 {
            tokio::time::advance(Duration::from_millis(137)).await;
            for period in [second, 2 * second, 5 * second] {
                let end = next_poll_at(period);
                assert_eq!((end - first).subsec_nanos(), 0);
                let wait = end - Instant::now();
                assert!((period / 2..=period * 3 / 2).contains(&wait), "{wait:?} of {period:?}");
            }
        }
    }
}
