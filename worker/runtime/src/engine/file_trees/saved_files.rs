//! Keeps the tasks' versions of the files that deployments have replaced. They are in the node's state
//! directory: a move, a drain or a removal deletes all that is beside a volume, and takes along only
//! what is in it.

use crate::engine::{EngineConfig, Shared};
use serde::{Deserialize, Serialize};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::task::spawn_blocking;
use tracing::{info, warn};
use weft_kernel::durable;
use weft_proto::TaskId;
use weft_proto::object::ReplacedFile;

/// The directory in the state directory. It has the files as `TASK/VOLUME/PATH`.
const DIRECTORY: &str = "replaced-files";
/// How long a file is kept: long enough for the owner to be back from a vacation. The manual and the
/// warning of a release state it.
const KEPT: Duration = Duration::from_hours(30 * 24);
/// Interval at which expired files are removed.
const EXPIRY_INTERVAL: Duration = Duration::from_hours(1);
/// Replaced files that are reported for one start. Their directory has the others.
const MAX_REPORTED: usize = 10;

/// The directory of a node's saved files.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SavedFiles(PathBuf);

impl SavedFiles {
    /// Returns those of the node that has this state directory.
    pub fn in_state_dir(dir: &Path) -> Self {
        SavedFiles(dir.join(DIRECTORY))
    }

    pub(super) fn of(config: &EngineConfig) -> Self {
        SavedFiles(config.record.with_file_name(DIRECTORY))
    }

    /// Returns where the files are that the start of a task has replaced in the volume at `data`.
    fn root(&self, data: &Path, task: TaskId) -> PathBuf {
        let volume = data.parent().and_then(Path::file_name).unwrap_or_default();
        self.0.join(task.to_string()).join(volume)
    }

    /// Saves the content that `path` has in the volume at `data`, and returns where.
    pub(super) fn save(
        &self,
        data: &Path,
        task: TaskId,
        path: &Path,
        bytes: &[u8],
    ) -> io::Result<PathBuf> {
        let saved = self.root(data, task).join(path);
        DirBuilder::new().recursive(true).mode(0o700).create(saved.parent().unwrap_or(&saved))?;
        durable::replace(&saved, bytes)?;
        // The volume may be on another file system, whose syncs do not cover these new directories.
        for dir in saved.ancestors().skip(1).take_while(|dir| dir.starts_with(&self.0)) {
            File::open(dir.parent().unwrap_or(dir))?.sync_all()?;
        }
        Ok(saved)
    }

    /// Lists the first files that the start of a task has replaced in the volume at `data`.
    pub(super) fn list(&self, data: &Path, task: TaskId) -> Vec<ReplacedFile> {
        let root = self.root(data, task);
        let mut files = Vec::new();
        let mut dirs = vec![root.clone()];
        while let Some(dir) = dirs.pop() {
            for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
                let list = if entry.path().is_dir() { &mut dirs } else { &mut files };
                list.push(entry.path());
            }
        }
        files.sort();
        let describe = |saved: &PathBuf| ReplacedFile {
            task,
            path: saved.strip_prefix(&root).unwrap_or(saved).display().to_string(),
            saved: saved.display().to_string(),
        };
        files.iter().take(MAX_REPORTED).map(describe).collect()
    }

    /// Removes the files whose time is over. A task's directory is as old as its start.
    pub(super) fn expire(&self, now: SystemTime) {
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            let Ok(saved_at) = entry.metadata().and_then(|dir| dir.modified()) else { continue };
            if now.duration_since(saved_at).is_ok_and(|age| age > KEPT) {
                let dir = entry.path();
                match fs::remove_dir_all(&dir) {
                    Ok(()) => info!(?dir, "the saved copies of replaced files have expired"),
                    Err(error) => warn!(?dir, %error, "cannot remove expired copies of files"),
                }
            }
        }
    }
}

/// Removes expired files until the runtime is dropped.
pub(crate) async fn expire_saved_files(shared: Arc<Shared>) {
    loop {
        tokio::time::sleep(EXPIRY_INTERVAL).await;
        let saved = SavedFiles::of(&shared.config);
        let now = (shared.config.now)();
        // It logs its own failures, and the next round tries again.
        _ = spawn_blocking(move || saved.expire(now)).await;
    }
}
