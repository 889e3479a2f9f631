//! Simulates the disk of a worker: a write takes time, and is lost if the daemon dies before its end.

use crate::rng::SimRng;
use async_trait::async_trait;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use tokio::time::sleep;
use weft_desired::Desired;
use weft_worker::storage::{CompletedTasks, Storage};

/// Longest sync, in milliseconds.
const SLOWEST_SYNC_MS: u64 = 10;

/// What has been synced.
#[derive(Debug)]
pub(super) struct Disk {
    files: Mutex<Files>,
    rng: SimRng,
}

#[derive(Clone, Debug, Default)]
struct Files {
    assignments: Arc<Desired>,
    completed_tasks: CompletedTasks,
}

impl Disk {
    pub(super) fn new(rng: SimRng) -> Disk {
        Disk { files: Mutex::default(), rng }
    }

    pub(super) fn copy(&self) -> Disk {
        Disk { files: Mutex::new(self.files.lock().clone()), rng: self.rng.fork() }
    }
}

#[async_trait]
impl Storage for Disk {
    fn assignments(&self) -> Desired {
        Desired::clone(&self.files.lock().assignments)
    }

    async fn save_assignments(&self, desired: Arc<Desired>) -> io::Result<()> {
        sleep(self.rng.millis(1, SLOWEST_SYNC_MS)).await;
        self.files.lock().assignments = desired;
        Ok(())
    }

    fn completed_tasks(&self) -> CompletedTasks {
        self.files.lock().completed_tasks.clone()
    }

    async fn save_completed_tasks(&self, tasks: &CompletedTasks) -> io::Result<()> {
        sleep(self.rng.millis(1, SLOWEST_SYNC_MS)).await;
        self.files.lock().completed_tasks = tasks.clone();
        Ok(())
    }
}
