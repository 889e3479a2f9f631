//! Detects a member whose disk was rolled back (log reversion), so that acknowledged log entries
//! are missing.
//!
//! The member cannot detect this from its own files. The others can, in two ways:
//!
//! - During its term, a leader remembers each follower's match index, and sends it when it opens a
//!   stream to that follower.
//! - With each command, a leader writes the durable watermark of every member, including itself: a
//!   committed entry that the member has had on its disk. So every member with the log knows the
//!   watermarks, across leader changes and restarts, and sends them in every call, before the other
//!   member votes or accepts an entry.
//!
//! A member whose log is shorter stops permanently, as with any disk damage: it must not vote again
//! under its old ID. The only undetected case is the loss of the very last entries, newer than the
//! watermarks in the last command, when that command's leader was restarted too.
//!
//! Nobody can tell while all members that know those entries are off. The rest may then elect a leader
//! without them. A member that returns and has committed them stops too, since its state is another one.

use crate::error::Damage;
use crate::member::RaftId;
use crate::types::{LogId, Vote};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::sync::Arc;

/// Name of the file that marks a directory whose member must never participate again.
const MARK: &str = "set-back";
/// Its content if the log has diverged. It is empty if the disk was rolled back.
const DIVERGED: &[u8] = b"diverged\n";

/// Durable watermarks: for each member, the index of a committed entry that it has had on its disk.
/// A correct disk never loses such an entry.
pub(crate) type Watermarks = BTreeMap<RaftId, u64>;

/// Tracks the highest watermarks that this member knows.
#[derive(Debug, Default)]
pub(crate) struct WatermarkTracker(Mutex<Arc<Watermarks>>);

impl WatermarkTracker {
    /// Raises the watermarks; lower ones are ignored.
    pub(crate) fn raise(&self, marks: impl IntoIterator<Item = (RaftId, u64)>) {
        let mut known = self.0.lock();
        for (member, index) in marks {
            if known.get(&member).is_none_or(|last| *last < index) {
                Arc::make_mut(&mut known).insert(member, index);
            }
        }
    }

    /// Drops the watermarks of former members, whose ids are never reused.
    pub(crate) fn retain(&self, is_member: impl Fn(RaftId) -> bool) {
        let mut known = self.0.lock();
        if !known.keys().all(|member| is_member(*member)) {
            Arc::make_mut(&mut known).retain(|member, _| is_member(*member));
        }
    }

    /// Returns all watermarks.
    pub(crate) fn all(&self) -> Arc<Watermarks> {
        self.0.lock().clone()
    }

    /// Returns the watermark of one member.
    pub(crate) fn of(&self, member: RaftId) -> Option<u64> {
        #[cfg(feature = "sim")]
        if crate::sim::is_on() {
            return None;
        }
        self.0.lock().get(&member).copied()
    }
}

/// Match index of each follower, as acknowledged to this member as leader, and the vote by which it
/// led.
#[derive(Debug, Default)]
pub(crate) struct MatchIndexes(Mutex<BTreeMap<RaftId, (Vote, u64)>>);

impl MatchIndexes {
    /// Records that a follower has the log up to `index` on its disk.
    pub(crate) fn record(&self, follower: RaftId, leader_vote: Vote, index: u64) {
        let mut known = self.0.lock();
        let (of, last) = known.entry(follower).or_insert((leader_vote, index));
        *last = if *of == leader_vote { index.max(*last) } else { index };
        *of = leader_vote;
    }

    /// Returns the follower's match index, if acknowledged under this vote.
    pub(crate) fn get(&self, follower: RaftId, leader_vote: Vote) -> Option<u64> {
        // Simulations do their own check for disks that fake syncs.
        #[cfg(feature = "sim")]
        if crate::sim::is_on() {
            return None;
        }
        let known = self.0.lock();
        let (of, last) = known.get(&follower)?;
        (*of == leader_vote).then_some(*last)
    }
}

/// Reports whether a member's log was reverted: it ends before the index that the leader of
/// `leader_vote` knows to be acknowledged. `vote` and `last` are the member's own vote and last
/// entry, in the log or in a snapshot.
///
/// Entries that were acknowledged to a leader stay until a later leader replaces them, whose vote
/// is on the disk by then.
pub(crate) fn has_reverted(
    vote: Option<Vote>,
    last: Option<LogId>,
    leader_vote: Vote,
    acknowledged: Option<u64>,
) -> bool {
    let current = vote.is_none_or(|vote| leader_vote >= vote);
    acknowledged.is_some_and(|index| current && last.is_none_or(|last| last.index < index))
}

/// Checks whether an entry of the current leader's log shows that it lacks the `committed` one.
pub(crate) fn contradicts(entry: LogId, committed: LogId) -> bool {
    entry.index <= committed.index && entry.leader_id > committed.leader_id
        || entry.index >= committed.index && entry.leader_id < committed.leader_id
}

/// Marks the directory so that it is never used again.
pub(crate) fn mark(dir: &Path, damage: &Damage) -> io::Result<()> {
    let mut file = File::create(dir.join(MARK))?;
    if matches!(damage, Damage::LogDiverged) {
        file.write_all(DIVERGED)?;
    }
    file.sync_all()?;
    File::open(dir)?.sync_all()
}

/// Returns why the directory was marked, if it was.
pub(crate) fn marked(dir: &Path) -> Option<Damage> {
    let path = dir.join(MARK);
    let has_diverged = || std::fs::read(&path).is_ok_and(|text| text == DIVERGED);
    path.exists().then(|| if has_diverged() { Damage::LogDiverged } else { Damage::LogReverted })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::LeaderId;

    fn leader_vote(term: u64) -> Vote {
        Vote { leader_id: LeaderId { term, node_id: RaftId(1) }, committed: true }
    }

    #[test]
    fn a_match_index_counts_in_the_same_term_only_and_never_decreases() {
        let known = MatchIndexes::default();
        assert_eq!(known.get(RaftId(2), leader_vote(1)), None);
        known.record(RaftId(2), leader_vote(1), 7);
        known.record(RaftId(2), leader_vote(1), 5);
        assert_eq!(known.get(RaftId(2), leader_vote(1)), Some(7));
        assert_eq!(known.get(RaftId(2), leader_vote(2)), None);
        assert_eq!(known.get(RaftId(3), leader_vote(1)), None);
        known.record(RaftId(2), leader_vote(2), 3);
        assert_eq!(known.get(RaftId(2), leader_vote(2)), Some(3));
    }

    #[test]
    fn watermarks_rise_and_are_dropped_with_their_members() {
        let known = WatermarkTracker::default();
        known.raise([(RaftId(1), 5), (RaftId(2), 4)]);
        let before = known.all();
        known.raise([(RaftId(1), 3), (RaftId(2), 6)]);
        assert_eq!((known.of(RaftId(1)), known.of(RaftId(2))), (Some(5), Some(6)));
        assert_eq!(before.get(&RaftId(2)), Some(&4), "what was written stays");
        known.retain(|member| member == RaftId(2));
        assert_eq!(*known.all(), Watermarks::from([(RaftId(2), 6)]));
    }

    #[test]
    fn a_log_is_reverted_when_it_ends_before_the_match_index_that_the_leader_knows() {
        let last = |index| Some(LogId { leader_id: leader_vote(1).leader_id, index });
        let mine = Some(leader_vote(2));
        assert!(has_reverted(mine, last(6), leader_vote(2), Some(7)));
        assert!(has_reverted(None, None, leader_vote(2), Some(0)));
        assert!(!has_reverted(mine, last(7), leader_vote(2), Some(7)));
        assert!(!has_reverted(mine, last(6), leader_vote(2), None));
        // A later leader may have replaced what an earlier one wrote.
        assert!(!has_reverted(Some(leader_vote(3)), last(6), leader_vote(2), Some(7)));
    }
}
