//! Limits how many tasks start at the same time: fewer when many are to start on a busy machine, so that
//! a manager there keeps its processor time for heartbeats. A few start at once even there, since
//! somebody waits for them.

use parking_lot::Mutex;
use std::fs;
use std::num::NonZero;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::timeout;

/// Number of tasks that start at the same time for each CPU. More would not start earlier, and would
/// take the CPUs from the daemon.
const STARTS_PER_CPU: usize = 2;

/// Threads that run or wait for a CPU, for each CPU, from which on a machine is busy: each then waits
/// as long as the others run, some milliseconds each.
const BUSY: usize = 4;

/// Interval at which a waiting task looks whether the machine is still busy. A start takes longer.
const LOOK: Duration = Duration::from_millis(20);

/// Gives tasks their turns to start.
#[derive(Debug)]
pub(super) struct StartTurns {
    cpus: usize,
    /// Returns the number of threads of the machine that run or wait for a CPU.
    runnable: fn() -> Option<usize>,
    starting: Mutex<usize>,
    waiting: AtomicUsize,
    ended: Notify,
    /// Held by the task whose turn is next, so that only one looks at the machine.
    queue: tokio::sync::Mutex<()>,
}

/// Counts a task for as long as it waits.
struct Waiting<'a>(&'a AtomicUsize);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The turn of one task. Dropping it gives it back.
#[derive(Debug)]
pub(super) struct Turn<'a>(&'a StartTurns);

impl Default for StartTurns {
    fn default() -> Self {
        let cpus = std::thread::available_parallelism().map_or(1, NonZero::get);
        StartTurns::new(cpus, runnable_threads)
    }
}

impl StartTurns {
    fn new(cpus: usize, runnable: fn() -> Option<usize>) -> Self {
        StartTurns {
            cpus,
            runnable,
            starting: Mutex::new(0),
            waiting: AtomicUsize::new(0),
            ended: Notify::new(),
            queue: tokio::sync::Mutex::default(),
        }
    }

    /// Waits for a turn. Cancel-safe.
    pub(super) async fn next(&self) -> Turn<'_> {
        self.waiting.fetch_add(1, Ordering::Relaxed);
        let _waiting = Waiting(&self.waiting);
        let _first = self.queue.lock().await;
        loop {
            if let Some(turn) = self.try_next() {
                return turn;
            }
            drop(timeout(LOOK, self.ended.notified()).await);
        }
    }

    fn try_next(&self) -> Option<Turn<'_>> {
        let mut starting = self.starting.lock();
        let waiting = self.waiting.load(Ordering::Relaxed);
        let free = may_start(*starting, waiting, self.cpus, self.runnable);
        free.then(|| {
            *starting += 1;
            Turn(self)
        })
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        *self.0.starting.lock() -= 1;
        self.0.ended.notify_one();
    }
}

/// Decides whether the first of `waiting` tasks may start beside `starting` others. One always may: on a
/// machine that is busy for good, many tasks start one after the other.
fn may_start(
    starting: usize,
    waiting: usize,
    cpus: usize,
    runnable: impl Fn() -> Option<usize>,
) -> bool {
    let most = STARTS_PER_CPU * cpus;
    let busy = || runnable().is_some_and(|threads| threads > BUSY * cpus);
    starting == 0 || (starting < most && (waiting <= most || !busy()))
}

/// Reads how many threads of the machine run or wait for a CPU; `None` if the kernel does not say.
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
    fn one_task_always_starts_and_others_only_where_there_is_room() {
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
    fn the_kernel_says_how_many_threads_are_runnable() {
        assert_eq!(parse("0.20 0.18 0.12 3/80 11206\n"), Some(3));
        assert_eq!(parse("0.20 0.18"), None);
        assert!(runnable_threads().is_some());
    }

    #[tokio::test]
    async fn a_turn_that_is_given_back_is_the_next_ones() {
        let turns = StartTurns::new(1, || Some(100));
        let first = turns.next().now_or_never().unwrap();
        let second = turns.next().now_or_never().unwrap();
        assert!(turns.next().now_or_never().is_none());
        drop((first, second));
        assert!(turns.next().now_or_never().is_some());
    }
}
