//! Tracks connection draining: detects when tasks that were removed from the routes have no
//! requests in flight.

use crate::state::Backend;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// How long to wait for requests to a removed task before reporting it as drained anyway.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a thread may take between picking a task from the previous state and counting the
/// request.
const SETTLE_TIME: Duration = Duration::from_millis(20);

/// Tasks that get no new requests but may still have some in flight.
#[derive(Debug, Default)]
pub(crate) struct Drains(Vec<Draining>);

#[derive(Debug)]
struct Draining {
    task: Arc<Backend>,
    /// The first revision without the task.
    revision: u64,
    since: Instant,
}

impl Drains {
    /// Starts draining the tasks that were removed in `revision`.
    pub(crate) fn add(&mut self, tasks: Vec<Arc<Backend>>, revision: u64, now: Instant) {
        let gone = |task| Draining { task, revision, since: now };
        self.0.extend(tasks.into_iter().map(gone));
    }

    /// Returns the latest revision whose removed tasks have all drained. `alone` is true if no
    /// previous router process is still serving requests.
    pub(crate) fn drained(&mut self, revision: u64, alone: bool, now: Instant) -> u64 {
        self.0.retain(|gone| {
            let idle = alone && gone.task.open.load(Ordering::SeqCst) == 0;
            let waited = now.saturating_duration_since(gone.since);
            waited < if idle { SETTLE_TIME } else { DRAIN_TIMEOUT }
        });
        self.0.iter().map(|gone| gone.revision.saturating_sub(1)).min().unwrap_or(revision)
    }

    /// Returns the delay until the next check; `None` if all tasks have drained.
    pub(crate) fn next_check(&self) -> Option<Duration> {
        (!self.0.is_empty()).then_some(SETTLE_TIME)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;
    use weft_proto::TaskId;

    fn task(open: usize) -> Arc<Backend> {
        Arc::new(Backend {
            task: TaskId::from_entropy(1),
            name: "web.1".to_owned(),
            addr: Ipv4Addr::LOCALHOST,
            moved: None,
            open: Arc::new(open.into()),
        })
    }

    #[test]
    fn a_revision_is_drained_when_requests_to_its_removed_tasks_complete() {
        let begin = Instant::now();
        let (busy, idle) = (task(1), task(0));
        let mut drains = Drains::default();
        assert_eq!(drains.drained(4, true, begin), 4);
        drains.add(vec![idle], 5, begin);
        drains.add(vec![Arc::clone(&busy)], 7, begin);
        // A thread may be about to send a request to the idle task.
        assert_eq!(drains.drained(8, true, begin), 4);
        assert_eq!(drains.drained(8, true, begin + SETTLE_TIME), 6);
        busy.open.store(0, Ordering::SeqCst);
        assert_eq!(drains.drained(8, true, begin + SETTLE_TIME), 8);
        assert_eq!(drains.next_check(), None);
    }

    #[test]
    fn draining_times_out_if_a_request_never_completes() {
        let begin = Instant::now();
        let mut drains = Drains::default();
        drains.add(vec![task(1)], 5, begin);
        assert_eq!(drains.drained(5, true, begin + DRAIN_TIMEOUT / 2), 4);
        assert_eq!(drains.drained(5, true, begin + DRAIN_TIMEOUT), 5);
    }

    #[test]
    fn draining_waits_for_the_uncounted_requests_of_a_previous_process() {
        let begin = Instant::now();
        let mut drains = Drains::default();
        drains.add(vec![task(0)], 5, begin);
        assert_eq!(drains.drained(5, false, begin + SETTLE_TIME), 4);
        assert_eq!(drains.drained(5, true, begin + SETTLE_TIME), 5);
    }
}
