//! Parses points in time: RFC 3339, Unix time, or a duration before now.

use chrono::{DateTime, NaiveDate, NaiveDateTime};
use weft_proto::time::Timestamp;

/// A point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimePoint {
    /// Milliseconds before now.
    Ago(u64),
    /// Milliseconds of Unix time.
    At(i64),
}

impl TimePoint {
    /// Returns it in milliseconds of Unix time, and never 0, which means "any time" in requests.
    pub(crate) fn millis(self, now: Timestamp) -> i64 {
        let millis = match self {
            TimePoint::At(millis) => millis,
            TimePoint::Ago(millis) => {
                let back = i64::try_from(millis).unwrap_or(i64::MAX);
                now.as_millis().saturating_sub(back)
            }
        };
        millis.max(1)
    }
}

/// Parses a point in time. Accepts `2026-12-21T16:00:00.123Z` (with any offset or none for UTC, and
/// truncated to the second, minute or day), Unix time in seconds with optional decimals, or a
/// duration such as `10m`.
///
/// # Errors
/// The expected format.
pub(crate) fn parse(text: &str) -> Result<TimePoint, String> {
    if let Some(millis) = date(text).or_else(|| unix_time(text)) {
        return Ok(TimePoint::At(millis));
    }
    weft_units::millis(text).map(TimePoint::Ago).map_err(|_| {
        "expected a time such as 2026-12-21T16:00:00Z, a duration such as 10m, or a Unix timestamp \
         in seconds"
            .to_owned()
    })
}

fn date(text: &str) -> Option<i64> {
    if let Ok(time) = DateTime::parse_from_rfc3339(text) {
        return Some(time.timestamp_millis());
    }
    let formats =
        ["%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M"];
    let time = formats.iter().find_map(|format| NaiveDateTime::parse_from_str(text, format).ok());
    let day = || NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()?.and_hms_opt(0, 0, 0);
    time.or_else(day).map(|time| time.and_utc().timestamp_millis())
}

/// Parses seconds such as `1700000000` or `1700000000.123456789`.
fn unix_time(text: &str) -> Option<i64> {
    let (seconds, decimals) = text.split_once('.').unwrap_or((text, "0"));
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    if !is_number(seconds) || !is_number(decimals) {
        return None;
    }
    let seconds: i64 = seconds.parse().ok().filter(|seconds| *seconds > 0)?;
    let millis: i64 = format!("{decimals:0<3}").get(..3)?.parse().ok()?;
    seconds.checked_mul(1_000)?.checked_add(millis)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::render::time::rfc3339;

    #[test]
    fn a_printed_time_can_be_parsed() {
        let at = Timestamp::from_millis(1_795_187_045_678);
        assert_eq!(parse(&rfc3339(at)), Ok(TimePoint::At(at.as_millis())));
        for (text, millis) in [
            ("2026-11-20T15:04:05Z", 1_795_187_045_000),
            ("2026-11-20T17:04:05.678901234+02:00", 1_795_187_045_678),
            ("2026-11-20T15:04:05.678", 1_795_187_045_678),
            ("2026-11-20 15:04", 1_795_187_040_000),
            ("2026-11-20", 1_795_132_800_000),
            ("1700000000", 1_700_000_000_000),
            ("1700000000.25", 1_700_000_000_250),
        ] {
            assert_eq!(parse(text), Ok(TimePoint::At(millis)), "{text}");
        }
    }

    #[test]
    fn a_duration_counts_back_from_now() {
        let now = Timestamp::from_millis(1_000_000);
        assert_eq!(parse("10m").unwrap().millis(now), 400_000);
        assert_eq!(parse("30d").unwrap().millis(now), 1, "0 would mean any time");
    }

    #[test]
    fn invalid_times_are_rejected_with_the_expected_format() {
        for text in ["", "yesterday", "-5", "2026-13-01", "2026-11-20T25:00:00Z", "1.x", "."] {
            assert!(parse(text).unwrap_err().contains("expected a time"), "{text}");
        }
    }
}
