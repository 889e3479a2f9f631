//! Decides whether this manager has lost touch with the cluster. Its agents would then be marked down
//! although they send heartbeats, or get no new assignments.

use std::time::Duration;
use weft_raft::RaftId;

/// Interval between two calls of [`Isolation::tick`]. Counting them leaves out the time in which
/// this manager was paused.
pub(super) const TICK: Duration = Duration::from_millis(250);
/// Ticks without a leader that hears this manager: 3 s, longer than an election.
const UNHEARD_TICKS: u32 = 12;
/// Ticks without catching up with the cluster, as on a stalled disk: 10 s. A busy manager lags for
/// less, and its agents would only make the others busier.
const LAGGING_TICKS: u32 = 40;

/// What this manager knows of its connection to the leader.
#[derive(Debug, Default)]
pub(super) struct Isolation {
    unheard: u32,
    /// A revision that the cluster had, and the ticks since then.
    awaited: Option<(u64, u32)>,
    /// The members that have answered its last probe, since a leader last heard it.
    reachable: Vec<RaftId>,
}

impl Isolation {
    /// Records that the leader got a report, and that the cluster has reached a revision.
    pub(super) fn reported(&mut self, revision: u64) {
        self.unheard = 0;
        self.awaited.get_or_insert((revision, 0));
        self.reachable.clear();
    }

    /// Records the members that have answered a probe, after a report has failed.
    pub(super) fn probed(&mut self, answering: impl Iterator<Item = RaftId>) {
        self.reachable = answering.collect();
    }

    /// Returns true if this member was among them.
    pub(super) fn reaches(&self, member: RaftId) -> bool {
        self.reachable.contains(&member)
    }

    /// Returns true if a manager whose state is at `revision` is isolated.
    pub(super) fn tick(&mut self, revision: u64) -> bool {
        self.unheard = self.unheard.saturating_add(1);
        self.awaited = self
            .awaited
            .filter(|(awaited, _)| revision < *awaited)
            .map(|(awaited, ticks)| (awaited, ticks.saturating_add(1)));
        self.unheard > UNHEARD_TICKS || self.awaited.is_some_and(|(_, ticks)| ticks > LAGGING_TICKS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the first tick at which it is isolated, given the cluster's and its own revision.
    fn isolated_at(cluster: fn(u64) -> Option<u64>, own: fn(u64) -> u64) -> Option<u64> {
        let mut isolation = Isolation::default();
        (1..200).find(|tick| {
            cluster(*tick).into_iter().for_each(|revision| isolation.reported(revision));
            isolation.tick(own(*tick))
        })
    }

    #[test]
    fn a_manager_is_isolated_if_no_leader_hears_it_or_its_state_stands_still() {
        assert_eq!(isolated_at(|_| None, |_| 1), Some(13));
        assert_eq!(isolated_at(Some, |_| 0), Some(41));
        assert_eq!(isolated_at(|tick| (tick % 10 == 0).then_some(1), |_| 1), None, "elections");
        assert_eq!(isolated_at(Some, |tick| tick.saturating_sub(20)), None, "busy");
    }
}
