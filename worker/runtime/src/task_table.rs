//! Tracks the tasks of a runtime with their observed states, and notifies waiters of changes.

use crate::attached::Clients;
use crate::{RuntimeError, TaskObservation};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use tokio::sync::watch;
use weft_proto::TaskId;
use weft_proto::access::AttachedStreams;

/// A runtime's record of one task.
pub(crate) trait TaskEntry {
    fn observation(&self) -> &TaskObservation;
    fn set_observation(&mut self, observation: TaskObservation);
    /// Returns the streams of a task that was launched for a client.
    fn attached(&self) -> Option<AttachedStreams>;
}

/// The tasks of one runtime, by ID.
#[derive(Debug)]
pub(crate) struct TaskTable<E> {
    entries: Mutex<BTreeMap<TaskId, E>>,
    changes: watch::Sender<u64>,
    pub(crate) clients: Clients,
}

impl<E: TaskEntry> TaskTable<E> {
    pub(crate) fn new() -> Self {
        let changes = watch::Sender::default();
        Self { entries: Mutex::default(), clients: Clients::new(changes.clone()), changes }
    }

    pub(crate) fn insert(&self, task: TaskId, entry: E) {
        self.entries.lock().insert(task, entry);
        self.notify();
    }

    pub(crate) fn remove(&self, task: TaskId) {
        if self.entries.lock().remove(&task).is_some() {
            self.clients.forget(task);
            self.notify();
        }
    }

    /// Sets the observed state of a task. An exit is final.
    pub(crate) fn set(&self, task: TaskId, next: TaskObservation) {
        // An unknown task was removed in the meantime.
        let _ = self.set_if(task, next, |current| current.exit().is_none());
    }

    /// Claims a prepared task for starting. Returns false if it was already started.
    pub(crate) fn begin_start(&self, task: TaskId) -> Result<bool, RuntimeError> {
        self.replace_prepared(task, TaskObservation::Starting)
    }

    /// Changes the state of a task if it is still `Prepared`, and returns false otherwise.
    pub(crate) fn replace_prepared(
        &self,
        task: TaskId,
        next: TaskObservation,
    ) -> Result<bool, RuntimeError> {
        self.set_if(task, next, |current| *current == TaskObservation::Prepared)
    }

    /// Returns true if the state changed.
    fn set_if(
        &self,
        task: TaskId,
        next: TaskObservation,
        condition: impl FnOnce(&TaskObservation) -> bool,
    ) -> Result<bool, RuntimeError> {
        let changed = self.with_entry(task, |entry| {
            let changed = condition(entry.observation()) && *entry.observation() != next;
            if changed {
                entry.set_observation(next);
                if let Some(exit) = entry.observation().exit() {
                    self.clients.exited(task, exit);
                }
            }
            changed
        })?;
        if changed {
            self.notify();
        }
        Ok(changed)
    }

    /// Waits until the state of a task satisfies a condition.
    pub(crate) async fn wait(
        &self,
        task: TaskId,
        condition: impl Fn(&TaskObservation) -> bool,
    ) -> Result<TaskObservation, RuntimeError> {
        let mut changes = self.changes();
        loop {
            // Mark the counter as seen before reading, so that no change is missed.
            changes.borrow_and_update();
            let observation = self.observation(task)?;
            if condition(&observation) || changes.changed().await.is_err() {
                return Ok(observation);
            }
        }
    }

    pub(crate) fn observation(&self, task: TaskId) -> Result<TaskObservation, RuntimeError> {
        self.with_entry(task, |entry| entry.observation().clone())
    }

    pub(crate) fn observe(&self) -> BTreeMap<TaskId, TaskObservation> {
        let entries = self.entries.lock();
        entries.iter().map(|(task, entry)| (*task, entry.observation().clone())).collect()
    }

    pub(crate) fn ids(&self) -> Vec<TaskId> {
        self.entries.lock().keys().copied().collect()
    }

    /// Calls `f` on a task's entry while holding the lock. Does not notify waiters.
    pub(crate) fn with_entry<T>(
        &self,
        task: TaskId,
        f: impl FnOnce(&mut E) -> T,
    ) -> Result<T, RuntimeError> {
        self.entries.lock().get_mut(&task).map(f).ok_or(RuntimeError::UnknownTask(task))
    }

    /// Collects a value from every entry that has one.
    pub(crate) fn filter_map<T>(&self, f: impl FnMut(&E) -> Option<T>) -> Vec<T> {
        self.entries.lock().values().filter_map(f).collect()
    }

    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }

    /// Wakes all waiters.
    pub(crate) fn notify(&self) {
        self.changes.send_modify(|count| *count = count.wrapping_add(1));
    }
}
