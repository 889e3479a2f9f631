//! Formats and parses RFC 3339 times in UTC with nanoseconds: always 30 characters, so they also
//! sort as text.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

const DAY_S: u64 = 86_400;

/// Formats a time; one before 1970 counts as 1970.
pub(super) fn format(time: SystemTime) -> String {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    let (year, month, day) = civil(since.as_secs() / DAY_S);
    let second = since.as_secs() % DAY_S;
    format!(
        "{year:04}-{month:02}-{day:02}T{:02}:{:02}:{:02}.{:09}Z",
        second / 3600,
        second / 60 % 60,
        second % 60,
        since.subsec_nanos(),
    )
}

/// Parses the output of [`format`].
pub(super) fn parse(text: &str) -> Option<SystemTime> {
    let shape = text.is_ascii() && text.len() == 30 && text.ends_with('Z');
    if !shape {
        return None;
    }
    let number = |from: usize, to: usize| text.get(from..to)?.parse::<u64>().ok();
    let days = days(number(0, 4)?, number(5, 7)?, number(8, 10)?)?;
    let second = number(11, 13)? * 3600 + number(14, 16)? * 60 + number(17, 19)?;
    let nanos = u32::try_from(number(20, 29)?).ok()?;
    UNIX_EPOCH.checked_add(Duration::new(days * DAY_S + second, nanos))
}

/// Parses an RFC 3339 time with any precision and time zone, as container engines write it.
pub(crate) fn parse_any(text: &str) -> Option<SystemTime> {
    let (seconds, rest) = text.split_at_checked(19)?;
    let zone = rest.find(['Z', '+', '-'])?;
    let (fraction, zone) = rest.split_at(zone);
    let utc = parse(&format!("{seconds}.{:0<9}Z", fraction.trim_start_matches('.')))?;
    if zone == "Z" {
        return Some(utc);
    }
    let (hours, minutes) = zone.get(1..)?.split_once(':')?;
    let minutes = hours.parse::<u64>().ok()? * 60 + minutes.parse::<u64>().ok()?;
    let offset = Duration::from_secs(minutes * 60);
    match zone.starts_with('-') {
        true => utc.checked_add(offset),
        false => utc.checked_sub(offset),
    }
}

/// Converts days since 1970 to a date. Years start in March here, so that the leap day is the last
/// one and months have a regular pattern: 153 days in five of them.
fn civil(days_since_1970: u64) -> (u64, u64, u64) {
    let days = days_since_1970 + 719_468; // since 1 March of year 0
    let era = days / 146_097; // 400 years
    let day_of_era = days % 146_097;
    let year_of_era =
        (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
    let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
    let month_from_march = (5 * day_of_year + 2) / 153;
    let day = day_of_year - (153 * month_from_march + 2) / 5 + 1;
    let month = if month_from_march < 10 { month_from_march + 3 } else { month_from_march - 9 };
    (era * 400 + year_of_era + u64::from(month <= 2), month, day)
}

/// The inverse of [`civil`]; `None` for an invalid date, or one before 1970.
fn days(year: u64, month: u64, day: u64) -> Option<u64> {
    if !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return None;
    }
    let year = year.checked_sub(u64::from(month <= 2))?;
    let month_from_march = (month + 9) % 12;
    let year_of_era = year % 400;
    let day_of_year = (153 * month_from_march + 2) / 5 + day - 1;
    let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
    (year / 400 * 146_097 + day_of_era).checked_sub(719_468)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn known_times_have_their_known_text() {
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
    fn rubbish_is_no_time() {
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
