//! Tracks whether one path answers its probes. Pure.

use std::time::{Duration, Instant};

/// Interval of probes while a reply is overdue.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// A path is down when this many consecutive probes are unanswered. Counting them, and not the
/// time, keeps a stall of this node from looking like a failure.
const MAX_UNANSWERED: u32 = 4;

/// A path that has failed before must answer for this long until it replaces one that works.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// Intervals of probes on a path that answers, and on one that is down.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    pub(super) up: Duration,
    pub(super) down: Duration,
}

/// The probes of one path.
#[derive(Clone, Debug)]
pub(super) struct Probes {
    pub(super) due: Instant,
    last_sent: Instant,
    unanswered: u32,
    up_since: Option<Instant>,
    /// It was up, and went down.
    has_failed: bool,
}

impl Probes {
    pub(super) fn new(due: Instant) -> Self {
        Self { due, last_sent: due, unanswered: 0, up_since: None, has_failed: false }
    }

    pub(super) fn is_up(&self) -> bool {
        self.up_since.is_some()
    }

    /// A new path is neither up nor down.
    pub(super) fn is_down(&self) -> bool {
        self.unanswered > MAX_UNANSWERED
    }

    pub(super) fn is_waiting(&self) -> bool {
        self.unanswered > 0
    }

    pub(super) fn is_stable(&self, now: Instant) -> bool {
        self.up_since.is_some_and(|since| !self.has_failed || now >= since + STABLE_AFTER)
    }

    /// Returns true if a probe is due, and counts it as sent.
    pub(super) fn send(&mut self, now: Instant, pace: Pace) -> bool {
        if now < self.due {
            return false;
        }
        self.unanswered = self.unanswered.saturating_add(1);
        if self.is_down() {
            self.has_failed |= self.up_since.take().is_some();
        }
        self.last_sent = now;
        self.due = now + if self.is_down() { pace.down } else { RETRY_INTERVAL };
        true
    }

    /// Records a reply to any probe: a slow path is still a path.
    pub(super) fn record_reply(&mut self, now: Instant, pace: Pace) {
        self.unanswered = 0;
        self.up_since.get_or_insert(now);
        self.due = self.last_sent + pace.up;
    }

    /// Sends the next probe as soon as the rate allows.
    pub(super) fn hurry(&mut self, now: Instant) {
        let rested = if self.is_waiting() { self.last_sent + RETRY_INTERVAL } else { now };
        self.due = self.due.min(rested);
    }
}
