//! Confirms by a heartbeat quorum that this member is still the leader, for linearizable reads
//! (read index).
//!
//! openraft does the same, but matches a reply to its request by the log entry that it names.
//! Appending an entry and announcing its commit name the same entry: the reply to the first then
//! counts as one to the second, however old it is. A leader that was paused, and replaced
//! meanwhile, finds such replies waiting when it resumes, and would serve a stale read. So a read
//! also waits for this confirmation, which knows when each heartbeat was sent.

use crate::member::RaftId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

/// Logical timestamp that orders the reads and heartbeats of this member. Clocks can stand still
/// between two events; this does not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LogicalTime(u64);

/// For each follower: the latest term in which it recognized this member as the leader, and when
/// the heartbeat that it replied to was sent.
type Recognized = BTreeMap<RaftId, (u64, LogicalTime)>;

/// The followers' replies to this leader's heartbeats.
#[derive(Debug, Default)]
pub(crate) struct HeartbeatAcks {
    moments: AtomicU64,
    recognized: watch::Sender<Recognized>,
}

impl HeartbeatAcks {
    /// Returns a timestamp later than all before.
    pub(crate) fn now(&self) -> LogicalTime {
        LogicalTime(self.moments.fetch_add(1, Ordering::SeqCst))
    }

    /// Records that `follower` recognized the leader of `term`, in reply to a heartbeat sent at
    /// `sent`.
    pub(crate) fn record(&self, follower: RaftId, term: u64, sent: LogicalTime) {
        self.recognized.send_modify(|recognized| {
            let last = recognized.entry(follower).or_insert((term, sent));
            *last = (*last).max((term, sent));
        });
    }

    /// Waits until a majority of each set of `voters` has replied to heartbeats sent after `since`.
    pub(crate) async fn majority(
        &self,
        me: RaftId,
        term: u64,
        since: LogicalTime,
        voters: &[BTreeSet<RaftId>],
    ) {
        let mut recognized = self.recognized.subscribe();
        let confirmed = recognized.wait_for(|by| {
            let recognises = |id: &RaftId| {
                let last = by.get(id);
                *id == me || last.is_some_and(|(of, sent)| *of == term && *sent > since)
            };
            voters.iter().all(|voters| {
                let count = voters.iter().filter(|id| recognises(id)).count();
                count * 2 > voters.len()
            })
        });
        // The sender lives as long as `self`, so this cannot fail.
        drop(confirmed.await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    const ME: RaftId = RaftId(1);
    const TERM: u64 = 7;

    fn voters(ids: &[u64]) -> BTreeSet<RaftId> {
        ids.iter().copied().map(RaftId).collect()
    }

    /// Whether a read that started at `since` is confirmed by now.
    fn is_confirmed(by: &HeartbeatAcks, since: LogicalTime, voters: &[BTreeSet<RaftId>]) -> bool {
        let confirmed = by.majority(ME, TERM, since, voters).now_or_never();
        confirmed.is_some()
    }

    #[test]
    fn only_heartbeats_sent_after_a_read_started_confirm_it() {
        let (by, three) = (HeartbeatAcks::default(), [voters(&[1, 2, 3])]);
        let before = by.now();
        let read = by.now();
        by.record(RaftId(2), TERM, before);
        assert!(!is_confirmed(&by, read, &three), "an answer from before");
        by.record(RaftId(2), TERM - 1, by.now());
        assert!(!is_confirmed(&by, read, &three), "of an earlier office");
        by.record(RaftId(2), TERM, by.now());
        assert!(is_confirmed(&by, read, &three));
        assert!(!is_confirmed(&by, by.now(), &three), "the next read");
    }

    #[test]
    fn while_the_members_change_both_sets_of_voters_must_agree() {
        let by = HeartbeatAcks::default();
        let read = by.now();
        assert!(is_confirmed(&by, read, &[voters(&[1])]), "alone");
        let joint = [voters(&[1, 2, 3]), voters(&[3, 4, 5])];
        by.record(RaftId(2), TERM, by.now());
        by.record(RaftId(4), TERM, by.now());
        assert!(!is_confirmed(&by, read, &joint));
        by.record(RaftId(5), TERM, by.now());
        assert!(is_confirmed(&by, read, &joint));
    }
}
