//! Turns the times of a schedule on the clocks of a time zone into instants, by the rules of Debian's
//! cron for the hour that is skipped and the hour that is repeated. All times are in seconds.

use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// What may precede a schedule and name its zone, as in cronie and Kubernetes.
const PREFIXES: [&str; 2] = ["CRON_TZ=", "TZ="];

/// How many jumps of the clocks a search passes: a century of daylight saving time. A schedule may
/// have only times that are always skipped.
const MAX_JUMPS: usize = 200;

/// The zone of a schedule.
#[derive(Clone, Debug)]
pub(super) struct Zone {
    zone: TimeZone,
    /// Neither the minute nor the hour begins with `*`. Then each time is due when the clocks first
    /// reach or pass it. Otherwise it is due whenever they show it.
    has_fixed_times: bool,
}

/// Splits a schedule into the name of its zone and its expression.
pub(super) fn split(text: &str) -> (Option<&str>, &str) {
    match PREFIXES.iter().find_map(|prefix| text.trim_start().strip_prefix(*prefix)) {
        Some(rest) => {
            let (name, expression) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
            (Some(name), expression.trim_start())
        }
        None => (None, text),
    }
}

impl Zone {
    /// Finds a zone in the database that is compiled in, which is the same on all managers.
    pub(super) fn find(name: &str, expression: &str) -> Option<Zone> {
        let zone = TimeZoneDatabase::bundled().get(name).ok().filter(|zone| !zone.is_unknown())?;
        let is_wildcard =
            |field: &str| field.starts_with('*') || field.eq_ignore_ascii_case("@hourly");
        let has_fixed_times = !expression.split_whitespace().take(2).any(is_wildcard);
        Some(Zone { zone, has_fixed_times })
    }

    /// Returns the first instant after `now` at which a schedule is due. `next_shown` returns its
    /// next time after one that the clocks show.
    pub(super) fn next_after(
        &self,
        now: i64,
        next_shown: impl Fn(i64) -> Option<i64>,
    ) -> Option<i64> {
        let passed = if self.has_fixed_times { self.latest_shown(now)? } else { self.shown(now)? };
        let mut time = next_shown(passed)?;
        let mut due = time - self.offset(now)?;
        for (count, jump) in self.zone.following(Timestamp::from_second(now).ok()?).enumerate() {
            let at = jump.timestamp().as_second();
            if due < at {
                break;
            }
            if count == MAX_JUMPS {
                return None;
            }
            let offset = self.offset(at)?;
            if !self.has_fixed_times {
                time = next_shown(at + offset - 1)?;
            }
            due = at.max(time - offset);
        }
        Some(due)
    }

    /// Returns the latest time that the clocks have shown. They show an earlier one while they repeat
    /// an hour.
    fn latest_shown(&self, now: i64) -> Option<i64> {
        let last_jump = self.zone.preceding(Timestamp::from_second(now + 1).ok()?).next();
        let before_jump = last_jump.and_then(|jump| self.shown(jump.timestamp().as_second() - 1));
        self.shown(now).max(before_jump)
    }

    fn shown(&self, at: i64) -> Option<i64> {
        Some(at + self.offset(at)?)
    }

    fn offset(&self, at: i64) -> Option<i64> {
        Some(self.zone.to_offset(Timestamp::from_second(at).ok()?).seconds().into())
    }
}
