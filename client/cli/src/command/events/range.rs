//! Turns `--since` and `--until`, which are times or revisions, into the range of events to show.

use crate::render::event::EventRow;
use anyhow::ensure;
use std::str::FromStr;
use std::time::Duration;
use weft_client::time_point;
use weft_client::time_point::TimePoint;
use weft_proto::time::Timestamp;

/// Numbers that may be Unix time in seconds: the years 2001 to 2286.
const UNIX_TIMES: std::ops::Range<u64> = 1_000_000_000..10_000_000_000;

/// Value of `--since` or `--until`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bound {
    /// A revision, or Unix time if the cluster has no such revision.
    Number(u64),
    Time(TimePoint),
}

impl FromStr for Bound {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.parse() {
            Ok(number) => Ok(Bound::Number(number)),
            Err(_) => time_point::parse(text)
                .map(Bound::Time)
                .map_err(|expected| format!("{expected}; or a revision")),
        }
    }
}

impl Bound {
    /// Returns the time in milliseconds, or else the revision.
    fn resolve(self, now: Timestamp, current: u64) -> (Option<i64>, Option<u64>) {
        match self {
            Bound::Time(time) => (Some(time.millis(now)), None),
            Bound::Number(seconds) if UNIX_TIMES.contains(&seconds) && seconds > current => {
                (i64::try_from(seconds * 1_000).ok(), None)
            }
            Bound::Number(revision) => (None, Some(revision)),
        }
    }
}

/// Reports whether [`Range::new`] needs the cluster's revision. Other watches work without a quorum.
pub(super) fn needs_revision(since: Option<Bound>, until: Option<Bound>) -> bool {
    let may_be_time = |bound| matches!(bound, Some(Bound::Number(n)) if UNIX_TIMES.contains(&n));
    may_be_time(since) || may_be_time(until) || matches!(until, Some(Bound::Time(_)))
}

/// The events to show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Range {
    /// 0 for none.
    pub(super) since_revision: u64,
    pub(super) since_ms: Option<i64>,
    /// The stream is complete at this revision.
    pub(super) until_revision: Option<u64>,
    until_ms: Option<i64>,
}

impl Range {
    /// Resolves the options at the time `now`, when the cluster is at the revision `current`.
    pub(super) fn new(
        since: Option<Bound>,
        until: Option<Bound>,
        now: Timestamp,
        current: u64,
    ) -> anyhow::Result<Range> {
        let resolve = |bound: Option<Bound>| bound.map(|bound| bound.resolve(now, current));
        let (mut since_ms, since_revision) = resolve(since).unwrap_or_default();
        let (until_ms, mut until_revision) = resolve(until).unwrap_or_default();
        if let (Some(since), Some(until)) = (since_ms, until_ms) {
            ensure!(since <= until, "--since is later than --until: swap them");
        }
        if until_ms.is_some_and(|until| until <= now.as_millis()) {
            until_revision = Some(current);
            // No new event is that old, so start with the oldest.
            if since_ms.is_none() && since_revision.is_none() {
                since_ms = Some(1);
            }
        }
        let since_revision = since_revision.unwrap_or_default();
        Ok(Range { since_revision, since_ms, until_revision, until_ms })
    }

    /// Returns how long to follow the stream, if `--until` is a time in the future.
    pub(super) fn time_left(&self, now: Timestamp) -> Option<Duration> {
        let until = self.until_ms.filter(|_| self.until_revision.is_none())?;
        Some(Timestamp::from_millis(until).since(now))
    }

    /// Reports whether to show an event. With filters, the first event that the manager sends may
    /// already be past the end.
    pub(super) fn contains(&self, row: &EventRow) -> bool {
        let at = row.at.as_millis();
        self.until_revision.is_none_or(|until| row.revision <= until)
            && self.since_ms.is_none_or(|since| since <= at)
            && self.until_ms.is_none_or(|until| at <= until)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::event::Action;

    const NOW_MS: i64 = 1_700_000_000_000;
    const NOW: Timestamp = Timestamp::from_millis(NOW_MS);

    fn range(since: &str, until: &str, current: u64) -> anyhow::Result<Range> {
        let bound = |text: &str| (!text.is_empty()).then(|| text.parse().unwrap());
        let (since, until) = (bound(since), bound(until));
        Range::new(since, until, NOW, if needs_revision(since, until) { current } else { 0 })
    }

    #[test]
    fn a_number_is_a_revision_unless_it_can_only_be_a_time() {
        let start = |since, current| {
            let range = range(since, "", current).unwrap();
            (range.since_revision, range.since_ms)
        };
        assert_eq!(start("7", 50), (7, None));
        assert_eq!(start("0", 50), (0, None));
        assert_eq!(start("1699999000", 50), (0, Some(NOW_MS - 1_000_000)));
        assert_eq!(start("1699999000", 1_699_999_000), (1_699_999_000, None));
        assert_eq!(start("10m", 50), (0, Some(NOW_MS - 600_000)));
        assert_eq!(start("2023-11-14T22:13:19Z", 50), (0, Some(NOW_MS - 1_000)));
    }

    #[test]
    fn a_past_range_ends_at_the_current_revision_and_a_future_one_on_time() {
        let past = range("", "1m", 50).unwrap();
        assert_eq!((past.since_ms, past.until_revision), (Some(1), Some(50)));
        assert_eq!(past.time_left(NOW), None);
        let future = range("", "-1m", 50).unwrap();
        assert_eq!((future.since_ms, future.until_revision), (None, None));
        assert_eq!(future.time_left(NOW), Some(Duration::from_secs(60)));
        assert!(range("1m", "2m", 50).unwrap_err().to_string().contains("later than"));
    }

    #[test]
    fn events_outside_the_range_are_not_shown() {
        let row = EventRow {
            revision: 9,
            at: Timestamp::from_millis(NOW_MS - 90_000),
            kind: "task",
            id: String::new(),
            name: String::new(),
            action: Action::Update,
            changes: Vec::new(),
        };
        for (since, until, shown) in [
            ("", "", true),
            ("", "9", true),
            ("", "8", false),
            ("2m", "1m", true),
            ("1m", "", false),
            ("3m", "2m", false),
        ] {
            assert_eq!(range(since, until, 50).unwrap().contains(&row), shown, "{since} {until}");
        }
    }
}
