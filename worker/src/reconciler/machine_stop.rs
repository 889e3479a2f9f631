//! Ends this node's tasks in order before its machine stops.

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

/// Time for killed tasks to end, after the longest grace period. One that takes longer hangs on a
/// device, and must not keep the machine from stopping.
const KILL_TIMEOUT: Duration = Duration::from_secs(15);

/// Time for the cluster to record that the tasks have ended. Without that, their replacements wait
/// until this node counts as down.
const REPORT_TIMEOUT: Duration = Duration::from_secs(3);

/// Asks a worker to end its tasks, and tells when it has. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct MachineStop {
    asked: CancellationToken,
    done: CancellationToken,
}

impl MachineStop {
    /// Ends all tasks within their grace periods, and starts no others. The worker must be running.
    pub async fn end_tasks(&self) {
        self.asked.cancel();
        self.done.cancelled().await;
    }

    /// Resolves when the tasks are to end.
    pub(crate) async fn asked(&self) {
        self.asked.cancelled().await;
    }

    /// Reports whether the tasks are to end.
    pub(crate) fn is_asked(&self) -> bool {
        self.asked.is_cancelled()
    }

    /// Tells when the tasks have ended. Runs until `end`.
    pub(crate) async fn watch(
        self,
        runtime: Arc<dyn Runtime>,
        mut desired: watch::Receiver<Arc<Desired>>,
        end: CancellationToken,
    ) {
        let ended = async {
            self.asked().await;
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
                warn!(waited = ?limit, "some tasks have not ended; the machine stops all the same");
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

/// Returns the state that a stopping machine works towards: the same without running tasks. Nobody
/// can be told in time to send elsewhere, so none waits for that.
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
