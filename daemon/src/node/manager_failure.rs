//! Ends the daemon when its manager has failed, so that the service manager starts it again.

use crate::node::handle::NodeHandle;
use std::fs::File;
use std::time::Duration;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use weft_manager::run::Manager;
use weft_runtime::engine::DiskSpace;

/// Time after which the disk counts as stalled. A wrong guess only makes the exit more orderly.
const STALLED_AFTER: Duration = Duration::from_secs(1);

impl NodeHandle {
    /// Returns the future that watches a manager until `stop`.
    pub(super) fn watch_manager(
        &self,
        manager: Manager,
        stop: CancellationToken,
    ) -> impl Future<Output = ()> + use<> {
        let (fatal, control, log) = (self.fatal(), self.control(), self.config.paths.log());
        let watch = async move {
            let why = format!("the manager failed: {}", manager.failed().await);
            let mut write = tokio::task::spawn_blocking(move || {
                // Only the time counts. A frozen file system blocks the write, a hung device the sync.
                DiskSpace::is_exhausted(&log);
                drop(File::open(log).and_then(|dir| dir.sync_all()));
            });
            // On a stalled disk, the process could neither exit nor start again, and the tasks here
            // would lose their agent.
            if timeout(STALLED_AFTER, &mut write).await.is_err() {
                let note = format!("{why}; it starts again when the disk responds");
                tracing::error!("{note}; until then this node is only a worker");
                control.refuse(move || note.clone());
                tokio::select! {
                    _ = &mut write => {}
                    () = manager.shutdown() => drop(write.await),
                }
            }
            // If the channel is full, another fatal error was already reported.
            drop(fatal.try_send(why));
        };
        async move { _ = stop.run_until_cancelled(watch).await }
    }
}
