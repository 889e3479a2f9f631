//! Limits how many tasks are torn down concurrently. Threads share the CPUs evenly, so next to a
//! hundred teardown threads, those that respond to other nodes would wait for seconds, and a
//! manager would lose leadership.

use super::blocking;
use crate::RuntimeError;
use std::num::NonZero;
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout;

/// Number of concurrent teardowns per CPU.
const TEARDOWNS_PER_CPU: usize = 2;
/// Maximum wait for a permit, since other teardowns may be stuck on a disk or an unkillable
/// process.
const MAX_WAIT: Duration = Duration::from_secs(5);

/// Limits concurrent teardowns.
#[derive(Debug)]
pub(super) struct TeardownLimiter(Semaphore);

impl Default for TeardownLimiter {
    fn default() -> Self {
        Self::new(std::thread::available_parallelism().map_or(1, NonZero::get))
    }
}

impl TeardownLimiter {
    fn new(cpus: usize) -> Self {
        Self(Semaphore::new(TEARDOWNS_PER_CPU * cpus))
    }

    /// Waits for a permit, and then runs a teardown step on a blocking thread.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, RuntimeError> + Send + 'static,
    ) -> Result<T, RuntimeError> {
        let _permit = self.next().await;
        blocking(work).await
    }

    /// Waits for a permit; `None` on timeout.
    async fn next(&self) -> Option<SemaphorePermit<'_>> {
        timeout(MAX_WAIT, self.0.acquire()).await.ok()?.ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;

    #[tokio::test(start_paused = true)]
    async fn concurrency_is_limited_and_no_teardown_waits_forever() {
        let limiter = TeardownLimiter::new(1);
        let first = limiter.next().now_or_never().flatten().unwrap();
        let second = limiter.next().now_or_never().flatten().unwrap();
        assert!(limiter.next().now_or_never().is_none());
        drop(first);
        let third = limiter.next().now_or_never().flatten().unwrap();
        assert!(limiter.next().await.is_none(), "both hang");
        assert_eq!(limiter.run(|| Ok(7)).await.unwrap(), 7);
        drop((second, third));
    }
}
