//! Notices when other members stop answering, and when they are back, for the log: one message each,
//! and a reminder now and then.

use crate::member::RaftId;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::Instant;

/// Time without an answer after which a member counts as away. A daemon is restarted in less.
const PATIENCE: Duration = Duration::from_secs(2);

/// Failures further apart say nothing about the time between them: this member had no reason to call.
const GAP: Duration = Duration::from_secs(10);

/// Interval of reminders while a member is away.
const REMINDER: Duration = Duration::from_secs(600);

/// What is to be told of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Notice {
    /// It does not answer any more.
    Away,
    /// It has not answered since that was told.
    StillAway,
    /// It answers again.
    Back,
}

/// The members that do not answer.
#[derive(Debug, Default)]
pub(super) struct Absences(BTreeMap<RaftId, Absence>);

#[derive(Debug)]
struct Absence {
    since: Instant,
    /// Time of the last failure.
    last: Instant,
    /// Time of the last message about it.
    told: Option<Instant>,
}

impl Absences {
    /// Records whether a member has answered a call, and returns what is news.
    pub(super) fn record(&mut self, id: RaftId, answers: bool, now: Instant) -> Option<Notice> {
        if answers {
            return self.0.remove(&id)?.told.map(|_| Notice::Back);
        }
        let absence = self.0.entry(id).or_insert(Absence { since: now, last: now, told: None });
        if now.saturating_duration_since(absence.last) > GAP {
            absence.since = now;
        }
        absence.last = now;
        let notice = match absence.told {
            None if now.saturating_duration_since(absence.since) >= PATIENCE => Notice::Away,
            Some(told) if now.saturating_duration_since(told) >= REMINDER => Notice::StillAway,
            None | Some(_) => return None,
        };
        absence.told = Some(now);
        Some(notice)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Plays calls every 100 ms over so many seconds, and returns what was told.
    fn told(absences: &mut Absences, from: Instant, seconds: u64, answers: bool) -> Vec<Notice> {
        (0..seconds * 10)
            .map(|n| from + Duration::from_millis(n * 100))
            .filter_map(|at| absences.record(RaftId(2), answers, at))
            .collect()
    }

    #[test]
    fn a_member_that_goes_away_is_told_once_with_reminders_and_so_is_its_return() {
        let (mut absences, start) = (Absences::default(), Instant::now());
        assert_eq!(told(&mut absences, start, 1, true), []);
        let hour = told(&mut absences, start, 3600, false);
        assert_eq!(hour[..2], [Notice::Away, Notice::StillAway]);
        assert_eq!(hour.len(), 6);
        let later = start + Duration::from_secs(3600);
        assert_eq!(told(&mut absences, later, 60, true), [Notice::Back]);
    }

    #[test]
    fn a_restart_and_single_failures_long_apart_are_no_news() {
        let (mut absences, start) = (Absences::default(), Instant::now());
        assert_eq!(told(&mut absences, start, 1, false), []);
        assert_eq!(told(&mut absences, start, 1, true), []);
        for minutes in 0..5 {
            let at = start + Duration::from_secs(60 * minutes);
            assert_eq!(absences.record(RaftId(2), false, at), None);
        }
    }
}
