//! Keeps scans of all nodes, and waits for their locks, off the consensus thread.

use weft_core::store::State;

/// Nodes that are scanned in less time than a change of threads is worth.
const FEW_NODES: usize = 100;

/// Runs work that takes time for each node of `state`; `None` if the runtime is stopping.
pub(crate) async fn scan_nodes<T: Send + 'static>(
    state: &State,
    work: impl FnOnce() -> T + Send + 'static,
) -> Option<T> {
    if state.count_nodes() <= FEW_NODES {
        return Some(work());
    }
    tokio::task::spawn_blocking(work).await.ok()
}
