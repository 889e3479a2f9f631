//! Tracks the revision that the router has applied, and how long the node waits for it. Pure.

use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// Timeout for the router to respond or restart, after which the node continues without it.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The same for the first start: a new route starts routers on all nodes simultaneously, and they
/// may be busy.
const START_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for draining requests to removed tasks. The router itself allows them three seconds.
pub(super) const DRAIN_TIMEOUT: Duration = Duration::from_secs(4);
/// A router that has not responded for this long is replaced.
const HANG_TIMEOUT: Duration = Duration::from_secs(30);

/// The router's progress through revisions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    /// The newest revision that was processed.
    seen: u64,
    /// The revision that the router has applied.
    applied_revision: u64,
    /// Changes that are unacknowledged, or whose earlier requests are still draining.
    open: VecDeque<Change>,
    /// While no router is running, the deadline until which the node waits for one.
    restart_deadline: Option<Instant>,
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
        Self {
            seen: 0,
            applied_revision: 0,
            open: VecDeque::new(),
            restart_deadline: Some(now + START_TIMEOUT),
        }
    }

    /// Records an adopted router. It received this revision, or a later one, before that was saved.
    pub(super) fn adopt(&mut self, revision: u64) {
        self.seen = revision;
        self.restart_deadline = None;
    }

    /// Records that the router exited. Its successor has no requests to earlier tasks.
    pub(super) fn record_exit(&mut self, now: Instant) {
        self.open.clear();
        self.applied_revision = 0;
        self.restart_deadline.get_or_insert(now + RESPONSE_TIMEOUT);
    }

    /// Records a processed revision. `sent` is when a change was sent to the router, if there was
    /// one.
    pub(super) fn record_revision(&mut self, revision: u64, sent: Option<Instant>) {
        self.seen = revision;
        self.open.extend(sent.map(|sent| Change { revision, sent }));
    }

    /// Records a report of the router.
    pub(super) fn record_report(&mut self, applied_revision: u64, drained: u64) {
        self.applied_revision = applied_revision;
        if self.open.iter().any(|change| change.revision <= applied_revision) {
            self.restart_deadline = None;
        }
        self.open.retain(|change| change.revision > drained);
    }

    /// Returns true if the router has acknowledged all changes and drained all earlier requests.
    pub(super) fn is_settled(&self) -> bool {
        self.restart_deadline.is_none() && self.open.is_empty()
    }

    /// Returns the revision that the node may report.
    pub(super) fn reached(&self, now: Instant) -> Reached {
        if self.wait_deadline().is_some_and(|at| at <= now) {
            return Reached::Any;
        }
        match self.open.front() {
            _ if self.restart_deadline.is_some() => Reached::Revision(0),
            Some(first) => Reached::Revision(first.revision.saturating_sub(1)),
            None => Reached::Revision(self.seen),
        }
    }

    /// Returns when the node stops waiting for the router.
    pub(super) fn wait_deadline(&self) -> Option<Instant> {
        let limit = |change: &Change| {
            if change.revision > self.applied_revision {
                change.sent + RESPONSE_TIMEOUT
            } else {
                change.sent + DRAIN_TIMEOUT
            }
        };
        self.restart_deadline.or_else(|| self.open.iter().map(limit).min())
    }

    /// Returns when the router counts as hung.
    pub(super) fn hangs_at(&self) -> Option<Instant> {
        self.open
            .iter()
            .find(|change| change.revision > self.applied_revision)
            .map(|change| change.sent + HANG_TIMEOUT)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a router that has acknowledged revision 5.
    fn acknowledged(now: Instant) -> Progress {
        let mut progress = Progress::begin(now);
        progress.record_revision(5, Some(now));
        progress.record_report(5, 5);
        progress
    }

    #[test]
    fn the_node_waits_for_the_first_report_with_a_timeout() {
        let now = Instant::now();
        let mut progress = Progress::begin(now);
        assert_eq!(progress.reached(now), Reached::Revision(0));
        progress.record_revision(5, Some(now));
        assert_eq!(progress.reached(now), Reached::Revision(0));
        assert!(!progress.is_settled());
        assert_eq!(progress.reached(now + START_TIMEOUT), Reached::Any);
        progress.record_report(5, 5);
        assert_eq!(progress.reached(now + START_TIMEOUT), Reached::Revision(5));
        assert!(progress.is_settled());
    }

    #[test]
    fn revisions_without_route_changes_need_no_acknowledgment() {
        let now = Instant::now();
        let mut progress = acknowledged(now);
        progress.record_revision(9, None);
        assert_eq!(progress.reached(now), Reached::Revision(9));
        assert_eq!(progress.wait_deadline(), None);
        progress.record_revision(12, Some(now));
        progress.record_revision(15, Some(now));
        assert_eq!(progress.reached(now), Reached::Revision(11));
        progress.record_report(12, 12);
        assert_eq!(progress.reached(now), Reached::Revision(14));
    }

    #[test]
    fn draining_has_a_longer_timeout_than_acknowledgment() {
        let now = Instant::now();
        let mut progress = acknowledged(now);
        progress.record_revision(6, Some(now));
        assert_eq!(progress.reached(now + RESPONSE_TIMEOUT), Reached::Any, "silent");
        progress.record_report(6, 5);
        assert_eq!(progress.reached(now + RESPONSE_TIMEOUT), Reached::Revision(5));
        assert_eq!(progress.reached(now + DRAIN_TIMEOUT), Reached::Any);
        progress.record_report(6, 6);
        assert_eq!(progress.reached(now + DRAIN_TIMEOUT), Reached::Revision(6));
    }

    #[test]
    fn repeated_crashes_do_not_extend_the_wait() {
        let now = Instant::now();
        let mut progress = acknowledged(now);
        progress.record_exit(now);
        assert_eq!(progress.reached(now), Reached::Revision(0));
        // It started, received the snapshot, and exited without a report.
        progress.record_revision(6, Some(now + RESPONSE_TIMEOUT));
        progress.record_exit(now + RESPONSE_TIMEOUT);
        assert_eq!(progress.reached(now + RESPONSE_TIMEOUT), Reached::Any);
    }

    #[test]
    fn only_an_unresponsive_router_counts_as_hung() {
        let now = Instant::now();
        let mut progress = acknowledged(now);
        progress.record_revision(6, Some(now));
        assert_eq!(progress.hangs_at(), Some(now + HANG_TIMEOUT));
        progress.record_report(6, 5);
        assert_eq!(progress.hangs_at(), None);
    }
}
