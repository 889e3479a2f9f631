//! Parses the time that selects a backup.

use std::str::FromStr;
use weft_client::time_point::{self, TimePoint};
use weft_proto::time::Timestamp;

const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 24 * 60 * MINUTE_MS;

/// The value of `--at`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupTime {
    Point(TimePoint),
    /// The last time that a clock in UTC showed this many milliseconds after midnight.
    OfDay(i64),
}

impl BackupTime {
    /// Returns it in milliseconds of Unix time, and never 0, which means "the newest" in requests.
    pub(crate) fn millis(self, now: Timestamp) -> i64 {
        match self {
            BackupTime::Point(point) => point.millis(now),
            BackupTime::OfDay(millis) => {
                let now = now.as_millis();
                (now - (now - millis).rem_euclid(DAY_MS)).max(1)
            }
        }
    }
}

impl FromStr for BackupTime {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match time_of_day(text) {
            Some(millis) => Ok(BackupTime::OfDay(millis)),
            None => time_point::parse(text)
                .map(BackupTime::Point)
                .map_err(|expected| format!("{expected}; or a time of day in UTC such as 16:00")),
        }
    }
}

fn time_of_day(text: &str) -> Option<i64> {
    let (hours, minutes) = text.split_once(':').filter(|(_, minutes)| minutes.len() == 2)?;
    let below = |text: &str, limit: u8| text.parse::<u8>().ok().filter(|number| *number < limit);
    Some((i64::from(below(hours, 24)?) * 60 + i64::from(below(minutes, 60)?)) * MINUTE_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_of_day_is_the_last_one_that_has_passed() {
        let noon = 10 * DAY_MS + 720 * MINUTE_MS;
        let minutes_ago = |text: &str| {
            let at = text.parse::<BackupTime>().unwrap().millis(Timestamp::from_millis(noon));
            (noon - at) / MINUTE_MS
        };
        assert_eq!(["12:00", "9:30", "12:01", "10m"].map(minutes_ago), [0, 150, 1439, 10]);
        for text in ["24:00", "12:60", "12:5", "noon"] {
            assert!(text.parse::<BackupTime>().unwrap_err().contains("16:00"), "{text}");
        }
    }
}
