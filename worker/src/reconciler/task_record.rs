//! Keeps what the reconciler remembers about a task.

use crate::task::stop_policy;
use tokio::time::Instant;
use weft_proto::object::Task;
use weft_proto::task_state::{DesiredState, TaskState};
use weft_runtime::StopPolicy;

/// The state kept for a task between rounds.
#[derive(Clone, Copy, Debug)]
pub(super) struct TaskRecord {
    pub(super) reported: TaskState,
    /// The state that the cluster has shown last.
    shown: TaskState,
    /// The cluster has shown it as held last.
    shown_as_held: bool,
    pub(super) stop: StopPolicy,
    pub(super) network_failing_since: Option<Instant>,
    /// When the task was first due to stop.
    pub(super) stopping_since: Option<Instant>,
    /// True once it was reported that the task waits for a secret or config.
    pub(super) waits_for_file: bool,
    /// It was logged that the task waits for a manager with a quorum.
    pub(super) waits_for_quorum: bool,
    /// The runtime has prepared it since the machine booted.
    pub(super) is_of_this_boot: bool,
    /// It may have data in a `VOLUME` of its image. Only known while it is not of this boot.
    pub(super) has_image_data: bool,
    /// It was reported that its process has exited, although its engine says that it runs.
    pub(super) exit_reported: bool,
}

impl TaskRecord {
    pub(super) fn of(task: &Task) -> Self {
        TaskRecord {
            reported: task.status.state,
            shown: task.status.state,
            shown_as_held: false,
            stop: stop_policy(task),
            network_failing_since: None,
            stopping_since: None,
            waits_for_file: false,
            waits_for_quorum: false,
            is_of_this_boot: false,
            has_image_data: false,
            exit_reported: false,
        }
    }

    /// Starts over, for a restart in place.
    pub(super) fn restart(&mut self, task: &Task) {
        *self = TaskRecord {
            reported: TaskState::Accepted,
            is_of_this_boot: self.is_of_this_boot,
            ..TaskRecord::of(task)
        };
    }

    /// Checks whether only a quorum can tell that the task may start. While the machine was off, the data
    /// that it writes may have been restored or promoted elsewhere.
    pub(super) fn needs_quorum(&self, task: &Task) -> bool {
        !self.is_of_this_boot
            && !task.spec.starts_without_manager()
            && (self.has_image_data || task.data_mounts(None).iter().any(|mount| mount.writable))
    }

    /// Takes in the task as it is assigned now.
    pub(super) fn update(&mut self, task: &Task) {
        // A cluster that was restored from a backup has to hear the rest again. The task is never
        // started again, since it still counts as having been started.
        if task.status.state < self.shown {
            self.reported = self.reported.min(TaskState::Starting);
        }
        // Only when it is news, since a task that restarts in place goes through its states again.
        if std::mem::replace(&mut self.shown, task.status.state) != self.shown {
            self.reported = self.reported.max(task.status.state);
        }
        // The cluster may hear of a hold when that is over, and then has to hear again that the task runs.
        let was_held = std::mem::replace(&mut self.shown_as_held, task.status.is_held());
        if self.shown_as_held && !was_held && self.reported == TaskState::Running {
            self.reported = TaskState::Starting;
        }
        self.stop = stop_policy(task);
        self.stopping_since = match task.desired {
            DesiredState::Running => None,
            DesiredState::Shutdown | DesiredState::Remove => {
                self.stopping_since.or_else(|| Some(Instant::now()))
            }
        };
    }
}
