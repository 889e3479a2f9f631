//! Registers the containers of this node's tasks with their last known states, and notifies waiters
//! of changes.
//!
//! An engine that does not answer says nothing about its containers: they keep their last state.

use crate::{RuntimeError, TaskLaunch, TaskObservation};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;
use weft_proto::TaskId;
use weft_proto::spec::HealthCheck;

/// What is known of a task's container.
#[derive(Clone, Debug)]
pub(super) struct Entry {
    /// ID of the container; its name until the engine has told the ID.
    pub(super) container: String,
    /// Launch configuration; `None` after a reboot.
    pub(super) launch: Option<Arc<TaskLaunch>>,
    /// Health check of the image; `None` until the engine has told it.
    pub(super) health: Option<Option<HealthCheck>>,
    /// Last known state.
    pub(super) observation: TaskObservation,
}

/// All containers of this node's tasks.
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

    pub(super) fn remove(&self, task: TaskId) {
        if self.tasks.lock().remove(&task).is_some() {
            self.announce();
        }
    }

    /// Sets the state of a container. An exit is final.
    pub(super) fn set(&self, task: TaskId, observation: TaskObservation) {
        let mut tasks = self.tasks.lock();
        let Some(entry) = tasks.get_mut(&task) else {
            return;
        };
        if entry.observation != observation && entry.observation.exit().is_none() {
            entry.observation = observation;
            drop(tasks);
            self.announce();
        }
    }

    /// Sets the ID of a container that was only known by its name.
    pub(super) fn identify(&self, task: TaskId, container: String) {
        if let Some(entry) = self.tasks.lock().get_mut(&task) {
            entry.container = container;
        }
    }

    /// Sets the health check of a task's image.
    pub(super) fn set_health(&self, task: TaskId, health: Option<HealthCheck>) {
        if let Some(entry) = self.tasks.lock().get_mut(&task) {
            entry.health = Some(health);
        }
        self.announce();
    }

    /// Claims a prepared task for starting. Returns false if it was started before.
    pub(super) fn begin_start(&self, task: TaskId) -> Result<bool, RuntimeError> {
        let mut tasks = self.tasks.lock();
        let entry = tasks.get_mut(&task).ok_or(RuntimeError::UnknownTask(task))?;
        let prepared = entry.observation == TaskObservation::Prepared;
        if prepared {
            entry.observation = TaskObservation::Starting;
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
            let seen = self.get(task)?.observation;
            if wanted(&seen) || changes.changed().await.is_err() {
                return Ok(seen);
            }
        }
    }

    pub(super) fn get(&self, task: TaskId) -> Result<Entry, RuntimeError> {
        let tasks = self.tasks.lock();
        tasks.get(&task).cloned().ok_or(RuntimeError::UnknownTask(task))
    }

    pub(super) fn tasks(&self) -> Vec<TaskId> {
        self.tasks.lock().keys().copied().collect()
    }

    /// Whether any task runs, as far as is known.
    pub(super) fn runs_any(&self) -> bool {
        let tasks = self.tasks.lock();
        let mut seen = tasks.values().map(|entry| &entry.observation);
        seen.any(|seen| matches!(seen, TaskObservation::Running { .. }))
    }

    /// Launch configurations of all tasks.
    pub(super) fn launches(&self) -> Vec<Arc<TaskLaunch>> {
        let tasks = self.tasks.lock();
        tasks.values().filter_map(|entry| entry.launch.clone()).collect()
    }

    pub(super) fn observe(&self) -> BTreeMap<TaskId, TaskObservation> {
        let tasks = self.tasks.lock();
        tasks.iter().map(|(task, entry)| (*task, entry.observation.clone())).collect()
    }

    pub(super) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Tells waiters to look again.
    pub(super) fn announce(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }
}
