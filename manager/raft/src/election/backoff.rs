//! Delays the next election attempt while disks are still writing the votes of the current one
//! (backoff).
//!
//! A vote counts once it is on the voter's disk, and so does the resulting leadership. Each further
//! attempt has a higher term, which is one more vote to write. On disks slower than an election
//! timeout, terms would keep rising and no leader would ever be elected. The other members' disk
//! latency is unknown, so this member assumes its own, and waits longer after each failed attempt.

use crate::node::Inner;
use parking_lot::Mutex;
use std::sync::Weak;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};
use weft_proto::backoff::Backoff;

/// Number of writes between a vote and its leader's first heartbeat: the voter's own, which may
/// have to wait for one in progress, and the leader's.
const WRITES: u32 = 4;

/// Number of votes without a leader that cause no pause. A member may cast several in one election,
/// each for a candidate with a higher term or ID.
const FREE_ATTEMPTS: u32 = 4;

/// Pause after the first attempt beyond those; each further one doubles it.
const FIRST_PAUSE: Duration = Duration::from_millis(300);

/// Longest pause: a dead leader must be replaced, however slow the disks.
const MAX_PAUSE: Duration = Duration::from_secs(5);

/// The pause of one member.
#[derive(Debug, Default)]
pub(crate) struct ElectionPause {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    until: Option<Instant>,
    /// Votes cast since there last was a leader.
    attempts: u32,
    /// Used to disable and re-enable openraft's own elections.
    inner: Weak<Inner>,
}

impl ElectionPause {
    /// Sets the member whose elections are paused.
    pub(crate) fn attach(&self, inner: Weak<Inner>) {
        self.state.lock().inner = inner;
    }

    /// Reports whether no election may be started.
    pub(crate) fn is_on(&self) -> bool {
        self.state.lock().until.is_some()
    }

    /// Records that a vote was written, in the time `took`, for a candidate or an elected leader.
    pub(crate) fn vote_written(&self, took: Duration, elected: bool) {
        let mut state = self.state.lock();
        state.attempts = if elected { 0 } else { state.attempts + 1 };
        let pause = if elected { pause_after_election(took) } else { pause(took, state.attempts) };
        let Some(pause) = pause else {
            return;
        };
        let until = Instant::now() + pause;
        state.until = state.until.max(Some(until));
        // Immediately: openraft checks its timer again as soon as the vote is written.
        state.set_elections(false);
        drop(state);
        self.changed.notify_one();
    }

    /// Ends each pause when it expires. Runs until dropped.
    pub(crate) async fn run(&self) {
        loop {
            let until = self.state.lock().until;
            match until {
                Some(until) => sleep_until(until).await,
                None => self.changed.notified().await,
            }
            let mut state = self.state.lock();
            if state.until.is_some_and(|until| until <= Instant::now()) {
                state.until = None;
                state.set_elections(true);
            }
        }
    }
}

impl State {
    fn set_elections(&self, on: bool) {
        if let Some(inner) = self.inner.upgrade() {
            inner.raft.runtime_config().elect(on);
        }
    }
}

/// Returns the pause after a vote that needed `took` to write and was the last of `attempts`;
/// `None` if the election timeout is long enough.
fn pause(took: Duration, attempts: u32) -> Option<Duration> {
    let vain = attempts
        .checked_sub(FREE_ATTEMPTS + 1)
        .map_or(Duration::ZERO, |n| Backoff::new(FIRST_PAUSE, MAX_PAUSE).delay(n));
    let pause = (took * WRITES).max(vain).min(MAX_PAUSE);
    (pause >= FIRST_PAUSE).then_some(pause)
}

/// Returns the pause after writing an elected leader's vote. Its lease started before the write,
/// and its heartbeats were queued behind it, so the pause compensates for that time.
fn pause_after_election(took: Duration) -> Option<Duration> {
    (took >= FIRST_PAUSE).then_some(took.min(MAX_PAUSE))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_slow_disks_cause_a_pause() {
        let ms = Duration::from_millis;
        assert_eq!(pause(ms(5), 1), None);
        assert_eq!(pause(ms(70), 2), None);
        assert_eq!(pause(ms(900), 1), Some(ms(3600)));
        assert_eq!(pause(ms(30_000), 1), Some(MAX_PAUSE));
    }

    #[test]
    fn a_new_leader_gets_back_the_time_in_which_its_vote_was_written() {
        let ms = Duration::from_millis;
        assert_eq!(pause_after_election(ms(20)), None);
        assert_eq!(pause_after_election(ms(1000)), Some(ms(1000)));
    }

    #[test]
    fn failed_attempts_lengthen_the_pause_up_to_a_limit() {
        let fast = Duration::from_millis(1);
        let pauses: Vec<_> = (1..=12).map(|attempts| pause(fast, attempts)).collect();
        assert_eq!(pauses[..4], [None; 4]);
        assert_eq!(pauses[4..6], [Some(FIRST_PAUSE), Some(FIRST_PAUSE * 2)]);
        assert!(pauses.is_sorted());
        assert_eq!(pauses[11], Some(MAX_PAUSE));
    }
}
