//! Stores the files that the daemon provides to a container: resolv.conf, the hosts file, secrets
//! and configs, and a link through which the OCI runtime finds its network namespace.
//!
//! The directory is on a tmpfs. The engine persists a container's configuration on disk, so that
//! must contain only the paths of these files, never the secrets themselves.

use crate::{TaskFile, TaskLaunch};
use nix::mount::MsFlags;
use nix::sys::statfs::{TMPFS_MAGIC, statfs};
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};
use weft_proto::TaskId;

/// Name of the link to the network namespace.
pub(super) const NETNS: &str = "netns";
const RESOLV_CONF: &str = "resolv.conf";
const HOSTS: &str = "hosts";
const LAUNCH: &str = "launch.json";
const RUNNING: &str = "running.json";
/// File name prefix of secrets and configs.
const FILE: &str = "file.";
/// Size of the file system, so that secrets cannot exhaust the memory.
const SIZE: &str = "mode=0700,size=256m";

/// A file that is mounted into a container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct FileMount {
    pub(super) source: PathBuf,
    pub(super) target: PathBuf,
}

/// What a restarted daemon knows about a running container before the engine responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RunningRecord {
    pub(super) pid: u32,
    pub(super) started_at: SystemTime,
}

/// Directory with one subdirectory per task.
#[derive(Clone, Debug)]
pub(super) struct TaskFiles {
    root: PathBuf,
}

impl TaskFiles {
    /// Opens the directory, and mounts a tmpfs on it unless it is already on one.
    pub(super) fn open(root: PathBuf) -> io::Result<Self> {
        fs::create_dir_all(&root)?;
        if statfs(&root)?.filesystem_type() != TMPFS_MAGIC {
            let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
            nix::mount::mount(Some("weft"), &root, Some("tmpfs"), flags, Some(SIZE))?;
        }
        fs::set_permissions(&root, Permissions::from_mode(0o700))?;
        Ok(Self { root })
    }

    fn dir(&self, task: TaskId) -> PathBuf {
        self.root.join(task.to_string())
    }

    /// Lists the tasks that have files.
    pub(super) fn tasks(&self) -> Vec<TaskId> {
        fs::read_dir(&self.root)
            .into_iter()
            .flatten()
            .flatten()
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter_map(|name| name.parse().ok())
            .collect()
    }

    /// Writes the files of a task, and returns those that its container gets.
    pub(super) fn write(&self, launch: &TaskLaunch) -> io::Result<Vec<FileMount>> {
        let dir = self.dir(launch.id);
        self.remove(launch.id)?;
        fs::create_dir(&dir)?;
        if let Some(netns) = &launch.netns {
            symlink(netns, dir.join(NETNS))?;
        }
        let mut mounts = Vec::new();
        for (name, target, text) in [
            (RESOLV_CONF, "/etc/resolv.conf", &launch.resolv_conf),
            (HOSTS, "/etc/hosts", &launch.hosts),
        ] {
            if text.is_empty() {
                continue;
            }
            let source = dir.join(name);
            fs::write(&source, text)?;
            fs::set_permissions(&source, Permissions::from_mode(0o644))?;
            mounts.push(FileMount { source, target: target.into() });
        }
        for (number, file) in launch.files.iter().enumerate() {
            let source = dir.join(format!("{FILE}{number}"));
            write_file(&source, file)?;
            mounts.push(FileMount { source, target: file.target.clone() });
        }
        // Written last: without it, the task counts as not prepared.
        fs::write(dir.join(LAUNCH), serde_json::to_vec(&launch.without_files())?)?;
        Ok(mounts)
    }

    /// Removes the secrets and configs of a task that has exited, since they are never read again.
    pub(super) fn remove_secrets(&self, task: TaskId) -> io::Result<()> {
        let entries = match fs::read_dir(self.dir(task)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        for entry in entries {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(FILE) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }

    /// Reads the launch configuration of a prepared task.
    pub(super) fn launch(&self, task: TaskId) -> Option<TaskLaunch> {
        serde_json::from_slice(&fs::read(self.dir(task).join(LAUNCH)).ok()?).ok()
    }

    /// Records that a container runs.
    pub(super) fn set_running(&self, task: TaskId, record: RunningRecord) -> io::Result<()> {
        let dir = self.dir(task);
        if dir.exists() {
            fs::write(dir.join(RUNNING), serde_json::to_vec(&record)?)
        } else {
            Ok(())
        }
    }

    /// Reads the record of a running container.
    pub(super) fn running(&self, task: TaskId) -> Option<RunningRecord> {
        serde_json::from_slice(&fs::read(self.dir(task).join(RUNNING)).ok()?).ok()
    }

    /// Removes the files of a task.
    pub(super) fn remove(&self, task: TaskId) -> io::Result<()> {
        match fs::remove_dir_all(self.dir(task)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

/// Writes a secret or config. It has its final owner and permissions before it has its data.
fn write_file(path: &Path, file: &TaskFile) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut target: File = options.write(true).create_new(true).mode(0o600).open(path)?;
    chown(path, Some(file.uid), Some(file.gid))?;
    target.set_permissions(Permissions::from_mode(file.mode))?;
    target.write_all(file.data.bytes())
}
