//! Limits how many tasks end at the same time. Threads share the processors evenly: beside a hundred that end
//! tasks, those that answer other nodes would wait for seconds, and a manager would lose the lead.

use super::blocking;
use crate::RuntimeError;
use std::num::NonZero;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// Number of tasks that end at the same time for each CPU.
const ENDS_PER_CPU: usize = 2;
/// Longest wait for a turn: others may hang on a disk or a process that does not end.
const LONGEST_WAIT: Duration = Duration::from_secs(5);

/// Gives tasks their turns to end.
#[derive(Debug)]
pub(super) struct EndTurns(Semaphore);

impl Default for EndTurns {
    fn default() -> Self {
        Self::new(std::thread::available_parallelism().map_or(1, NonZero::get))
    }
}

impl EndTurns {
    fn new(cpus: usize) -> Self {
        Self(Semaphore::new(ENDS_PER_CPU * cpus))
    }

    /// Runs a part of a task's end on a thread for it, once few others do.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, RuntimeError> + Send + 'static,
    ) -> Result<T, RuntimeError> {
        let _turn = self.next().await;
        blocking(work).await
    }

    /// Waits for a turn; `None` if that takes too long.
    async fn next(&self) -> Option<SemaphorePermit<'_>> {
        timeout(LONGEST_WAIT, self.0.acquire()).await.ok()?.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test(start_paused = true)]
    async fn few_tasks_end_at_the_same_time_and_none_waits_for_ever() {
        let turns = EndTurns::new(1);
        let first = turns.next().now_or_never().flatten().unwrap();
        let second = turns.next().now_or_never().flatten().unwrap();
        assert!(turns.next().now_or_never().is_none());
        drop(first);
        let third = turns.next().now_or_never().flatten().unwrap();
        assert!(turns.next().await.is_none(), "both hang");
        assert_eq!(turns.run(|| Ok(7)).await.unwrap(), 7);
        drop((second, third));
    }
}
