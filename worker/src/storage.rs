//! Defines what the worker keeps on disk across restarts, and keeps it in the state directory.

use crate::db::Db;
use async_trait::async_trait;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io};
use tokio::task::spawn_blocking;
use tracing::{error, warn};
use weft_desired::Desired;
use weft_kernel::durable;
use weft_pki::LocalKey;
use weft_proto::TaskId;
use weft_proto::object::TaskStatus;

/// File below the state directory with the tasks that have completed.
const COMPLETED_TASKS: &str = "completed.json";

/// The final statuses of completed tasks.
pub type CompletedTasks = BTreeMap<TaskId, TaskStatus>;

/// The disk of a worker. What was saved survives a power failure. Damaged files count as missing.
#[async_trait]
pub trait Storage: fmt::Debug + Send + Sync {
    /// Returns the assignments that were saved last, at revision 0 if there are none.
    fn assignments(&self) -> Desired;

    /// Replaces them. After an error, either version may be on disk.
    async fn save_assignments(&self, desired: Arc<Desired>) -> io::Result<()>;

    /// Returns the completed tasks that were saved last.
    fn completed_tasks(&self) -> CompletedTasks;

    /// Replaces them.
    async fn save_completed_tasks(&self, tasks: &CompletedTasks) -> io::Result<()>;
}

/// The files in a node's state directory.
#[derive(Debug)]
pub struct StateDir {
    db: Db,
    completed_tasks: PathBuf,
}

impl StateDir {
    /// Uses the files in `dir`, and encrypts the assignments if there is a `key`.
    pub fn new(dir: &Path, key: Option<LocalKey>) -> Self {
        StateDir { db: Db::new(dir).sealed_with(key), completed_tasks: dir.join(COMPLETED_TASKS) }
    }

    fn read_completed_tasks(&self) -> io::Result<CompletedTasks> {
        match fs::read(&self.completed_tasks) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(CompletedTasks::new()),
            bytes => Ok(serde_json::from_slice(&bytes?)?),
        }
    }
}

#[async_trait]
impl Storage for StateDir {
    fn assignments(&self) -> Desired {
        match self.db.load() {
            Ok(known) => known.unwrap_or_default(),
            Err(error) => {
                error!(%error, "this node is waiting for a manager before it touches any task");
                Desired::default()
            }
        }
    }

    async fn save_assignments(&self, desired: Arc<Desired>) -> io::Result<()> {
        let db = self.db.clone();
        spawn_blocking(move || db.save(desired)).await?.map_err(io::Error::other)
    }

    fn completed_tasks(&self) -> CompletedTasks {
        self.read_completed_tasks().unwrap_or_else(|error| {
            let path = self.completed_tasks.display();
            warn!(%path, %error, "cannot read which tasks have completed");
            CompletedTasks::new()
        })
    }

    async fn save_completed_tasks(&self, tasks: &CompletedTasks) -> io::Result<()> {
        let (path, bytes) = (self.completed_tasks.clone(), serde_json::to_vec(tasks)?);
        spawn_blocking(move || durable::replace(&path, &bytes)).await?
    }
}
