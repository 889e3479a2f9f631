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
pub(crate) struct Watch(Rc<Inner>);

#[derive(Debug)]
struct Inner {
    began: Instant,
    now: Cell<u64>,
    alarms: RefCell<Alarms>,
}

#[derive(Debug, Default)]
struct Alarms {
    entries: Vec<Entry>,
    free: Vec<usize>,
}

#[derive(Debug)]
struct Entry {
    due: u64,
    waker: Option<Waker>,
    /// Set when the timer fires.
    flag: Option<Rc<Cell<bool>>>,
    at_shutdown: bool,
}

/// The deadline of an inactive timer.
const NEVER: u64 = u64::MAX;

impl Watch {
    /// Starts the clock.
    pub(crate) fn new() -> Self {
        Self(Rc::new(Inner {
            began: Instant::now(),
            now: Cell::new(0),
            alarms: RefCell::default(),
        }))
    }

    /// Returns the milliseconds since the clock started, as of the last tick.
    pub(crate) fn now(&self) -> u64 {
        self.0.now.get()
    }

    /// Updates the cached time from the real clock.
    pub(crate) fn refresh(&self) {
        self.0.now.set(millis(self.0.began.elapsed()));
    }

    /// Starts a timer.
    pub(crate) fn alarm(&self, limit: Duration) -> Alarm {
        self.enter(limit, false)
    }

    /// Starts a timer that also fires once when the router shuts down.
    pub(crate) fn alarm_or_shutdown(&self, limit: Duration) -> Alarm {
        self.enter(limit, true)
    }

    fn enter(&self, limit: Duration, at_shutdown: bool) -> Alarm {
        let entry = Entry { due: self.due(limit), waker: None, flag: None, at_shutdown };
        let mut alarms = self.0.alarms.borrow_mut();
        let Alarms { entries, free } = &mut *alarms;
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
        Alarm { watch: self.clone(), slot }
    }

    fn due(&self, limit: Duration) -> u64 {
        self.now().saturating_add(millis(limit + TICK))
    }

    /// Awaits a future with a timeout. Starts no timer if the future is immediately ready.
    pub(crate) async fn within<F: Future>(&self, limit: Duration, future: F) -> Option<F::Output> {
        let mut future = pin!(future);
        let mut alarm = None;
        std::future::poll_fn(|cx| {
            if let Poll::Ready(done) = future.as_mut().poll(cx) {
                return Poll::Ready(Some(done));
            }
            let alarm = alarm.get_or_insert_with(|| self.alarm(limit));
            alarm.poll(cx).map(|()| None)
        })
        .await
    }

    /// Advances the clock and fires the expired timers. Returns false if no timers are left.
    pub(crate) fn tick(&self, shutdown: bool) -> bool {
        self.refresh();
        let now = self.now();
        let mut alarms = self.0.alarms.borrow_mut();
        let mut over = Vec::new();
        for entry in &mut alarms.entries {
            if shutdown && entry.at_shutdown {
                entry.at_shutdown = false;
                entry.due = 0;
            }
            if entry.due <= now {
                over.extend(entry.waker.take());
                entry.flag.take().inspect(|flag| flag.set(true));
            }
        }
        let left = alarms.entries.len() > alarms.free.len();
        // Release the borrow first: a waker may use the timers.
        drop(alarms);
        over.into_iter().for_each(Waker::wake);
        left
    }
}

/// A timer, canceled when dropped.
#[derive(Debug)]
pub(crate) struct Alarm {
    watch: Watch,
    slot: usize,
}

impl Alarm {
    /// Resets the timer.
    pub(crate) fn set(&self, limit: Duration) {
        self.change(limit, None);
    }

    /// Resets the timer to set a flag when it fires, for owners that may never be polled again.
    pub(crate) fn set_flag(&self, limit: Duration, flag: &Rc<Cell<bool>>) {
        self.change(limit, Some(flag.clone()));
    }

    fn change(&self, limit: Duration, flag: Option<Rc<Cell<bool>>>) {
        let due = self.watch.due(limit);
        if let Some(entry) = self.watch.0.alarms.borrow_mut().entries.get_mut(self.slot) {
            entry.due = due;
            entry.flag = flag;
        }
    }

    /// Ready once the timer has fired, until it is reset.
    pub(crate) fn poll(&self, cx: &Context<'_>) -> Poll<()> {
        let mut alarms = self.watch.0.alarms.borrow_mut();
        let Some(entry) = alarms.entries.get_mut(self.slot) else {
            return Poll::Pending;
        };
        if entry.due <= self.watch.now() {
            return Poll::Ready(());
        }
        let known = entry.waker.as_ref();
        if known.is_none_or(|waker| !waker.will_wake(cx.waker())) {
            let old = entry.waker.replace(cx.waker().clone());
            drop(alarms);
            drop(old);
        }
        Poll::Pending
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        let mut alarms = self.watch.0.alarms.borrow_mut();
        let old = alarms.entries.get_mut(self.slot).map(|entry| {
            entry.due = NEVER;
            entry.flag = None;
            entry.at_shutdown = false;
            entry.waker.take()
        });
        alarms.free.push(self.slot);
        drop(alarms);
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
        let watch = Watch::new();
        let alarm = watch.alarm(Duration::from_secs(1));
        let cx = Context::from_waker(Waker::noop());
        assert!(alarm.poll(&cx).is_pending());
        watch.0.now.set(1_050);
        assert!(alarm.poll(&cx).is_pending(), "never early");
        watch.0.now.set(1_100);
        assert!(alarm.poll(&cx).is_ready());
        alarm.set(Duration::from_secs(1));
        assert!(alarm.poll(&cx).is_pending());
    }

    #[test]
    fn a_timer_sets_its_flag_without_being_polled() {
        let watch = Watch::new();
        let flag = Rc::default();
        let alarm = watch.alarm(Duration::ZERO);
        alarm.set_flag(Duration::ZERO, &flag);
        alarm.set(Duration::ZERO);
        watch.0.alarms.borrow_mut().entries[0].due = 0;
        watch.tick(false);
        assert!(!flag.get(), "asked in time");
        alarm.set_flag(Duration::ZERO, &flag);
        watch.0.alarms.borrow_mut().entries[0].due = 0;
        watch.tick(false);
        assert!(flag.get());
    }

    #[test]
    fn only_shutdown_timers_fire_at_shutdown_and_only_once() {
        let watch = Watch::new();
        let minute = Duration::from_secs(60);
        let connection = watch.alarm_or_shutdown(minute);
        let body = watch.alarm(minute);
        let cx = Context::from_waker(Waker::noop());
        assert!(watch.tick(true));
        assert!(connection.poll(&cx).is_ready());
        assert!(body.poll(&cx).is_pending());
        connection.set(minute);
        assert!(watch.tick(true));
        assert!(connection.poll(&cx).is_pending());
        drop((connection, body));
        assert!(!watch.tick(true), "no alarm is left");
    }
}
