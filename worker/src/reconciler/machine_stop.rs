//! Stops this node's tasks gracefully before the machine shuts down.

use crate::desired::Desired;
use crate::task::stop_policy;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::warn;
use weft_proto::task_state::DesiredState;
use weft_runtime::Runtime;

/// Timeout for killed tasks to exit, after the longest grace period. A task that takes longer is
/// stuck on a device, and must not block the shutdown.
const KILL_TIMEOUT: Duration = Duration::from_secs(15);

/// Timeout for the cluster to record that the tasks have stopped. Otherwise their replacements wait
/// until this node is marked down.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// Requests that a worker stop its tasks, and signals completion. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct MachineStop {
    requested: CancellationToken,
    done: CancellationToken,
}

impl MachineStop {
    /// Stops all tasks within their grace periods, and starts no new ones. The worker must be
    /// running.
    pub async fn end_tasks(&self) {
        self.requested.cancel();
        self.done.cancelled().await;
    }

    /// Waits until a stop is requested.
    pub(crate) async fn requested(&self) {
        self.requested.cancelled().await;
    }

    /// Returns true if a stop was requested.
    pub(crate) fn is_requested(&self) -> bool {
        self.requested.is_cancelled()
    }

    /// Signals when all tasks have stopped. Runs until `end` is cancelled.
    pub(crate) async fn watch(
        self,
        runtime: Arc<dyn Runtime>,
        mut desired: watch::Receiver<Arc<Desired>>,
        end: CancellationToken,
    ) {
        let ended = async {
            self.requested().await;
            let mut changes = runtime.changes();
            let exited = async {
                while runtime.observe().values().any(|seen| seen.exit().is_none()) {
                    if changes.changed().await.is_err() {
                        return;
                    }
                }
            };
            let limit = longest_grace(&desired.borrow()) + KILL_TIMEOUT;
            if timeout(limit, exited).await.is_err() {
                warn!(waited = ?limit, "some tasks have not stopped; shutting down anyway");
            }
            let recorded =
                |now: &Arc<Desired>| now.tasks.values().all(|task| task.status.state.is_terminal());
            drop(timeout(REPORT_TIMEOUT, desired.wait_for(recorded)).await);
            self.done.cancel();
        };
        end.run_until_cancelled(ended).await;
        end.cancelled().await;
    }
}

fn longest_grace(desired: &Desired) -> Duration {
    desired.tasks.values().map(|task| stop_policy(task).grace).max().unwrap_or_default()
}

/// Returns the desired state during machine shutdown: the same, with no task running. There is no
/// time to redirect traffic, so no task waits for connection draining.
pub(crate) fn without_tasks(desired: &Desired) -> Desired {
    let mut desired = desired.clone();
    for task in desired.tasks.values_mut() {
        if task.desired == DesiredState::Running {
            task.desired = DesiredState::Shutdown;
        }
        task.released = true;
    }
    desired
}
