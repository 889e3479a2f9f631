//! Defines what the task table stores about a process task.

use crate::task_dir::TaskDir;
use crate::task_table::{TaskEntry, TaskTable};
use crate::{RuntimeError, TaskFile, TaskLaunch, TaskObservation};
use std::sync::Arc;
use weft_proto::TaskId;
use weft_proto::access::AttachedStreams;

/// The record of a process task.
#[derive(Debug)]
pub(super) struct Entry {
    dir: TaskDir,
    launch: Arc<TaskLaunch>,
    observation: TaskObservation,
    /// Secrets and configs, held from preparation to start.
    files: Vec<TaskFile>,
    /// Its launch record was lost in a reboot.
    pub(super) predates_boot: bool,
}

impl Entry {
    pub(super) fn new(dir: TaskDir, launch: Arc<TaskLaunch>, observation: TaskObservation) -> Self {
        Self { dir, launch, observation, files: Vec::new(), predates_boot: false }
    }
}

impl TaskEntry for Entry {
    fn observation(&self) -> &TaskObservation {
        &self.observation
    }

    fn attached(&self) -> Option<AttachedStreams> {
        self.launch.attached
    }

    fn set_observation(&mut self, observation: TaskObservation) {
        self.observation = observation;
    }
}

impl TaskTable<Entry> {
    pub(super) fn set_launch(
        &self,
        task: TaskId,
        launch: TaskLaunch,
    ) -> Result<(), crate::RuntimeError> {
        self.with_entry(task, |entry| entry.launch = Arc::new(launch))
    }

    /// Holds a prepared task's secrets and configs until it starts.
    pub(super) fn hold_files(&self, task: TaskId, files: Vec<TaskFile>) {
        let _ = self.with_entry(task, |entry| {
            if entry.observation == TaskObservation::Prepared {
                entry.files = files;
            }
        });
    }

    /// Removes the held secrets and configs from the table, and returns them.
    pub(super) fn take_files(&self, task: TaskId) -> Vec<TaskFile> {
        self.with_entry(task, |entry| std::mem::take(&mut entry.files)).unwrap_or_default()
    }

    pub(super) fn dir(&self, task: TaskId) -> Result<TaskDir, RuntimeError> {
        self.with_entry(task, |entry| entry.dir.clone())
    }

    pub(super) fn launch(&self, task: TaskId) -> Option<Arc<TaskLaunch>> {
        self.with_entry(task, |entry| Arc::clone(&entry.launch)).ok()
    }
}
