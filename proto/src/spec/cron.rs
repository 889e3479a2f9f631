//! Parses cron schedules of jobs.

use super::cron_dialect;
use super::cron_zone::{self, Zone};
use crate::time::Timestamp;
use chrono::{DateTime, Utc};
use croner::Cron;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

/// A cron expression of five fields (minute, hour, day of month, month, day of week), or one of
/// `@hourly`, `@daily`, `@weekly`, `@monthly`, `@yearly`. It is in UTC, unless it begins with a
/// time zone, as in `CRON_TZ=Europe/Paris 30 4 * * *`.
#[derive(Clone, Debug)]
pub struct Schedule {
    text: String,
    cron: Cron,
    zone: Option<Zone>,
}

/// Error of parsing a cron schedule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseScheduleError {
    /// Invalid syntax.
    #[error(
        "invalid schedule {text:?} ({why}): write minute, hour, day of month, month and day of \
         week, like \"30 4 * * *\" for 04:30 UTC every day, or @hourly, @daily, @weekly, \
         @monthly, @yearly"
    )]
    Syntax {
        /// The input.
        text: String,
        /// Reason.
        why: String,
    },
    /// A time zone that does not exist.
    #[error(
        "unknown time zone {0:?}: write a name of the IANA database, like \"CRON_TZ=Europe/Paris 30 \
         4 * * *\""
    )]
    Zone(String),
    /// A date that does not exist.
    #[error("schedule {0:?} never matches: no such date exists")]
    Never(String),
}

/// Maximum length in bytes.
const MAX_TEXT: usize = 256;

/// The fields, each with its values.
const FIELDS: [(&str, &str); 5] = [
    ("minute", "0 to 59"),
    ("hour", "0 to 23"),
    ("day of month", "1 to 31"),
    ("month", "1 to 12 or JAN to DEC"),
    ("day of week", "0 to 7 or SUN to SAT"),
];

impl Schedule {
    /// Checks that it has the usual five fields, or a name like `@daily`. Earlier releases also
    /// accepted leading seconds and a trailing year.
    pub fn has_five_fields(&self) -> bool {
        has_five_fields(cron_zone::split(&self.text).1)
    }

    /// Checks whether the text of a schedule begins with a time zone.
    pub fn names_zone(text: &str) -> bool {
        cron_zone::split(text).0.is_some()
    }

    /// Checks whether it has a time zone.
    pub fn has_zone(&self) -> bool {
        self.zone.is_some()
    }

    /// The next scheduled time after `now`; `None` if there is none.
    pub fn next_after(&self, now: Timestamp) -> Option<Timestamp> {
        let now = now.as_millis().div_euclid(1_000);
        let next = match &self.zone {
            Some(zone) => zone.next_after(now, |shown| self.next_match(shown)),
            None => self.next_match(now),
        };
        Some(Timestamp::from_millis(next? * 1_000))
    }

    /// The next match of the expression on a clock that never jumps, in seconds.
    fn next_match(&self, after: i64) -> Option<i64> {
        let after: DateTime<Utc> = DateTime::from_timestamp(after, 0)?;
        Some(self.cron.find_next_occurrence(&after, false).ok()?.timestamp())
    }
}

fn has_five_fields(expression: &str) -> bool {
    expression.starts_with('@') || expression.split_whitespace().count() == 5
}

impl FromStr for Schedule {
    type Err = ParseScheduleError;

    fn from_str(text: &str) -> Result<Self, ParseScheduleError> {
        let wrong = |why: String| ParseScheduleError::Syntax {
            text: text.chars().take(MAX_TEXT).collect(),
            why,
        };
        if text.len() > MAX_TEXT {
            return Err(wrong(format!("it is longer than {MAX_TEXT} bytes")));
        }
        let (zone, expression) = cron_zone::split(text);
        let find = |name: &str| {
            Zone::find(name, expression).ok_or_else(|| ParseScheduleError::Zone(name.to_owned()))
        };
        let zone = zone.map(find).transpose()?;
        // Only stored schedules have more fields, and none of those has a zone.
        let cron =
            parse(&as_cron(expression)).filter(|_| zone.is_none() || has_five_fields(expression));
        // The parser's own error names no field, or mentions seven, which it also accepts.
        let cron = cron.ok_or_else(|| {
            wrong(match expression.split_whitespace().count() {
                1 if expression.starts_with('@') => "there is no such name".to_owned(),
                5 => invalid_field(expression),
                fields => format!("it has {fields} of five fields"),
            })
        })?;
        let schedule = Schedule { text: text.to_owned(), cron, zone };
        match schedule.next_match(0) {
            Some(_) => Ok(schedule),
            None => Err(ParseScheduleError::Never(text.to_owned())),
        }
    }
}

fn parse(text: &str) -> Option<Cron> {
    cron_dialect::for_croner(text)?.parse().ok()
}

/// Says which of five fields is invalid, by parsing each one alone.
fn invalid_field(text: &str) -> String {
    for (at, (value, (name, values))) in text.split_whitespace().zip(FIELDS).enumerate() {
        let mut alone = ["*"; FIELDS.len()];
        alone[at] = value;
        if parse(&alone.join(" ")).is_none() {
            return format!("the {name} is {value:?}, and takes {values}");
        }
    }
    "its fields do not fit together".to_owned()
}

/// Marks a schedule whose day of month and day of week must both match. As in cron, that is the
/// case if one of them starts with `*`, as in `*/2`; otherwise either is enough.
fn as_cron(text: &str) -> Cow<'_, str> {
    let fields: Vec<&str> = text.split_whitespace().collect();
    match fields.as_slice() {
        [minute, hour, day, month, weekday]
            if (day.starts_with('*') || weekday.starts_with('*'))
                && *day != "*"
                && *weekday != "*" =>
        {
            Cow::Owned(format!("{minute} {hour} {day} {month} +{weekday}"))
        }
        _ => Cow::Borrowed(text),
    }
}

impl PartialEq for Schedule {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

impl Eq for Schedule {}

impl fmt::Display for Schedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.text)
    }
}

impl Serialize for Schedule {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.text)
    }
}

impl<'de> Deserialize<'de> for Schedule {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(text: &str, now: i64) -> i64 {
        let schedule: Schedule = text.parse().unwrap();
        let next = schedule.next_after(Timestamp::from_millis(now)).unwrap();
        next.as_millis()
    }

    #[test]
    fn the_next_time_is_strictly_later() {
        let minute = 60_000;
        assert_eq!(next("* * * * *", 0), minute);
        assert_eq!(next("* * * * *", minute), 2 * minute);
        assert_eq!(next("*/15 * * * *", minute), 15 * minute);
        assert_eq!(next("@daily", 1), 24 * 60 * minute);
        // The first of January 1970 was a Thursday.
        let day = 24 * 60 * minute;
        assert_eq!(next("0 0 * * MON", 0), 4 * day);
        assert_eq!(next("0 0 3 * MON", 0), 2 * day, "the third, or a Monday");
        assert_eq!(next("0 0 */3 * MON", 0), 18 * day, "the 19th was both");
    }

    /// Returns the next three times after one in UTC, without their year.
    fn next_three(text: &str, now: &str) -> Vec<String> {
        let now = DateTime::parse_from_rfc3339(now).unwrap().timestamp_millis();
        let times = std::iter::successors(Some(now), |now| Some(next(text, *now)));
        times
            .skip(1)
            .take(3)
            .map(|at| Timestamp::from_millis(at).rfc3339()[5..16].to_owned())
            .collect()
    }

    #[test]
    fn a_fixed_time_runs_once_in_the_skipped_and_the_repeated_hour() {
        // Paris goes from 02:00 to 03:00 on 29 March, and from 03:00 to 02:00 on 25 October.
        let nightly = |now| next_three("CRON_TZ=Europe/Paris 30 2 * * *", now);
        assert_eq!(nightly("2026-03-28T00:00:00Z"), ["03-28T01:30", "03-29T01:00", "03-30T00:30"]);
        assert_eq!(nightly("2026-10-24T00:00:00Z"), ["10-24T00:30", "10-25T00:30", "10-26T01:30"]);
        assert_eq!(nightly("2026-10-25T01:00:00Z")[0], "10-26T01:30", "it was 02:30 already");
    }

    #[test]
    fn a_wildcard_follows_the_clocks() {
        let hourly = next_three("TZ=Europe/Paris @hourly", "2026-10-24T23:30:00Z");
        assert_eq!(hourly, ["10-25T00:00", "10-25T01:00", "10-25T02:00"]);
        let skipped = next_three("TZ=Europe/Paris */30 2 * * *", "2026-03-28T01:10:00Z");
        assert_eq!(skipped, ["03-28T01:30", "03-30T00:00", "03-30T00:30"]);
    }

    #[test]
    fn the_day_is_that_of_the_zone() {
        let mondays = next_three("CRON_TZ=Asia/Kathmandu  0 0 * * MON", "2026-01-01T00:00:00Z");
        assert_eq!(mondays, ["01-04T18:15", "01-11T18:15", "01-18T18:15"]);
    }

    #[test]
    fn a_zone_must_exist_and_be_followed_by_five_fields() {
        for (text, expected) in [
            ("CRON_TZ=Europe/Pariss 30 4 * * *", "unknown time zone"),
            ("CRON_TZ= 30 4 * * *", "unknown time zone"),
            ("TZ=Etc/Unknown 30 4 * * *", "unknown time zone"),
            ("TZ=Europe/Paris", "it has 0 of five fields"),
            ("TZ=Europe/Paris 0 30 4 * * *", "it has 6 of five fields"),
            ("TZ=Europe/Paris 30 24 * * *", "the hour is"),
        ] {
            let error = text.parse::<Schedule>().unwrap_err().to_string();
            assert!(error.contains(expected), "{text}: {error}");
        }
        assert!("TZ=UTC @daily".parse::<Schedule>().unwrap().has_five_fields());
    }

    #[test]
    fn stored_spellings_keep_their_times() {
        let times = |text| {
            let times = std::iter::successors(Some(0), |now| Some(next(text, *now)));
            times.take(40).collect::<Vec<_>>()
        };
        for (stored, meaning) in [
            ("0 0 * * SUN-SUN", "0 0 * * *"),
            ("mon 0 * * jan", "1 0 * * 1"),
            ("0 0 * JANFEB */FRI", "0 0 * 12 0,5"),
            ("0 0 * * SUN6", "0 0 * * 6"),
            (",1,,2, 0 5, * *", "1,2 0 5 * *"),
            ("0 0 , * MON", "0 0 * * 1"),
            ("0 0 1 * L", "0 0 1 * *"),
            ("0 0 * * 1,L", "0 0 * * 1"),
            ("0 0 * * 5#2L,1LL", "0 0 * * 5#L,1#L"),
            ("0 0 15W5 * *", "0 0 15W * *"),
            ("0 0 L,LW * *", "0 0 LW * *"),
            ("0 0 0 1 1 * */2", "0 0 0 1 1 * 1971-2999/2"),
        ] {
            assert_eq!(times(stored), times(meaning), "{stored}");
        }
        assert_eq!(next("0 0 * * SUN-SUN", 0), 24 * 60 * 60_000);
    }

    #[test]
    fn spellings_that_the_previous_release_cannot_read_are_refused() {
        for text in ["@midnight", "*,5 * * * *", "0 0 ?,1 * *", "0 0 * * 5-6L", "0 0 * * 1-5/2L"] {
            assert!(text.parse::<Schedule>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_invalid_field_is_named() {
        for (at, (name, _)) in FIELDS.iter().enumerate() {
            for value in ["61", "x", "*/0"] {
                let mut fields = ["1"; FIELDS.len()];
                fields[at] = value;
                let error = fields.join(" ").parse::<Schedule>().unwrap_err().to_string();
                assert!(error.contains(&format!("(the {name} is {value:?}")), "{error}");
            }
        }
    }

    #[test]
    fn extra_fields_are_detected() {
        let five = |text: &str| text.parse::<Schedule>().unwrap().has_five_fields();
        assert!(five("30 4 * * *") && five(" 30  4 * * MON ") && five("@daily"));
        assert!(!five("30 4 * * * *") && !five("0 30 4 * * * 2030"));
    }

    #[test]
    fn an_invalid_schedule_is_rejected_with_an_example() {
        for text in ["", "daily", "61 * * * *", "* * * *", "* * * * * * * *"] {
            let error = text.parse::<Schedule>().unwrap_err();
            assert!(error.to_string().contains("30 4 * * *"), "{text}: {error}");
        }
        let reboot = "@reboot".parse::<Schedule>().unwrap_err().to_string();
        assert!(reboot.contains("there is no such name"), "{reboot}");
        assert!("0 0 30 2 *".parse::<Schedule>().is_err());
        assert!("1 ".repeat(500).parse::<Schedule>().is_err());
    }
}
