//! Tells whether this manager keeps up with its agents. While it does not, their silence says
//! nothing about them.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// Wait for a thread that counts as overload. A heartbeat has several such waits on its way.
const LATE: Duration = Duration::from_millis(500);
/// Wait that no load explains: as long as a disk may stall.
const HUNG: Duration = Duration::from_secs(30);
/// Time within which a refused agent has tried again: its longest backoff.
const RETRIED: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    Normal,
    Overloaded,
    /// Only consensus still runs.
    Hung,
}

/// Measures how long a task waits in a runtime.
#[derive(Debug)]
struct Probe {
    runtime: Handle,
    /// An empty task, and when it was queued.
    queued: Option<(JoinHandle<()>, Instant)>,
}

impl Probe {
    fn waited(&mut self, now: Instant) -> Duration {
        self.queued.take_if(|(task, _)| task.is_finished());
        let (_, at) = self.queued.get_or_insert_with(|| (self.runtime.spawn(async {}), now));
        now - *at
    }
}

/// Watches the runtimes of the control loops and the sessions, from another thread.
#[derive(Debug)]
pub(super) struct LoadMonitor {
    probes: Mutex<Vec<Probe>>,
    congested: Mutex<Option<Instant>>,
}

impl LoadMonitor {
    pub(super) fn of(runtime: Handle) -> LoadMonitor {
        let monitor = LoadMonitor { probes: Mutex::default(), congested: Mutex::default() };
        monitor.watch(runtime);
        monitor
    }

    /// Watches another runtime as well.
    pub(super) fn watch(&self, runtime: Handle) {
        self.probes.lock().push(Probe { runtime, queued: None });
    }

    /// Records that agents may not have got through.
    pub(super) fn congested(&self, now: Instant) {
        *self.congested.lock() = Some(now);
    }

    /// To be called several times a second.
    pub(super) fn check(&self, now: Instant) -> Load {
        let longest = self.probes.lock().iter_mut().map(|probe| probe.waited(now)).max();
        let is_congested = self.congested.lock().is_some_and(|at| now < at + RETRIED);
        match longest.unwrap_or_default() {
            waited if waited >= HUNG => Load::Hung,
            waited if waited >= LATE || is_congested => Load::Overloaded,
            _ => Load::Normal,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_runtime_that_does_not_run_is_overloaded_and_then_hung() {
        let (monitor, start) = (LoadMonitor::of(Handle::current()), Instant::now());
        let loads = [start, start + LATE, start + HUNG].map(|now| monitor.check(now));
        assert_eq!(loads, [Load::Normal, Load::Overloaded, Load::Hung]);
        tokio::task::yield_now().await;
        assert_eq!(monitor.check(start + HUNG), Load::Normal);
    }

    #[test]
    fn the_slowest_runtime_decides() {
        let runtime = || tokio::runtime::Builder::new_current_thread().build().unwrap();
        let (runs, stalls) = (runtime(), runtime());
        let (monitor, start) = (LoadMonitor::of(runs.handle().clone()), Instant::now());
        monitor.watch(stalls.handle().clone());
        assert_eq!(monitor.check(start), Load::Normal);
        runs.block_on(tokio::task::yield_now());
        assert_eq!(monitor.check(start + LATE), Load::Overloaded);
    }

    #[tokio::test]
    async fn congestion_counts_until_refused_agents_have_retried() {
        let (monitor, start) = (LoadMonitor::of(Handle::current()), Instant::now());
        monitor.congested(start);
        assert_eq!(monitor.check(start), Load::Overloaded);
        tokio::task::yield_now().await;
        assert_eq!(monitor.check(start + RETRIED), Load::Normal);
    }
}
