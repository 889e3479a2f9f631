//! Holds back the next attempt at an election while disks are still writing the votes of this one (backoff).
//!
//! A vote counts once it is on the voter's disk, and so does the leadership that it leads to. Each
//! further attempt has a higher term, which is one more vote to write: on disks that need longer
//! than an election timeout, terms would count up and nobody would ever lead. How long the others'
//! disks need is not known, so this member expects what its own needed, and waits for longer after
//! each attempt that led to nothing.

use crate::node::Inner;
use parking_lot::Mutex;
use std::sync::Weak;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until};

/// Writes between a vote and the first heartbeat of its leader: the voter's own, which may have to
/// wait for one that is under way, and the leader's.
const WRITES: u32 = 4;

/// Votes without a leader that cause no pause. A member may give some in one election, each for a
/// candidate of a higher term or number.
const FREE_ATTEMPTS: u32 = 4;

/// Pause after the first attempt beyond those; each further one doubles it.
const FIRST_PAUSE: Duration = Duration::from_millis(300);

/// Longest pause: a dead leader must be replaced, however slow the disks.
const LONGEST: Duration = Duration::from_secs(5);

/// The pause of one member.
#[derive(Debug, Default)]
pub(crate) struct ElectionPause {
    state: Mutex<State>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    until: Option<Instant>,
    /// Votes since there was a leader.
    attempts: u32,
    /// Switches openraft's own elections off, and on again.
    inner: Weak<Inner>,
}

impl ElectionPause {
    /// Sets the member whose elections are held back.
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
        // At once: openraft looks at its clock again as soon as the vote is written.
        state.set_elections(false);
        drop(state);
        self.changed.notify_one();
    }

    /// Ends each pause when its time has come. Runs until dropped.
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

/// Returns how long to wait after a vote that took so long to write, and was the last of so many
/// `attempts`; `None` where the election timeout is long enough. Pure.
fn pause(took: Duration, attempts: u32) -> Option<Duration> {
    let vain = attempts
        .checked_sub(FREE_ATTEMPTS + 1)
        .map_or(Duration::ZERO, |n| FIRST_PAUSE * 2_u32.pow(n.min(8)));
    let pause = (took * WRITES).max(vain).min(LONGEST);
    (pause >= FIRST_PAUSE).then_some(pause)
}

/// Returns how long to wait after writing the vote of an elected leader. Its lease began before the
/// write, and its heartbeats have waited behind it since: it gets that time back. Pure.
fn pause_after_election(took: Duration) -> Option<Duration> {
    (took >= FIRST_PAUSE).then_some(took.min(LONGEST))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fast_disks_cause_no_pause_and_slow_ones_time_for_their_writes() {
        let ms = Duration::from_millis;
        assert_eq!(pause(ms(5), 1), None);
        assert_eq!(pause(ms(70), 2), None);
        assert_eq!(pause(ms(900), 1), Some(ms(3600)));
        assert_eq!(pause(ms(30_000), 1), Some(LONGEST));
    }

    #[test]
    fn a_new_leader_gets_back_the_time_in_which_its_vote_was_written() {
        let ms = Duration::from_millis;
        assert_eq!(pause_after_election(ms(20)), None);
        assert_eq!(pause_after_election(ms(1000)), Some(ms(1000)));
    }

    #[test]
    fn attempts_in_vain_make_the_pause_longer_up_to_a_limit() {
        let fast = Duration::from_millis(1);
        let pauses: Vec<_> = (1..=12).map(|attempts| pause(fast, attempts)).collect();
        assert_eq!(pauses[..4], [None; 4]);
        assert_eq!(pauses[4..6], [Some(FIRST_PAUSE), Some(FIRST_PAUSE * 2)]);
        assert!(pauses.is_sorted());
        assert_eq!(pauses[11], Some(LONGEST));
    }
}
