//! Runs the long computations of sessions outside of the async runtime, a few at a time.
//!
//! A thousand sessions that each need some milliseconds would otherwise queue up in front of Raft's
//! heartbeats and those of the agents, and cost the leader its lease.

use std::sync::Arc;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tonic::Status;
use weft_core::store::State;

/// Sizes up to which the computations of all sessions together are shorter than Raft's heartbeat
/// period, and not worth a change of threads.
const SMALL_NODES: usize = 32;
const SMALL_TASKS: usize = 1_000;

/// Queue of long computations.
#[derive(Debug)]
pub(super) struct Offload(Arc<Semaphore>);

impl Offload {
    /// Uses up to half of the processors.
    pub(super) fn new() -> Offload {
        let threads = Handle::try_current().map_or(1, |runtime| runtime.metrics().num_workers());
        Offload(Arc::new(Semaphore::new(threads.div_ceil(2))))
    }

    /// Runs work whose duration grows with the size of `state`.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        state: &State,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, Status> {
        if state.count_nodes() <= SMALL_NODES && state.count_tasks() <= SMALL_TASKS {
            return Ok(work());
        }
        let permit = Arc::clone(&self.0).acquire_owned().await;
        let done = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        done.await.map_err(|error| Status::internal(format!("cannot compute assignments: {error}")))
    }
}
