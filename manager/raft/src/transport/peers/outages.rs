//! Decides when to log that another member is unreachable or has recovered: one message each, plus
//! periodic reminders.

use crate::member::RaftId;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Time without a response after which a member counts as unreachable. A daemon restart takes less.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(2);

/// Failures further apart than this are unrelated: no calls were made in between.
const MAX_FAILURE_GAP: Duration = Duration::from_secs(10);

/// Interval of reminders while a member is unreachable.
const REMINDER_INTERVAL: Duration = Duration::from_secs(600);

/// An event to log about a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notice {
    /// It has stopped responding.
    Unreachable,
    /// It has not responded since that was logged.
    StillUnreachable,
    /// It is responding again.
    Recovered,
}

/// The members that are not responding.
#[derive(Debug, Default)]
pub(super) struct Outages(BTreeMap<RaftId, Outage>);

#[derive(Debug)]
struct Outage {
    since: Instant,
    /// Time of the last failure.
    last: Instant,
    /// Time of the last log message about it.
    logged: Option<Instant>,
}

impl Outages {
    /// Records whether a member responded to a call, and returns the event to log, if any.
    pub(super) fn record(&mut self, id: RaftId, responded: bool, now: Instant) -> Option<Notice> {
        if responded {
            return self.0.remove(&id)?.logged.map(|_| Notice::Recovered);
        }
        let outage = self.0.entry(id).or_insert(Outage { since: now, last: now, logged: None });
        if now.saturating_duration_since(outage.last) > MAX_FAILURE_GAP {
            outage.since = now;
        }
        outage.last = now;
        let notice = match outage.logged {
            None if now.saturating_duration_since(outage.since) >= UNREACHABLE_AFTER => {
                Notice::Unreachable
            }
            Some(logged) if now.saturating_duration_since(logged) >= REMINDER_INTERVAL => {
                Notice::StillUnreachable
            }
            None | Some(_) => return None,
        };
        outage.logged = Some(now);
        Some(notice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Simulates a call every 100 ms for `seconds`, and returns the events to log.
    fn logged(outages: &mut Outages, from: Instant, seconds: u64, responded: bool) -> Vec<Notice> {
        (0..seconds * 10)
            .map(|n| from + Duration::from_millis(n * 100))
            .filter_map(|at| outages.record(RaftId(2), responded, at))
            .collect()
    }

    #[test]
    fn an_outage_is_logged_once_with_reminders_and_so_is_the_recovery() {
        let (mut outages, start) = (Outages::default(), Instant::now());
        assert_eq!(logged(&mut outages, start, 1, true), []);
        let hour = logged(&mut outages, start, 3600, false);
        assert_eq!(hour[..2], [Notice::Unreachable, Notice::StillUnreachable]);
        assert_eq!(hour.len(), 6);
        let later = start + Duration::from_secs(3600);
        assert_eq!(logged(&mut outages, later, 60, true), [Notice::Recovered]);
    }

    #[test]
    fn a_restart_and_isolated_failures_are_not_logged() {
        let (mut outages, start) = (Outages::default(), Instant::now());
        assert_eq!(logged(&mut outages, start, 1, false), []);
        assert_eq!(logged(&mut outages, start, 1, true), []);
        for minutes in 0..5 {
            let at = start + Duration::from_secs(60 * minutes);
            assert_eq!(outages.record(RaftId(2), false, at), None);
        }
    }
}
