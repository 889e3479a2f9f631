//! Keeps the output of tasks by age and size, whatever becomes of the tasks.
//!
//! A runtime has the recent output of a task until the task is removed. The store takes it over when
//! the log is rotated and when the task exits: the files of a process by hard links, and the output
//! of a container as a copy. Following every container instead would cost an inotify instance each
//! in Docker 20, and polling in Podman.

mod backlog;
mod entry;
mod keeper;
mod read;
mod retention;
mod rotations;
#[cfg(test)]
mod tests;

pub use entry::{LogGap, LogOwner, RecordKey};
pub use read::{LogEvent, LogEvents, LogRead};

use crate::Runtime;
use entry::Entry;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::{Notify, Semaphore};
use weft_proto::TaskId;
use weft_proto::log_retention::LogRetention;
use weft_proto::time::Clock;

/// The limits that the cluster last sent: the defaults must not apply after a restart.
const RETENTION_FILE: &str = "retention.json";
/// Number of threads that search at a time, so that tasks keep most of a node's CPUs.
const SEARCH_THREADS: usize = 2;

/// The output of a node's tasks.
#[derive(Debug)]
pub struct LogStore {
    dir: PathBuf,
    key: Option<Arc<dyn RecordKey>>,
    runtime: Arc<dyn Runtime>,
    clock: Arc<dyn Clock>,
    entries: Mutex<BTreeMap<TaskId, Arc<Entry>>>,
    /// Tasks of which the cluster has a record.
    assigned: Mutex<BTreeSet<TaskId>>,
    retention: Mutex<LogRetention>,
    /// Notified when there is a new task.
    registered: Notify,
    /// Notified when a limit may be exceeded.
    grown: Notify,
    searches: Arc<Semaphore>,
}

impl LogStore {
    /// Loads what is kept in `dir`. Without the key, as on a locked manager, that is left alone.
    pub fn open(
        dir: PathBuf,
        runtime: Arc<dyn Runtime>,
        clock: Arc<dyn Clock>,
        key: Option<Arc<dyn RecordKey>>,
    ) -> Arc<Self> {
        let found = fs::read_dir(&dir).into_iter().flatten().flatten();
        let entries = found.filter_map(|found| Entry::load(found.path(), key.as_ref()?));
        let entries = entries.map(|entry| (entry.owner().task, Arc::new(entry))).collect();
        Arc::new(LogStore {
            retention: Mutex::new(entry::read_json(&dir.join(RETENTION_FILE)).unwrap_or_default()),
            dir,
            key,
            runtime,
            clock,
            entries: Mutex::new(entries),
            assigned: Mutex::default(),
            registered: Notify::new(),
            grown: Notify::new(),
            searches: Arc::new(Semaphore::new(SEARCH_THREADS)),
        })
    }

    /// Sets the tasks of this node. `describe` is called for the new ones.
    pub fn assign(&self, tasks: BTreeSet<TaskId>, describe: impl Fn(TaskId) -> Option<LogOwner>) {
        let mut entries = self.entries.lock();
        let new = tasks.iter().copied().filter(|task| !entries.contains_key(task));
        let owners: Vec<_> = new.filter_map(describe).collect();
        for owner in owners {
            entries.insert(owner.task, Arc::new(Entry::new(&self.dir, self.key.clone(), owner)));
            self.registered.notify_one();
        }
        *self.assigned.lock() = tasks;
    }

    /// Changes the limits.
    pub fn set_retention(&self, retention: LogRetention) {
        *self.retention.lock() = retention;
        self.grown.notify_one();
    }

    /// Returns whose output a task's is.
    pub fn owner(&self, task: TaskId) -> Option<Arc<LogOwner>> {
        self.entry(task).map(|entry| Arc::clone(entry.owner()))
    }

    fn entry(&self, task: TaskId) -> Option<Arc<Entry>> {
        self.entries.lock().get(&task).cloned()
    }

    fn all(&self) -> Vec<Arc<Entry>> {
        self.entries.lock().values().cloned().collect()
    }
}
