//! Wakes tasks whose time is over, with one timer for all connections and requests of a thread.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::time::Instant;

/// How exact time limits are. They never end early.
pub(crate) const TICK: Duration = Duration::from_millis(100);

/// A coarse clock with alarms. Somebody must call `tick` while there are alarms.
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
    /// Raised when the time is over.
    flag: Option<Rc<Cell<bool>>>,
    at_shutdown: bool,
}

/// Due time of an alarm that is not set.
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

    /// Milliseconds since the clock was started, at the last tick.
    pub(crate) fn now(&self) -> u64 {
        self.0.now.get()
    }

    /// Reads the real clock.
    pub(crate) fn refresh(&self) {
        self.0.now.set(millis(self.0.began.elapsed()));
    }

    /// Sets an alarm.
    pub(crate) fn alarm(&self, limit: Duration) -> Alarm {
        self.enter(limit, false)
    }

    /// Sets an alarm that also goes off once when the router is to end.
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

    /// Waits for a future, and gives up after a time. Costs nothing if it is ready at once.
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

    /// Goes on, and wakes whose time is over. Returns false if there is no alarm any more.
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
        // Whoever is woken may use the watch.
        drop(alarms);
        over.into_iter().for_each(Waker::wake);
        left
    }
}

/// An alarm; gone when dropped.
#[derive(Debug)]
pub(crate) struct Alarm {
    watch: Watch,
    slot: usize,
}

impl Alarm {
    /// Sets it anew.
    pub(crate) fn set(&self, limit: Duration) {
        self.change(limit, None);
    }

    /// Sets it anew, for somebody who may not be asked any more: raises a flag if the time is over.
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

    /// Ready once the time is over, until it is set anew.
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

/// Time in milliseconds.
pub(crate) fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(NEVER)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_alarm_goes_off_when_its_time_is_over_and_can_be_set_anew() {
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
    fn a_flag_is_raised_for_whoever_is_not_asked() {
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
    fn only_some_alarms_go_off_at_shutdown_and_only_once() {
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
