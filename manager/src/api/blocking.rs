//! Runs long computations without blocking the async runtime's worker thread.

use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::block_in_place;
use weft_core::store::State;

/// Scanning this many tasks and nodes takes about a millisecond, a small fraction of a heartbeat interval.
const LARGE_TASK_COUNT: usize = 1_000;

/// Runs a computation over the whole state. If the state is large, the runtime moves this thread's
/// other work, especially heartbeats, to another thread in the meantime.
pub(super) fn block_in_place_if_large<T>(state: &State, make: impl FnOnce() -> T) -> T {
    block_in_place_if(state.count_tasks() + state.count_nodes() > LARGE_TASK_COUNT, make)
}

/// The same for any computation that `is_long`.
pub(super) fn block_in_place_if<T>(is_long: bool, make: impl FnOnce() -> T) -> T {
    // A single-threaded runtime has no other thread to move it to.
    let flavor = Handle::try_current().map(|runtime| runtime.runtime_flavor());
    let others = matches!(flavor, Ok(RuntimeFlavor::MultiThread));
    if others && is_long { block_in_place(make) } else { make() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use weft_core::fixture::{service, state, task};

    fn large() -> State {
        let web = service(1, 1);
        let tasks = 0..=u128::try_from(LARGE_TASK_COUNT).unwrap();
        state(tasks.map(|n| task(n, &web).into()).collect())
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn long_computation_does_not_block_the_only_worker_thread() {
        let answering = tokio::spawn(async {
            block_in_place_if_large(&large(), || {
                let (sender, heard) = mpsc::channel();
                tokio::spawn(async move { sender.send(7) });
                heard.recv()
            })
        });
        assert_eq!(answering.await.unwrap(), Ok(7));
    }

    #[tokio::test]
    async fn computation_also_runs_on_a_single_threaded_runtime() {
        assert_eq!(block_in_place_if_large(&large(), || 7), 7);
    }
}
