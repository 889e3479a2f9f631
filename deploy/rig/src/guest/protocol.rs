//! Defines the protocol between the machine and its guest: files in a shared directory.
//!
//! A job is a file that is created atomically (written, then renamed), and so is its result;
//! meanwhile, its output grows in two more files. This supports concurrent callers, and survives
//! network partitions and crashes of either side.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// Configuration that a guest reads at boot.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct BootConfig {
    /// Host name.
    pub(super) name: String,
    /// Address on the rig's network.
    pub(super) addr: Ipv4Addr,
    /// Prefix length of the rig's network.
    pub(super) bits: u8,
    /// The daemon's `--run-dir`, on a tmpfs.
    pub(super) run: PathBuf,
    /// The daemon's `--state-dir`, on the disk.
    pub(super) state: PathBuf,
    /// Directories of the machine that must stay visible where a tmpfs hides them.
    pub(super) shown: Vec<PathBuf>,
    /// Virtual hardware.
    pub(super) hardware: Hardware,
}

/// Virtual hardware of a guest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Hardware {
    /// User-mode Linux, where any directory of the machine is accessible by hostfs.
    UserMode,
    /// Virtio, where each shared directory is a 9p device with a tag. `modules` has the kernel's
    /// modules.
    Virtio { modules: PathBuf },
}

/// Tag of the host's directory.
pub(super) const HOST_TAG: &str = "host";

/// Tag of a directory in [`BootConfig::shown`].
pub(super) fn shown_tag(index: usize) -> String {
    format!("shown{index}")
}

/// A job for a guest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Job {
    /// Run a program.
    Exec(Exec),
    /// Connects to a socket and closes it again: exit code 0 if a process listens.
    Connect(PathBuf),
}

/// A program to run.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Exec {
    /// Program and arguments.
    pub(crate) words: Vec<String>,
    /// Environment variables to set, or to remove.
    pub(crate) env: Vec<(String, Option<String>)>,
    /// Directory to run in.
    pub(crate) dir: Option<PathBuf>,
    /// ID of the task to run it in, if not in the guest itself.
    pub(crate) task: Option<String>,
    /// Log file to append all output to, instead of the job's output files.
    pub(crate) log: Option<PathBuf>,
}

/// Result of a job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum JobResult {
    /// Exit status.
    Exited(i32),
    /// Number of the signal that killed it.
    Killed(i32),
    /// It could not be started.
    Failed(String),
}

/// A signal for a running job.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct SignalRequest {
    /// The signal's number.
    pub(super) signal: i32,
    /// Sends it to the whole process group.
    pub(super) group: bool,
}

/// Directory of the protocol, within that of a host.
pub(super) fn dir(host_dir: &Path) -> PathBuf {
    host_dir.join("mail")
}

/// Path of the boot configuration, within the directory of a host.
pub(super) fn boot_file(host_dir: &Path) -> PathBuf {
    host_dir.join("guest.json")
}

/// File that appears when a guest accepts jobs.
pub(super) const READY: &str = "ready";

/// Error message for a task without a process in the guest.
pub(super) const NO_TASK: &str = "no process here has task";

/// File name extensions of a job's files.
pub(super) mod suffix {
    pub(crate) const JOB: &str = "job";
    pub(crate) const OUT: &str = "out";
    pub(crate) const ERR: &str = "err";
    pub(crate) const END: &str = "end";
    pub(crate) const SIGNAL: &str = "knock";
}

/// Writes a file atomically.
pub(super) fn write_atomic<T: Serialize>(path: &Path, value: &T) -> io::Result<()> {
    let mut aside = path.as_os_str().to_owned();
    aside.push(".aside");
    fs::write(&aside, serde_json::to_vec(value)?)?;
    fs::rename(aside, path)
}

/// Reads a file that [`write_atomic`] wrote.
pub(super) fn read<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    Ok(serde_json::from_slice(&fs::read(path)?)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_is_read_as_it_was_written() {
        let dir = tempfile::tempdir().unwrap();
        let job = Job::Exec(Exec {
            words: vec!["sh".to_owned(), "-c".to_owned(), "exit 3".to_owned()],
            env: vec![("GONE".to_owned(), None)],
            ..Exec::default()
        });
        let path = dir.path().join("1-1.job");
        write_atomic(&path, &job).unwrap();
        assert_eq!(read::<Job>(&path).unwrap(), job);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
