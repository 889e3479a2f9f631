//! Formats and parses times as Docker does: RFC 3339 in responses, Unix seconds in queries.

use crate::error::{ApiError, Result};
use chrono::{DateTime, SecondsFormat};

/// Formats milliseconds since the epoch, with nine fractional digits.
pub(crate) fn rfc3339(millis: i64) -> String {
    DateTime::from_timestamp_millis(millis)
        .unwrap_or_default()
        .to_rfc3339_opts(SecondsFormat::Nanos, true)
}

/// Parses a time in a query, such as `since`: seconds since the epoch with up to nine decimals.
/// Returns milliseconds, or `None` if it is absent, empty or zero.
pub(crate) fn from_query(name: &str, text: Option<&str>) -> Result<Option<i64>> {
    let Some(text) = text.filter(|text| !text.is_empty()) else {
        return Ok(None);
    };
    let invalid = || {
        ApiError::invalid(format!(
            "invalid {name} {text:?}: expected seconds since 1970, such as 1700000000.5"
        ))
    };
    let (seconds, decimals) = text.split_once('.').unwrap_or((text, ""));
    let seconds: i64 = seconds.parse().map_err(|_| invalid())?;
    if !decimals.bytes().all(|byte| byte.is_ascii_digit()) {
        return Err(invalid());
    }
    let thousandths: String = decimals.chars().chain("000".chars()).take(3).collect();
    let thousandths: i64 = thousandths.parse().map_err(|_| invalid())?;
    let millis = seconds.checked_mul(1000).ok_or_else(invalid)?;
    Ok(Some(millis.saturating_add(thousandths)).filter(|millis| *millis != 0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_have_nine_fractional_digits() {
        assert_eq!(rfc3339(1_700_000_000_007), "2023-11-14T22:13:20.007000000Z");
    }

    #[test]
    fn queries_have_seconds_with_decimals() {
        let read = |text| from_query("since", text).unwrap();
        assert_eq!(read(None), None);
        assert_eq!(read(Some("")), None);
        assert_eq!(read(Some("0")), None);
        assert_eq!(read(Some("1700000000")), Some(1_700_000_000_000));
        assert_eq!(read(Some("1700000000.000000000")), Some(1_700_000_000_000));
        assert_eq!(read(Some("1700000000.25")), Some(1_700_000_000_250));
        assert_eq!(read(Some("1700000000.123456789")), Some(1_700_000_000_123));
        for wrong in ["10m", "1.x", "99999999999999999999", "9223372036854775807"] {
            let error = from_query("since", Some(wrong)).unwrap_err();
            assert!(error.message.starts_with("invalid since"), "{error}");
        }
    }
}
