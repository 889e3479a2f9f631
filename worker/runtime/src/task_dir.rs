//! Reads and writes the records of one task. Its directory is all that the daemon, the supervisor
//! and the init process share.
//!
//! Every record is replaced atomically, so a reader sees all of it or nothing. Records that still
//! matter after a power failure are synced before the task continues.

use crate::cgroup::Cgroups;
use crate::{Exit, TaskLaunch, variables_file};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs::{File, OpenOptions};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};
use weft_kernel::durable;
use weft_proto::TaskId;
use weft_proto::spec::secret_variable::SecretVariables;

/// The launch configuration, written by the daemon.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LaunchRecord {
    pub(crate) launch: TaskLaunch,
    pub(crate) cgroups: Cgroups,
    /// Number of secrets and configs that the task must get before it may start.
    #[serde(default)]
    pub(crate) files: usize,
}

/// Identifies a process even after its PID was reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ProcessRecord {
    pub(crate) pid: u32,
    /// Start time in clock ticks since boot, as in `/proc/<pid>/stat`.
    pub(crate) start_ticks: u64,
}

/// Written by the supervisor once the command was executed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunningRecord {
    pub(crate) process: ProcessRecord,
    pub(crate) started_at: SystemTime,
}

const LAUNCH: &str = "launch.json";
const LOCK: &str = "shim.lock";
const SHIM: &str = "shim.json";
const RUNNING: &str = "running.json";
const EXIT: &str = "exit.json";
const VARIABLES: &str = "variables";

fn if_exists<T>(file: io::Result<T>) -> io::Result<Option<T>> {
    match file {
        Ok(file) => Ok(Some(file)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn ignore_missing(removed: io::Result<()>) -> io::Result<()> {
    if_exists(removed).map(drop)
}

/// Paths and records of one task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TaskDir(PathBuf);

impl TaskDir {
    pub(crate) fn at(path: PathBuf) -> Self {
        Self(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Creates the directory, readable by its owner only: environment variables may contain
    /// passwords.
    pub(crate) fn create(&self) -> io::Result<()> {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        fs::DirBuilder::new().recursive(true).mode(0o700).create(self.root_mount())
    }

    /// Returns the mount point of the task's root, in the task's own mount namespace.
    pub(crate) fn root_mount(&self) -> PathBuf {
        self.0.join("root")
    }

    /// Returns the file of the task's own disk, if it has one.
    pub(crate) fn disk_image(&self) -> PathBuf {
        self.0.join("disk.img")
    }

    /// Returns the file for the supervisor's stderr.
    pub(crate) fn shim_stderr(&self) -> PathBuf {
        self.0.join("shim.err")
    }

    /// Opens the lock file, which a supervisor locks for its lifetime, so that there is never a
    /// second one.
    pub(crate) fn make_lock(&self) -> io::Result<File> {
        OpenOptions::new()
            .create(true)
            .write(true)
            .truncate(false)
            .mode(0o600)
            .open(self.0.join(LOCK))
    }

    /// Opens the lock file for reading, if a supervisor was ever started. That works on a read-only
    /// disk too.
    pub(crate) fn lock(&self) -> io::Result<Option<File>> {
        if_exists(File::open(self.0.join(LOCK)))
    }

    pub(crate) fn launch(&self) -> io::Result<Option<LaunchRecord>> {
        self.read(LAUNCH)
    }

    /// Returns true if there was a launch record that did not survive a reboot.
    pub(crate) fn launch_record_is_lost(&self) -> bool {
        let link = self.0.join(LAUNCH);
        fs::symlink_metadata(&link).is_ok() && !link.exists()
    }

    /// Writes the launch record: in the task's directory, or in `volatile_dir` with a symbolic link
    /// to it. The record contains the task's command, networks and neighbors, and may contain
    /// passwords.
    pub(crate) fn write_launch(
        &self,
        record: &LaunchRecord,
        volatile_dir: Option<&Path>,
    ) -> io::Result<()> {
        let Some(volatile_dir) = volatile_dir else {
            return self.write(LAUNCH, record, durable::replace);
        };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(volatile_dir)?;
        let path = volatile_dir.join(format!("{}.json", record.launch.id));
        durable::replace(&path, &serde_json::to_vec(record)?)?;
        let fresh = self.0.join(format!("{LAUNCH}.new"));
        ignore_missing(fs::remove_file(&fresh))?;
        symlink(&path, &fresh)?;
        // The supervisor syncs the directory before it starts the task.
        fs::rename(&fresh, self.0.join(LAUNCH))
    }

    /// Writes the secret variables, where the launch record will be.
    pub(crate) fn write_variables(
        &self,
        task: TaskId,
        variables: &SecretVariables,
        volatile_dir: Option<&Path>,
    ) -> io::Result<()> {
        let Some(volatile_dir) = volatile_dir else {
            return variables_file::write(&self.0.join(VARIABLES), variables);
        };
        fs::DirBuilder::new().recursive(true).mode(0o700).create(volatile_dir)?;
        variables_file::write(&volatile_dir.join(format!("{task}.{VARIABLES}")), variables)
    }

    pub(crate) fn variables(&self) -> io::Result<SecretVariables> {
        variables_file::read(&self.variables_path())
    }

    pub(crate) fn remove_variables(&self) -> io::Result<()> {
        ignore_missing(fs::remove_file(self.variables_path()))
    }

    fn variables_path(&self) -> PathBuf {
        self.fallback_path(VARIABLES).unwrap_or_else(|| self.0.join(VARIABLES))
    }

    /// Removes the launch record: what is left of the task will be discarded.
    pub(crate) fn remove_launch(&self) -> io::Result<()> {
        let here = self.0.join(LAUNCH);
        let launch_record = fs::read_link(&here).ok();
        let records = [SHIM, RUNNING, EXIT, VARIABLES].map(|name| self.fallback_path(name));
        ignore_missing(fs::remove_file(&here))?;
        launch_record
            .into_iter()
            .chain(records.into_iter().flatten())
            .try_for_each(|path| ignore_missing(fs::remove_file(path)))
    }

    pub(crate) fn shim(&self) -> io::Result<Option<ProcessRecord>> {
        self.read(SHIM)
    }

    /// Writes the supervisor's record. After a power failure, a task without it counts as never
    /// started.
    pub(crate) fn write_shim(&self, record: &ProcessRecord) -> io::Result<()> {
        self.write(SHIM, record, durable::create)
    }

    pub(crate) fn running(&self) -> io::Result<Option<RunningRecord>> {
        self.read(RUNNING)
    }

    pub(crate) fn write_running(&self, record: &RunningRecord) -> io::Result<()> {
        // No process survives a power failure.
        self.write(RUNNING, record, durable::replace_volatile)
    }

    pub(crate) fn exit(&self) -> io::Result<Option<Exit>> {
        self.read(EXIT)
    }

    pub(crate) fn write_exit(&self, record: &Exit) -> io::Result<()> {
        self.write(EXIT, record, durable::replace)
    }

    /// Returns the fallback path for a record that cannot be written to disk: next to the launch
    /// record, if that is in another directory.
    fn fallback_path(&self, name: &str) -> Option<PathBuf> {
        let launch_record = fs::read_link(self.0.join(LAUNCH)).ok()?;
        Some(launch_record.with_extension(name))
    }

    fn read<T: DeserializeOwned>(&self, name: &str) -> io::Result<Option<T>> {
        let here = read(&self.0.join(name))?;
        match self.fallback_path(name) {
            Some(volatile_dir) if here.is_none() => read(&volatile_dir),
            Some(_) | None => Ok(here),
        }
    }

    /// Writes a record, and falls back to another directory if the disk is full or read-only.
    fn write<T: Serialize>(
        &self,
        name: &str,
        record: &T,
        write: fn(&Path, &[u8]) -> io::Result<()>,
    ) -> io::Result<()> {
        let bytes = serde_json::to_vec(record)?;
        write(&self.0.join(name), &bytes).or_else(|refused| {
            let volatile_dir = self.fallback_path(name).ok_or(refused)?;
            write(&volatile_dir, &bytes)
        })
    }
}

/// An empty record counts as missing: the power failed after the rename but before the data was
/// written.
fn read<T: DeserializeOwned>(path: &Path) -> io::Result<Option<T>> {
    Ok(if_exists(fs::read(path))?
        .filter(|bytes| !bytes.is_empty())
        .map(|it| serde_json::from_slice(&it))
        .transpose()?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ExitReason;
    use std::time::UNIX_EPOCH;

    #[test]
    fn a_volatile_launch_record_is_lost_with_its_directory_and_removed_with_its_link() {
        let temp = tempfile::tempdir().unwrap();
        let (dir, volatile_dir) = (TaskDir::at(temp.path().join("t")), temp.path().join("run"));
        dir.create().unwrap();
        let record = LaunchRecord {
            launch: TaskLaunch::new(crate::fixture::task_id(1), vec!["canary".to_owned()]),
            cgroups: Cgroups::detect("weft-test").unwrap(),
            files: 0,
        };
        assert!(!dir.launch_record_is_lost());
        dir.write_launch(&record, Some(&volatile_dir)).unwrap();
        dir.write_launch(&record, Some(&volatile_dir)).unwrap();
        assert_eq!(dir.launch().unwrap(), Some(record.clone()));
        assert!(!dir.launch_record_is_lost());
        for entry in fs::read_dir(dir.path()).unwrap() {
            let path = entry.unwrap().path();
            let link = fs::symlink_metadata(&path).unwrap().is_symlink();
            assert!(link || path.is_dir(), "{} lies here", path.display());
        }
        fs::remove_dir_all(&volatile_dir).unwrap();
        assert_eq!(dir.launch().unwrap(), None);
        assert!(dir.launch_record_is_lost());

        dir.write_launch(&record, Some(&volatile_dir)).unwrap();
        dir.remove_launch().unwrap();
        dir.remove_launch().unwrap();
        assert!(!dir.launch_record_is_lost());
        assert_eq!(fs::read_dir(&volatile_dir).unwrap().count(), 0);
    }

    #[test]
    fn an_unwritable_record_is_stored_next_to_the_launch_record_and_removed_with_it() {
        let temp = tempfile::tempdir().unwrap();
        let (dir, volatile_dir) = (TaskDir::at(temp.path().join("t")), temp.path().join("run"));
        dir.create().unwrap();
        let launch_record = LaunchRecord {
            launch: TaskLaunch::new(crate::fixture::task_id(1), vec!["true".to_owned()]),
            cgroups: Cgroups::detect("weft-test").unwrap(),
            files: 0,
        };
        let exit = Exit { reason: ExitReason::Code(3), oom_killed: false, at: UNIX_EPOCH };
        // A directory in the place of the temporary file makes the write fail.
        fs::create_dir(dir.path().join("exit.json.new")).unwrap();
        dir.write_launch(&launch_record, None).unwrap();
        dir.write_exit(&exit).unwrap_err();
        dir.write_launch(&launch_record, Some(&volatile_dir)).unwrap();
        dir.write_exit(&exit).unwrap();
        assert_eq!(dir.exit().unwrap(), Some(exit));
        assert_eq!(dir.launch().unwrap(), Some(launch_record));
        dir.remove_launch().unwrap();
        assert_eq!(dir.exit().unwrap(), None);
        assert_eq!(fs::read_dir(&volatile_dir).unwrap().count(), 0);
    }

    #[test]
    fn a_record_reads_back_and_a_missing_one_is_none() {
        let temp = tempfile::tempdir().unwrap();
        let dir = TaskDir::at(temp.path().join("t"));
        dir.create().unwrap();
        let exit = Exit { reason: ExitReason::Signal(9), oom_killed: true, at: UNIX_EPOCH };
        assert_eq!(dir.exit().unwrap(), None);
        dir.write_exit(&exit).unwrap();
        assert_eq!(dir.exit().unwrap(), Some(exit));
    }

    #[test]
    fn secret_variables_are_only_in_the_volatile_directory_and_go_with_the_launch_record() {
        let temp = tempfile::tempdir().unwrap();
        let (dir, volatile_dir) = (TaskDir::at(temp.path().join("t")), temp.path().join("run"));
        dir.create().unwrap();
        let mut variables = SecretVariables::default();
        variables.insert("pw", b"hunter2").unwrap();
        let launch = TaskLaunch::new(crate::fixture::task_id(1), vec!["${secret:pw}".to_owned()]);
        dir.write_variables(launch.id, &variables, Some(&volatile_dir)).unwrap();
        let record =
            LaunchRecord { launch, cgroups: Cgroups::detect("weft-test").unwrap(), files: 0 };
        dir.write_launch(&record, Some(&volatile_dir)).unwrap();
        assert!(!dir.path().join(VARIABLES).exists());
        let expanded = record.launch.expanded(&dir.variables().unwrap()).unwrap();
        assert_eq!(expanded.command, ["hunter2"]);
        dir.remove_launch().unwrap();
        assert_eq!(fs::read_dir(&volatile_dir).unwrap().count(), 0);
    }
}
