//! Stops this node's tasks gracefully before the machine shuts down.

use crate::task::stop_policy;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::warn;
use weft_desired::Desired;
use weft_kernel::durable;
use weft_proto::TaskId;
use weft_proto::task_state::DesiredState;
use weft_runtime::{Runtime, TaskObservation};

/// File in the state directory with the ID of a task on each line.
const STOPPED_TASKS: &str = "stopped-tasks";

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
    file: Option<PathBuf>,
    /// The tasks that the last shutdown stopped. No manager may have heard of that, and their exits alone
    /// would pass for failures or for finished work.
    stopped_earlier: Arc<BTreeSet<TaskId>>,
}

impl MachineStop {
    /// Reads what the last shutdown has left in a node's state directory.
    pub fn open(state_dir: &Path) -> Self {
        let file = state_dir.join(STOPPED_TASKS);
        let text = fs::read_to_string(&file).unwrap_or_default();
        let stopped_earlier = Arc::new(text.lines().flat_map(str::parse).collect());
        MachineStop { file: Some(file), stopped_earlier, ..MachineStop::default() }
    }

    /// Removes that, for a node that leaves its cluster.
    pub(crate) fn forget(state_dir: &Path) {
        drop(fs::remove_file(state_dir.join(STOPPED_TASKS)));
    }

    /// Stops all tasks within their grace periods, and starts no new ones. The worker must be
    /// running.
    pub async fn end_tasks(&self, runtime: &dyn Runtime) {
        let is_stopped = |(task, seen): &(TaskId, TaskObservation)| {
            seen.exit().is_none() || self.stopped_earlier.contains(task)
        };
        let tasks = runtime.observe().into_iter().filter(is_stopped);
        self.record(tasks.map(|(task, _)| task));
        self.requested.cancel();
        self.done.cancelled().await;
    }

    /// Lets a task that the last shutdown stopped run again.
    pub(crate) fn resume(&mut self, task: TaskId) {
        if Arc::make_mut(&mut self.stopped_earlier).remove(&task) {
            self.record(self.stopped_earlier.iter().copied());
        }
    }

    fn record(&self, stopped: impl Iterator<Item = TaskId>) {
        let text: String = stopped.map(|task| format!("{task}\n")).collect();
        if let Some(Err(error)) = self.file.as_ref().map(|it| durable::replace(it, text.as_bytes()))
        {
            warn!(%error, "cannot record which tasks the shutdown stops");
        }
    }

    /// Returns the desired state without the tasks that this shutdown stops, or the last one has. There
    /// is no time to redirect traffic, so none of them waits for connection draining.
    pub(crate) fn apply(&self, mut desired: Arc<Desired>) -> Arc<Desired> {
        let all = desired.tasks.keys().filter(|_| self.is_requested());
        let is_wanted = |id: &&TaskId| {
            desired.tasks.get(id).is_some_and(|task| task.desired == DesiredState::Running)
        };
        let earlier = self.stopped_earlier.iter().filter(is_wanted);
        for id in Vec::from_iter(all.chain(earlier).copied()) {
            if let Some(task) = Arc::make_mut(&mut desired).tasks.get_mut(&id) {
                if task.desired == DesiredState::Running {
                    task.desired = DesiredState::Shutdown;
                }
                task.released = true;
            }
        }
        desired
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
