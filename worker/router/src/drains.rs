//! Finds out when no request is open any more to tasks that are gone from the routes.

use crate::state::Backend;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// How long requests may stay open to a task that is gone, before it counts as drained all the same.
const PATIENCE: Duration = Duration::from_secs(3);
/// How long a thread may take from choosing a task by the earlier state to counting the request.
const SETTLE: Duration = Duration::from_millis(20);

/// Tasks that get no new requests, and may have open ones.
#[derive(Debug, Default)]
pub(crate) struct Drains(Vec<Gone>);

#[derive(Debug)]
struct Gone {
    task: Arc<Backend>,
    /// The first revision without it.
    revision: u64,
    since: Instant,
}

impl Drains {
    /// Takes note of tasks that are gone from a revision on.
    pub(crate) fn add(&mut self, tasks: Vec<Arc<Backend>>, revision: u64, now: Instant) {
        let gone = |task| Gone { task, revision, since: now };
        self.0.extend(tasks.into_iter().map(gone));
    }

    /// Returns the last revision whose gone tasks have no open requests. `alone`: no earlier process
    /// serves requests of its own any more.
    pub(crate) fn drained(&mut self, revision: u64, alone: bool, now: Instant) -> u64 {
        self.0.retain(|gone| {
            let idle = alone && gone.task.open.load(Ordering::SeqCst) == 0;
            let waited = now.saturating_duration_since(gone.since);
            waited < if idle { SETTLE } else { PATIENCE }
        });
        self.0.iter().map(|gone| gone.revision.saturating_sub(1)).min().unwrap_or(revision)
    }

    /// Returns after what time to look again; `None`: all tasks are drained.
    pub(crate) fn look_again(&self) -> Option<Duration> {
        (!self.0.is_empty()).then_some(SETTLE)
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
            open: open.into(),
        })
    }

    #[test]
    fn a_revision_is_drained_when_the_requests_to_its_gone_tasks_have_ended() {
        let begin = Instant::now();
        let (busy, idle) = (task(1), task(0));
        let mut drains = Drains::default();
        assert_eq!(drains.drained(4, true, begin), 4);
        drains.add(vec![idle], 5, begin);
        drains.add(vec![Arc::clone(&busy)], 7, begin);
        // A thread may just be about to send the idle one a request.
        assert_eq!(drains.drained(8, true, begin), 4);
        assert_eq!(drains.drained(8, true, begin + SETTLE), 6);
        busy.open.store(0, Ordering::SeqCst);
        assert_eq!(drains.drained(8, true, begin + SETTLE), 8);
        assert_eq!(drains.look_again(), None);
    }

    #[test]
    fn a_request_that_does_not_end_is_not_waited_for_longer_than_promised() {
        let begin = Instant::now();
        let mut drains = Drains::default();
        drains.add(vec![task(1)], 5, begin);
        assert_eq!(drains.drained(5, true, begin + PATIENCE / 2), 4);
        assert_eq!(drains.drained(5, true, begin + PATIENCE), 5);
    }

    #[test]
    fn requests_of_an_earlier_process_are_waited_for_although_nobody_counts_them() {
        let begin = Instant::now();
        let mut drains = Drains::default();
        drains.add(vec![task(0)], 5, begin);
        assert_eq!(drains.drained(5, false, begin + SETTLE), 4);
        assert_eq!(drains.drained(5, true, begin + SETTLE), 5);
    }
}
