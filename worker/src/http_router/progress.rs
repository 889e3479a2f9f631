//! Tracks the revision that the router has applied, and how long the node waits for it. Pure.

use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// Timeout for the router to respond or restart, after which the node continues without it.
const ANSWER: Duration = Duration::from_secs(2);
/// The same for the first start: a new route starts routers on all nodes simultaneously, and they
/// may be busy.
const START: Duration = Duration::from_secs(5);
/// Timeout for draining requests to removed tasks. The router itself allows them three seconds.
pub(super) const DRAIN: Duration = Duration::from_secs(4);
/// A router that has not responded for this long is replaced.
const HUNG: Duration = Duration::from_secs(30);

/// The router's progress through revisions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    /// The newest revision that was processed.
    seen: u64,
    /// The revision that the router has applied.
    routes_by: u64,
    /// Changes that are unacknowledged, or whose earlier requests are still draining.
    open: VecDeque<Change>,
    /// While no router is running, the deadline until which the node waits for one.
    away_until: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Change {
    revision: u64,
    sent: Instant,
}

/// The highest revision that the router allows the node to report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reached {
    /// At most this revision.
    Revision(u64),
    /// Any revision: the node does not wait for the router.
    Any,
}

impl Progress {
    /// Creates the state for a router that is about to start.
    pub(super) fn begin(now: Instant) -> Self {
        Self { seen: 0, routes_by: 0, open: VecDeque::new(), away_until: Some(now + START) }
    }

    /// Records an adopted router. It received this revision, or a later one, before that was saved.
    pub(super) fn adopt(&mut self, revision: u64) {
        self.seen = revision;
        self.away_until = None;
    }

    /// Records that the router exited. Its successor has no requests to earlier tasks.
    pub(super) fn lose(&mut self, now: Instant) {
        self.open.clear();
        self.routes_by = 0;
        self.away_until.get_or_insert(now + ANSWER);
    }

    /// Records a processed revision. `sent` is when a change was sent to the router, if there was
    /// one.
    pub(super) fn see(&mut self, revision: u64, sent: Option<Instant>) {
        self.seen = revision;
        self.open.extend(sent.map(|sent| Change { revision, sent }));
    }

    /// Records a report of the router.
    pub(super) fn answer(&mut self, routes_by: u64, drained: u64) {
        self.routes_by = routes_by;
        if self.open.iter().any(|change| change.revision <= routes_by) {
            self.away_until = None;
        }
        self.open.retain(|change| change.revision > drained);
    }

    /// Returns true if the router has acknowledged all changes and drained all earlier requests.
    pub(super) fn is_settled(&self) -> bool {
        self.away_until.is_none() && self.open.is_empty()
    }

    /// Returns the revision that the node may report.
    pub(super) fn reached(&self, now: Instant) -> Reached {
        if self.patience_ends().is_some_and(|at| at <= now) {
            return Reached::Any;
        }
        match self.open.front() {
            _ if self.away_until.is_some() => Reached::Revision(0),
            Some(first) => Reached::Revision(first.revision.saturating_sub(1)),
            None => Reached::Revision(self.seen),
        }
    }

    /// Returns when the node stops waiting for the router.
    pub(super) fn patience_ends(&self) -> Option<Instant> {
        let limit = |change: &Change| {
            if change.revision > self.routes_by {
                change.sent + ANSWER
            } else {
                change.sent + DRAIN
            }
        };
        self.away_until.or_else(|| self.open.iter().map(limit).min())
    }

    /// Returns when the router counts as hung.
    pub(super) fn hangs_at(&self) -> Option<Instant> {
        self.open
            .iter()
            .find(|change| change.revision > self.routes_by)
            .map(|change| change.sent + HUNG)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a router that has acknowledged revision 5.
    fn at_work(now: Instant) -> Progress {
        let mut progress = Progress::begin(now);
        progress.see(5, Some(now));
        progress.answer(5, 5);
        progress
    }

    #[test]
    fn the_node_waits_for_the_first_report_with_a_timeout() {
        let now = Instant::now();
        let mut progress = Progress::begin(now);
        assert_eq!(progress.reached(now), Reached::Revision(0));
        progress.see(5, Some(now));
        assert_eq!(progress.reached(now), Reached::Revision(0));
        assert!(!progress.is_settled());
        assert_eq!(progress.reached(now + START), Reached::Any);
        progress.answer(5, 5);
        assert_eq!(progress.reached(now + START), Reached::Revision(5));
        assert!(progress.is_settled());
    }

    #[test]
    fn revisions_without_route_changes_need_no_acknowledgment() {
        let now = Instant::now();
        let mut progress = at_work(now);
        progress.see(9, None);
        assert_eq!(progress.reached(now), Reached::Revision(9));
        assert_eq!(progress.patience_ends(), None);
        progress.see(12, Some(now));
        progress.see(15, Some(now));
        assert_eq!(progress.reached(now), Reached::Revision(11));
        progress.answer(12, 12);
        assert_eq!(progress.reached(now), Reached::Revision(14));
    }

    #[test]
    fn draining_has_a_longer_timeout_than_acknowledgment() {
        let now = Instant::now();
        let mut progress = at_work(now);
        progress.see(6, Some(now));
        assert_eq!(progress.reached(now + ANSWER), Reached::Any, "silent");
        progress.answer(6, 5);
        assert_eq!(progress.reached(now + ANSWER), Reached::Revision(5));
        assert_eq!(progress.reached(now + DRAIN), Reached::Any);
        progress.answer(6, 6);
        assert_eq!(progress.reached(now + DRAIN), Reached::Revision(6));
    }

    #[test]
    fn repeated_crashes_do_not_extend_the_wait() {
        let now = Instant::now();
        let mut progress = at_work(now);
        progress.lose(now);
        assert_eq!(progress.reached(now), Reached::Revision(0));
        // It started, received the snapshot, and exited without a report.
        progress.see(6, Some(now + ANSWER));
        progress.lose(now + ANSWER);
        assert_eq!(progress.reached(now + ANSWER), Reached::Any);
    }

    #[test]
    fn only_an_unresponsive_router_counts_as_hung() {
        let now = Instant::now();
        let mut progress = at_work(now);
        progress.see(6, Some(now));
        assert_eq!(progress.hangs_at(), Some(now + HUNG));
        progress.answer(6, 5);
        assert_eq!(progress.hangs_at(), None);
    }
}
