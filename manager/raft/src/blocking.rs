//! Runs disk I/O off the async runtime's worker threads.

use std::io;
use tokio::task::spawn_blocking;

/// Runs `work` on tokio's blocking thread pool. It must finish on its own: work that waits for a
/// message occupies a thread for as long as a peer likes, and stalls simulated time, which only
/// advances when no such work is left.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    // Another thread would make the simulation nondeterministic.
    #[cfg(feature = "sim")]
    if crate::sim::is_on() {
        return work();
    }
    spawn_blocking(work).await.map_err(io::Error::other)?
}
