//! Parses points in time: RFC 3339, Unix time, or a duration before now.

use chrono::DateTime;
use weft_proto::time::Timestamp;

/// A point in time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimePoint {
    /// Milliseconds before now; negative for the future.
    Ago(i64),
    /// Milliseconds of Unix time.
    At(i64),
}

impl TimePoint {
    /// Returns it in milliseconds of Unix time, and never 0, which means "any time" in requests.
    pub fn millis(self, now: Timestamp) -> i64 {
        let millis = match self {
            TimePoint::At(millis) => millis,
            TimePoint::Ago(millis) => now.as_millis().saturating_sub(millis),
        };
        millis.max(1)
    }
}

/// Parses a point in time. Accepts `2026-12-21T16:00:00.123Z` (with any offset or none for UTC, and
/// truncated to the second, minute, hour or day), Unix time in seconds with optional decimals, or a
/// duration such as `10m`, which lies in the future if it is negative.
///
/// # Errors
/// The expected format.
pub fn parse(text: &str) -> Result<TimePoint, String> {
    if let Some(millis) = date(text).or_else(|| unix_time(text)) {
        return Ok(TimePoint::At(millis));
    }
    let (sign, duration) = match text.strip_prefix('-') {
        Some(duration) => (-1, duration),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let ago = |millis| TimePoint::Ago(sign * i64::try_from(millis).unwrap_or(i64::MAX));
    weft_units::millis(duration).map(ago).map_err(|_| {
        "expected a time such as 2026-12-21T16:00:00Z, a duration such as 10m, or a Unix timestamp \
         in seconds"
            .to_owned()
    })
}

/// Completes a time to RFC 3339, and parses that.
fn date(text: &str) -> Option<i64> {
    let (day, rest) = text.split_at_checked("2026-12-21".len())?;
    let (time, offset) = rest.split_at(rest.find(['Z', 'z', '+', '-']).unwrap_or(rest.len()));
    let missing = "T00:00:00".get(time.len()..).unwrap_or_default();
    // Only whole parts may be missing.
    if missing.starts_with('0') {
        return None;
    }
    let offset = if offset.is_empty() { "Z" } else { offset };
    let time = DateTime::parse_from_rfc3339(&format!("{day}{time}{missing}{offset}"));
    time.ok().map(|time| time.timestamp_millis())
}

/// Parses seconds such as `1700000000` or `1700000000.123456789`.
fn unix_time(text: &str) -> Option<i64> {
    let (seconds, decimals) = text.split_once('.').unwrap_or((text, "0"));
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit());
    if !is_number(seconds) || !is_number(decimals) {
        return None;
    }
    let seconds: i64 = seconds.parse().ok()?;
    let millis: i64 = format!("{decimals:0<3}").get(..3)?.parse().ok()?;
    seconds.checked_mul(1_000)?.checked_add(millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_printed_time_can_be_parsed() {
        for (text, millis) in [
            ("2026-11-20T15:04:05.678Z", 1_795_187_045_678),
            ("2026-11-20T15:04:05Z", 1_795_187_045_000),
            ("2026-11-20T17:04:05.678901234+02:00", 1_795_187_045_678),
            ("2026-11-20T15:04:05.678", 1_795_187_045_678),
            ("2026-11-20 15:04", 1_795_187_040_000),
            ("2026-11-20", 1_795_132_800_000),
            ("2026-11-20T15", 1_795_186_800_000),
            ("2026-11-20T17+02:00", 1_795_186_800_000),
            ("2026-11-20T15:04Z", 1_795_187_040_000),
            ("2026-11-20T10:04-05:00", 1_795_187_040_000),
            ("2026-11-20Z", 1_795_132_800_000),
            ("2026-11-20-01:00", 1_795_136_400_000),
            ("0", 0),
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
        assert_eq!(parse("-1m30s").unwrap().millis(now), 1_090_000);
        assert_eq!(parse("30d").unwrap().millis(now), 1, "0 would mean any time");
    }

    #[test]
    fn invalid_times_are_rejected_with_the_expected_format() {
        for text in [
            "",
            "yesterday",
            "-5",
            "2026-13-01",
            "2026-11-20T25:00:00Z",
            "1.x",
            ".",
            "2026-11-20T1",
        ] {
            assert!(parse(text).unwrap_err().contains("expected a time"), "{text}");
        }
    }
}
