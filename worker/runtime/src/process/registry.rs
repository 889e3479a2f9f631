//! Registers the tasks of this node with their observed states, and notifies waiters of changes.

use crate::task_dir::TaskDir;
use crate::{RuntimeError, TaskFile, TaskLaunch, TaskObservation};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use weft_proto::TaskId;

/// The registry's entry for a task.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    dir: TaskDir,
    launch: Arc<TaskLaunch>,
    observation: TaskObservation,
    /// Secrets and configs, held from preparation to start.
    files: Vec<TaskFile>,
}

impl Entry {
    pub(super) fn new(dir: TaskDir, launch: Arc<TaskLaunch>, observation: TaskObservation) -> Self {
        Self { dir, launch, observation, files: Vec::new() }
    }
}

/// All tasks of this node.
#[derive(Debug, Default)]
pub(super) struct Registry {
    tasks: Mutex<BTreeMap<TaskId, Entry>>,
    changes: watch::Sender<u64>,
}

impl Registry {
    pub(super) fn insert(&self, task: TaskId, entry: Entry) {
        self.tasks.lock().insert(task, entry);
        self.announce();
    }

    /// Holds a prepared task's secrets and configs until it starts.
    pub(super) fn hold_files(&self, task: TaskId, files: Vec<TaskFile>) {
        if let Some(entry) = self.tasks.lock().get_mut(&task)
            && entry.observation == TaskObservation::Prepared
        {
            entry.files = files;
        }
    }

    /// Returns the held secrets and configs, and drops them from the registry.
    pub(super) fn take_files(&self, task: TaskId) -> Vec<TaskFile> {
        let mut tasks = self.tasks.lock();
        let entry = tasks.get_mut(&task);
        entry.map(|entry| std::mem::take(&mut entry.files)).unwrap_or_default()
    }

    pub(super) fn remove(&self, task: TaskId) {
        self.tasks.lock().remove(&task);
        self.announce();
    }

    /// Sets the observed state of a task. An exit is final.
    pub(super) fn set(&self, task: TaskId, observation: TaskObservation) {
        if let Some(entry) = self.tasks.lock().get_mut(&task)
            && entry.observation.exit().is_none()
        {
            entry.observation = observation;
        }
        self.announce();
    }

    /// Claims a prepared task for starting. Returns false if it was started before.
    pub(super) fn begin_start(&self, task: TaskId) -> Result<bool, RuntimeError> {
        self.replace_prepared(task, TaskObservation::Starting)
    }

    /// Changes the state of a task if it is only prepared, and returns false otherwise.
    pub(super) fn replace_prepared(
        &self,
        task: TaskId,
        next: TaskObservation,
    ) -> Result<bool, RuntimeError> {
        let mut tasks = self.tasks.lock();
        let entry = tasks.get_mut(&task).ok_or(RuntimeError::UnknownTask(task))?;
        let prepared = entry.observation == TaskObservation::Prepared;
        if prepared {
            entry.observation = next;
            drop(tasks);
            self.announce();
        }
        Ok(prepared)
    }

    /// Waits until the state of a task fulfils a condition.
    pub(super) async fn wait(
        &self,
        task: TaskId,
        wanted: impl Fn(&TaskObservation) -> bool,
    ) -> Result<TaskObservation, RuntimeError> {
        let mut changes = self.changes();
        loop {
            // Marked as seen first, so that a change in between is noticed.
            changes.borrow_and_update();
            let seen = self.observation(task)?;
            if wanted(&seen) {
                return Ok(seen);
            }
            if changes.changed().await.is_err() {
                return Ok(seen); // cannot happen: the sender is in self
            }
        }
    }

    pub(super) fn observation(&self, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        self.read(task, |entry| entry.observation.clone())
    }

    pub(super) fn dir(&self, task: TaskId) -> Result<TaskDir, RuntimeError> {
        self.read(task, |entry| entry.dir.clone())
    }

    pub(super) fn launch(&self, task: TaskId) -> Option<Arc<TaskLaunch>> {
        self.read(task, |entry| Arc::clone(&entry.launch)).ok()
    }

    pub(super) fn observe(&self) -> BTreeMap<TaskId, TaskObservation> {
        let tasks = self.tasks.lock();
        tasks.iter().map(|(task, entry)| (*task, entry.observation.clone())).collect()
    }

    pub(super) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    fn read<T>(&self, task: TaskId, get: impl FnOnce(&Entry) -> T) -> Result<T, RuntimeError> {
        self.tasks.lock().get(&task).map(get).ok_or(RuntimeError::UnknownTask(task))
    }

    fn announce(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }
}
