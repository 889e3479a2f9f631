//! Implements coarse timers: one tokio timer drives the timeouts of all connections and requests of
//! a thread.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::time::Instant;

/// Timer resolution. Timers never fire early.
pub(crate) const TICK: Duration = Duration::from_millis(100);

/// A coarse clock and its timers. The owner must call `tick` while any timer exists.
#[derive(Clone, Debug)]
pub(crate) struct Timers(Rc<Inner>);

#[derive(Debug)]
struct Inner {
    epoch: Instant,
    now: Cell<u64>,
    slab: RefCell<TimerSlab>,
}

#[derive(Debug, Default)]
struct TimerSlab {
    entries: Vec<Entry>,
    free: Vec<usize>,
}

#[derive(Debug)]
struct Entry {
    due: u64,
    waker: Option<Waker>,
    at_shutdown: bool,
}

/// The deadline of an inactive timer.
const NEVER: u64 = u64::MAX;

impl Timers {
    /// Starts the clock.
    pub(crate) fn new() -> Self {
        Self(Rc::new(Inner { epoch: Instant::now(), now: Cell::new(0), slab: RefCell::default() }))
    }

    /// Returns the milliseconds since the clock started, as of the last tick.
    pub(crate) fn now(&self) -> u64 {
        self.0.now.get()
    }

    /// Updates the cached time from the real clock.
    pub(crate) fn refresh(&self) {
        self.0.now.set(millis(self.0.epoch.elapsed()));
    }

    /// Starts a timer.
    pub(crate) fn timer(&self, limit: Duration) -> Timer {
        self.enter(limit, false)
    }

    /// Starts a timer that also fires once when the router shuts down.
    pub(crate) fn timer_or_shutdown(&self, limit: Duration) -> Timer {
        self.enter(limit, true)
    }

    fn enter(&self, limit: Duration, at_shutdown: bool) -> Timer {
        let entry = Entry { due: self.due(limit), waker: None, at_shutdown };
        let mut slab = self.0.slab.borrow_mut();
        let TimerSlab { entries, free } = &mut *slab;
        let slot = match free.pop() {
            Some(slot) => {
                if let Some(old) = entries.get_mut(slot) {
                    *old = entry;
                }
                slot
            }
            None => {
                entries.push(entry);
                entries.len() - 1
            }
        };
        Timer { timers: self.clone(), slot }
    }

    fn due(&self, limit: Duration) -> u64 {
        self.now().saturating_add(millis(limit + TICK))
    }

    /// Awaits a future with a timeout. Starts no timer if the future is immediately ready.
    pub(crate) async fn timeout<F: Future>(&self, limit: Duration, future: F) -> Option<F::Output> {
        let mut future = pin!(future);
        let mut timer = None;
        std::future::poll_fn(|cx| {
            if let Poll::Ready(done) = future.as_mut().poll(cx) {
                return Poll::Ready(Some(done));
            }
            let timer = timer.get_or_insert_with(|| self.timer(limit));
            timer.poll(cx).map(|()| None)
        })
        .await
    }

    /// Advances the clock and fires the expired timers. Returns false if no timers are left.
    pub(crate) fn tick(&self, shutdown: bool) -> bool {
        self.refresh();
        let now = self.now();
        let mut slab = self.0.slab.borrow_mut();
        let mut over = Vec::new();
        for entry in &mut slab.entries {
            if shutdown && entry.at_shutdown {
                entry.at_shutdown = false;
                entry.due = 0;
            }
            if entry.due <= now {
                over.extend(entry.waker.take());
            }
        }
        let left = slab.entries.len() > slab.free.len();
        // Release the borrow first: a waker may use the timers.
        drop(slab);
        over.into_iter().for_each(Waker::wake);
        left
    }
}

/// A timer, canceled when dropped.
#[derive(Debug)]
pub(crate) struct Timer {
    timers: Timers,
    slot: usize,
}

impl Timer {
    /// Resets the timer.
    pub(crate) fn set(&self, limit: Duration) {
        let due = self.timers.due(limit);
        if let Some(entry) = self.timers.0.slab.borrow_mut().entries.get_mut(self.slot) {
            entry.due = due;
        }
    }

    /// Ready once the timer has fired, until it is reset.
    pub(crate) fn poll(&self, cx: &Context<'_>) -> Poll<()> {
        let mut slab = self.timers.0.slab.borrow_mut();
        let Some(entry) = slab.entries.get_mut(self.slot) else {
            return Poll::Pending;
        };
        if entry.due <= self.timers.now() {
            return Poll::Ready(());
        }
        let known = entry.waker.as_ref();
        if known.is_none_or(|waker| !waker.will_wake(cx.waker())) {
            let old = entry.waker.replace(cx.waker().clone());
            drop(slab);
            drop(old);
        }
        Poll::Pending
    }
}

impl Drop for Timer {
    fn drop(&mut self) {
        let mut slab = self.timers.0.slab.borrow_mut();
        let old = slab.entries.get_mut(self.slot).map(|entry| {
            entry.due = NEVER;
            entry.at_shutdown = false;
            entry.waker.take()
        });
        slab.free.push(self.slot);
        drop(slab);
        drop(old);
    }
}

/// Converts a duration to milliseconds.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(NEVER)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_timer_fires_at_its_deadline_and_can_be_reset() {
        let timers = Timers::new();
        let timer = timers.timer(Duration::from_secs(1));
        let cx = Context::from_waker(Waker::noop());
        assert!(timer.poll(&cx).is_pending());
        timers.0.now.set(1_050);
        assert!(timer.poll(&cx).is_pending(), "never early");
        timers.0.now.set(1_100);
        assert!(timer.poll(&cx).is_ready());
        timer.set(Duration::from_secs(1));
        assert!(timer.poll(&cx).is_pending());
    }

    #[test]
    fn only_shutdown_timers_fire_at_shutdown_and_only_once() {
        let timers = Timers::new();
        let minute = Duration::from_secs(60);
        let connection = timers.timer_or_shutdown(minute);
        let body = timers.timer(minute);
        let cx = Context::from_waker(Waker::noop());
        assert!(timers.tick(true));
        assert!(connection.poll(&cx).is_ready());
        assert!(body.poll(&cx).is_pending());
        connection.set(minute);
        assert!(timers.tick(true));
        assert!(connection.poll(&cx).is_pending());
        drop((connection, body));
        assert!(!timers.tick(true), "no alarm is left");
    }
}
