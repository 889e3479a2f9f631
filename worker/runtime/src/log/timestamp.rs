//! Formats and parses RFC 3339 timestamps in UTC with nanoseconds. They are always 30 characters
//! long, so they also sort as text.

use chrono::{DateTime, SecondsFormat, Utc};
use std::time::{SystemTime, UNIX_EPOCH};

/// Formats a time. Times before 1970 are clamped to the epoch.
pub(super) fn format(time: SystemTime) -> String {
    DateTime::<Utc>::from(time.max(UNIX_EPOCH)).to_rfc3339_opts(SecondsFormat::Nanos, true)
}

/// Parses the output of [`format`].
pub(super) fn parse(text: &str) -> Option<SystemTime> {
    if text.len() == 30 && text.ends_with('Z') { parse_any(text) } else { None }
}

/// Parses an RFC 3339 timestamp with any precision and time zone, as container engines write it.
/// Returns `None` for times before 1970.
pub(crate) fn parse_any(text: &str) -> Option<SystemTime> {
    let time = DateTime::parse_from_rfc3339(text).ok()?;
    (time.timestamp() >= 0).then(|| time.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::time::Duration;

    #[test]
    fn known_times_have_the_expected_format() {
        let at = |seconds, nanos| format(UNIX_EPOCH + Duration::new(seconds, nanos));
        assert_eq!(at(0, 0), "1970-01-01T00:00:00.000000000Z");
        assert_eq!(at(951_782_400, 5), "2000-02-29T00:00:00.000000005Z");
        assert_eq!(at(1_763_648_565, 0), "2025-11-20T14:22:45.000000000Z");
    }

    #[test]
    fn a_time_may_have_another_precision_and_zone() {
        let wanted = parse("2025-11-20T14:22:45.500000000Z");
        assert!(wanted.is_some());
        for same in ["2025-11-20T14:22:45.5Z", "2025-11-20T15:52:45.5+01:30"] {
            assert_eq!(parse_any(same), wanted, "{same}");
        }
        assert!(parse_any("2025-11-20T14:22:45Z").is_some());
        assert_eq!(parse_any("0001-01-01T00:00:00Z"), None, "before 1970");
        assert_eq!(parse_any("never"), None);
    }

    #[test]
    fn invalid_timestamps_are_rejected() {
        assert_eq!(parse("2025-13-20T14:22:45.000000000Z"), None);
        assert_eq!(parse("yesterday"), None);
    }

    proptest! {
        #[test]
        fn what_is_formatted_reads_back(seconds in 0u64..200_000_000_000, nanos in 0u32..1_000_000_000) {
            let time = UNIX_EPOCH + Duration::new(seconds, nanos);
            prop_assert_eq!(parse(&format(time)), Some(time));
        }
    }
}
