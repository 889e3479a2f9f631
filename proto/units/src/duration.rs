//! Parses durations such as `1m30s`.

use crate::decimal::{self, Decimal};
use std::time::Duration;

const INVALID: &str = "expected a duration with its unit, e.g. 10s, 1m30s or 500ms";
const TOO_LONG: &str = "the duration is too long";

/// One second, in nanoseconds.
const SECOND: u64 = 1_000_000_000;

/// Parses a duration such as `500ms`, `1m30s` or `1.5h`. The units are Go's, plus `d` and `w`; `0`
/// needs none.
///
/// # Errors
/// The text is not a duration, or its milliseconds do not fit in 64 bits.
pub fn duration(text: &str) -> Result<Duration, &'static str> {
    match text {
        "" => return Err(INVALID),
        "0" => return Ok(Duration::ZERO),
        _ => {}
    }
    let mut rest = text;
    let mut nanos: u128 = 0;
    while !rest.is_empty() {
        let (number, tail) = Decimal::split(rest).ok_or(INVALID)?;
        let (unit, tail) = tail.split_at(tail.find(decimal::is_part).unwrap_or(tail.len()));
        let unit = match unit {
            "ns" => 1,
            "us" | "µs" => 1_000,
            "ms" => 1_000_000,
            "s" => SECOND,
            "m" => 60 * SECOND,
            "h" => 3600 * SECOND,
            "d" => 24 * 3600 * SECOND,
            "w" => 7 * 24 * 3600 * SECOND,
            _ => return Err(INVALID),
        };
        nanos = number.times(unit).and_then(|part| nanos.checked_add(part)).ok_or(TOO_LONG)?;
        rest = tail;
    }
    if nanos > Duration::from_millis(u64::MAX).as_nanos() {
        return Err(TOO_LONG);
    }
    Ok(Duration::from_nanos_u128(nanos))
}

/// Parses a [`duration`], rounded to the milliseconds in which specs store it.
///
/// # Errors
/// As [`duration`].
pub fn millis(text: &str) -> Result<u64, &'static str> {
    let rounded = duration(text)? + Duration::from_micros(500);
    u64::try_from(rounded.as_millis()).map_err(|_| TOO_LONG)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn durations_have_units_and_may_have_fractions() {
        for (text, expected) in [
            ("0", 0),
            ("0s", 0),
            ("500ms", 500),
            ("1m30s", 90_000),
            ("1h5m30s20ms", 3_930_020),
            ("1.5s", 1_500),
            (".5m", 30_000),
            ("1.5h", 5_400_000),
            ("30d", 2_592_000_000),
            ("1w", 604_800_000),
            ("2500us", 3),
            ("2499999ns", 2),
            ("0.33333333333333333333333333333333333333333333h", 1_200_000),
        ] {
            assert_eq!(millis(text), Ok(expected), "{text}");
        }
    }

    #[test]
    fn malformed_and_overlong_durations_are_rejected() {
        for text in ["", "5", "s", ".s", "5x", "-5s", "1 s", "5s 3s", "5s3", "1.2.3s", "1e3s"] {
            assert_eq!(duration(text), Err(INVALID), "{text}");
        }
        for text in ["18446744073709551616ms", "99999999999999999999999999999999999999999w"] {
            assert_eq!(duration(text), Err(TOO_LONG), "{text}");
        }
    }

    proptest! {
        #[test]
        fn any_number_of_milliseconds_is_exact(count: u64) {
            prop_assert_eq!(millis(&format!("{count}ms")), Ok(count));
            prop_assert_eq!(millis(&format!("{}.{:03}s", count / 1000, count % 1000)), Ok(count));
        }
    }
}
