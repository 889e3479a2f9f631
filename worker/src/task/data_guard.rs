//! Defines the checks of a task's data around its preparation and before its start.

use async_trait::async_trait;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use tokio::sync::watch;
use tokio::time::Instant;
use tracing::info;
use weft_proto::TaskId;
use weft_proto::object::{ImageDataCheck, Task};
use weft_proto::reason::TaskMessage;
use weft_proto::spec::DataSource;

/// Delays a task until its data may be used. The methods that wait return `None` if the task is no
/// longer to run.
#[async_trait]
pub trait DataGuard: fmt::Debug + Send + Sync {
    /// Waits until none of the task's data is lost: preparing it would create an empty volume in
    /// its place. Returns the sources that have data.
    async fn before_prepare(&self, task: TaskId, waiting: &Waiting)
    -> Option<BTreeSet<DataSource>>;

    /// Returns the check that the task's image must pass, if any.
    async fn image_check(
        &self,
        task: TaskId,
        with_data: &BTreeSet<DataSource>,
    ) -> Option<ImageDataCheck>;

    /// Notes that the task's other volumes hold only what its image has put there.
    async fn after_prepare(&self, task: TaskId, had_data: &BTreeSet<DataSource>);

    /// Waits until no other task may write to the task's data, and records that this one does.
    async fn before_start(&self, task: TaskId, waiting: &Waiting) -> Option<()>;

    /// Checks whether this node has, or may have, data of the task in a `VOLUME` of its image.
    fn may_have_image_data(&self, _task: &Task) -> bool {
        false
    }

    /// Waits until a task is not paused for a copy of its data. Returns true if it was at any time
    /// since `since`.
    async fn was_paused(&self, _task: TaskId, _since: Instant) -> bool {
        false
    }
}

/// Shows why a task waits, until it is dropped.
#[derive(Debug)]
pub struct Waiting {
    task: TaskId,
    reasons: watch::Sender<BTreeMap<TaskId, TaskMessage>>,
}

impl Waiting {
    /// Publishes the reasons of a task in `reasons`.
    pub fn new(task: TaskId, reasons: watch::Sender<BTreeMap<TaskId, TaskMessage>>) -> Self {
        Waiting { task, reasons }
    }

    /// Sets the reason.
    pub fn show(&self, reason: TaskMessage) {
        self.reasons.send_if_modified(|reasons| {
            let changed = reasons.get(&self.task) != Some(&reason);
            if changed {
                info!(task = %self.task, "{}", reason.text);
                reasons.insert(self.task, reason);
            }
            changed
        });
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        self.reasons.send_if_modified(|reasons| reasons.remove(&self.task).is_some());
    }
}
