//! Limits how many tasks start concurrently. The limit drops when many are queued on a busy
//! machine, so that a manager there keeps enough CPU time for heartbeats. A small number of tasks
//! still start concurrently, since a user is waiting for them.

use parking_lot::Mutex;
use std::fs;
use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::timeout;

/// Number of concurrent starts per CPU. More would not finish sooner, and would starve the daemon.
const STARTS_PER_CPU: usize = 2;

/// Runnable threads per CPU at which a machine counts as busy. Each thread then waits a few
/// milliseconds for each of the others.
const BUSY_THREADS_PER_CPU: usize = 4;

/// Interval at which a waiting task checks whether the machine is still busy. A start takes longer
/// than this.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Limits concurrent task starts.
#[derive(Debug)]
pub(super) struct StartLimiter {
    cpus: usize,
    /// Returns the number of runnable threads on the machine.
    runnable: fn() -> Option<usize>,
    starting: Mutex<usize>,
    waiting: AtomicUsize,
    ended: Notify,
    /// Held by the task at the front of the queue, so that only one polls the load.
    queue: tokio::sync::Mutex<()>,
}

/// Counts a task for as long as it waits.
struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A permit to start one task, released when dropped.
#[derive(Debug)]
pub(super) struct Permit<'a>(&'a StartLimiter);

impl Default for StartLimiter {
    fn default() -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, NonZero::get);
        StartLimiter::new(cpus, runnable_threads)
    }
}

impl StartLimiter {
    fn new(cpus: usize, runnable: fn() -> Option<usize>) -> Self {
        StartLimiter {
            cpus,
            runnable,
            starting: Mutex::new(0),
            waiting: AtomicUsize::new(0),
            ended: Notify::new(),
            queue: tokio::sync::Mutex::default(),
        }
    }

    /// Waits for a permit. Cancel-safe.
    pub(super) async fn next(&self) -> Permit<'_> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting);
        let _first = self.queue.lock().await;
        loop {
            if let Some(permit) = self.try_next() {
                return permit;
            }
            drop(timeout(POLL_INTERVAL, self.ended.notified()).await);
        }
    }

    fn try_next(&self) -> Option<Permit<'_>> {
        let mut starting = self.starting.lock();
        let waiting = self.waiting.load(Ordering::Relaxed);
        let free = may_start(*starting, waiting, self.cpus, self.runnable);
        free.then(|| {
            *starting += 1;
            Permit(self)
        })
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        *self.0.starting.lock() -= 1;
        self.0.ended.notify_one();
    }
}

/// Decides whether the first of `waiting` tasks may start alongside `starting` others. One always
/// may, so on a permanently busy machine tasks start one at a time.
fn may_start(
    starting: usize,
    waiting: usize,
    cpus: usize,
    runnable: impl Fn() -> Option<usize>,
) -> bool {
    let limit = STARTS_PER_CPU * cpus;
    let busy = || runnable().is_some_and(|threads| threads > BUSY_THREADS_PER_CPU * cpus);
    starting == 0 || (starting < limit && (waiting <= limit || !busy()))
}

/// Reads the number of runnable threads on the machine; `None` if it is unavailable.
fn runnable_threads() -> Option<usize> {
    parse(&fs::read_to_string("/proc/loadavg").ok()?)
}

/// Parses a line like `0.20 0.18 0.12 1/80 11206`: one of 80 threads is runnable.
fn parse(loadavg: &str) -> Option<usize> {
    let (runnable, _) = loadavg.split_whitespace().nth(3)?.split_once('/')?;
    runnable.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[test]
    fn one_task_always_starts_and_others_only_with_spare_capacity() {
        let [calm, busy, unknown]: [fn() -> Option<usize>; 3] = [|| Some(8), || Some(9), || None];
        for runnable in [calm, busy, unknown] {
            assert!(may_start(0, 100, 2, runnable));
            assert!(may_start(3, 4, 2, runnable), "a few");
            assert!(!may_start(4, 1, 2, runnable));
        }
        assert!(may_start(3, 100, 2, calm) && may_start(3, 100, 2, unknown));
        assert!(!may_start(1, 100, 2, busy));
    }

    #[test]
    fn runnable_threads_are_parsed_from_loadavg() {
        assert_eq!(parse("0.20 0.18 0.12 3/80 11206\n"), Some(3));
        assert_eq!(parse("0.20 0.18"), None);
        assert!(runnable_threads().is_some());
    }

    #[tokio::test]
    async fn a_released_permit_goes_to_the_next_task() {
        let limiter = StartLimiter::new(1, || Some(100));
        let first = limiter.next().now_or_never().unwrap();
        let second = limiter.next().now_or_never().unwrap();
        assert!(limiter.next().now_or_never().is_none());
        drop((first, second));
        assert!(limiter.next().now_or_never().is_some());
    }
}
