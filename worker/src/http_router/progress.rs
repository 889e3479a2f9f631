//! Tracks how far the router is, and how long the node waits for it. Pure.

use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

/// Time for the router to answer, or to come back, before the node goes on without it.
const ANSWER: Duration = Duration::from_secs(2);
/// The same for the first start: a new route starts routers on all nodes at once, which may be busy.
const START: Duration = Duration::from_secs(5);
/// Time for requests to tasks that are gone. The router itself gives them three seconds.
pub(super) const DRAIN: Duration = Duration::from_secs(4);
/// A router that has not answered for this long is replaced.
const HUNG: Duration = Duration::from_secs(30);

/// How far the router is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Progress {
    /// The newest revision that was looked at.
    seen: u64,
    /// The router works by this revision.
    routes_by: u64,
    /// Changes that it has not answered, or that some request is still open from before.
    open: VecDeque<Change>,
    /// While there is no router: the node waits for it until then.
    away_until: Option<Instant>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Change {
    revision: u64,
    sent: Instant,
}

/// What the node may report, as far as its router is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reached {
    /// This revision, and no later one.
    Revision(u64),
    /// Any: the router is not waited for.
    Any,
}

impl Progress {
    /// A router that is to be started.
    pub(super) fn begin(now: Instant) -> Self {
        Self { seen: 0, routes_by: 0, open: VecDeque::new(), away_until: Some(now + START) }
    }

    /// An adopted router was told of this revision, or of a later one, before it was saved.
    pub(super) fn adopt(&mut self, revision: u64) {
        self.seen = revision;
        self.away_until = None;
    }

    /// The router ended. A new one knows of no earlier task.
    pub(super) fn lose(&mut self, now: Instant) {
        self.open.clear();
        self.routes_by = 0;
        self.away_until.get_or_insert(now + ANSWER);
    }

    /// A state was looked at; `sent`: it changes something for the router, which was told.
    pub(super) fn see(&mut self, revision: u64, sent: Option<Instant>) {
        self.seen = revision;
        self.open.extend(sent.map(|sent| Change { revision, sent }));
    }

    /// The router answered.
    pub(super) fn answer(&mut self, routes_by: u64, drained: u64) {
        self.routes_by = routes_by;
        if self.open.iter().any(|change| change.revision <= routes_by) {
            self.away_until = None;
        }
        self.open.retain(|change| change.revision > drained);
    }

    /// Returns true if the router has answered everything, and no request is open from before.
    pub(super) fn is_settled(&self) -> bool {
        self.away_until.is_none() && self.open.is_empty()
    }

    /// Returns what the node may report.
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

    /// A router that has answered revision 5.
    fn at_work(now: Instant) -> Progress {
        let mut progress = Progress::begin(now);
        progress.see(5, Some(now));
        progress.answer(5, 5);
        progress
    }

    #[test]
    fn the_node_waits_for_the_first_answer_but_not_for_ever() {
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
    fn revisions_that_change_no_route_need_no_answer() {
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
    fn open_requests_to_a_task_hold_the_node_back_longer_than_silence_does() {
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
    fn a_router_that_ends_again_and_again_is_not_waited_for_anew() {
        let now = Instant::now();
        let mut progress = at_work(now);
        progress.lose(now);
        assert_eq!(progress.reached(now), Reached::Revision(0));
        // It started, was told everything, and ended without an answer.
        progress.see(6, Some(now + ANSWER));
        progress.lose(now + ANSWER);
        assert_eq!(progress.reached(now + ANSWER), Reached::Any);
    }

    #[test]
    fn only_one_that_says_nothing_counts_as_hung() {
        let now = Instant::now();
        let mut progress = at_work(now);
        progress.see(6, Some(now));
        assert_eq!(progress.hangs_at(), Some(now + HUNG));
        progress.answer(6, 5);
        assert_eq!(progress.hangs_at(), None);
    }
}
