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

/// Watches the runtime that serves the agents, from another thread.
#[derive(Debug)]
pub(super) struct LoadMonitor {
    runtime: Handle,
    /// An empty task, and when it was queued.
    probe: Mutex<Option<(JoinHandle<()>, Instant)>>,
    congested: Mutex<Option<Instant>>,
}

impl LoadMonitor {
    pub(super) fn of(runtime: Handle) -> LoadMonitor {
        LoadMonitor { runtime, probe: Mutex::default(), congested: Mutex::default() }
    }

    /// Records that agents may not have got through.
    pub(super) fn congested(&self, now: Instant) {
        *self.congested.lock() = Some(now);
    }

    /// To be called several times a second.
    pub(super) fn check(&self, now: Instant) -> Load {
        let mut probe = self.probe.lock();
        probe.take_if(|(task, _)| task.is_finished());
        let (_, queued) = probe.get_or_insert_with(|| (self.runtime.spawn(async {}), now));
        let is_congested = self.congested.lock().is_some_and(|at| now < at + RETRIED);
        match now - *queued {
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

    #[tokio::test]
    async fn congestion_counts_until_refused_agents_have_retried() {
        let (monitor, start) = (LoadMonitor::of(Handle::current()), Instant::now());
        monitor.congested(start);
        assert_eq!(monitor.check(start), Load::Overloaded);
        tokio::task::yield_now().await;
        assert_eq!(monitor.check(start + RETRIED), Load::Normal);
    }
}
