//! Limits and kills tasks with cgroups (v1 or v2): one per task, under one base group per node.

mod delegated;
mod detect;
mod freezer;
mod usage;
mod v1;
mod v2;

pub use freezer::Frozen;
pub use usage::{ContainerGroups, Usage};
pub use v1::CgroupsV1;
pub use v2::CgroupsV2;

use crate::Limits;
use crate::pidfd::Process;
use rustix::process::Signal;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};
use weft_proto::TaskId;

/// Timeout for killed processes to exit. Tearing down a large address space takes seconds at worst;
/// a process that takes longer is stuck on a device or a network file system.
pub(crate) const KILL_DEADLINE: Duration = Duration::from_secs(10);

/// Polling interval while waiting for killed processes to exit.
const KILL_INTERVAL: Duration = Duration::from_millis(5);

/// Errors of cgroup operations.
#[derive(Debug, thiserror::Error)]
pub enum CgroupError {
    /// The name of the base group is not a plain file name.
    #[error("base group name {0:?} must be one plain file name")]
    BaseName(String),
    /// No usable hierarchy is mounted.
    #[error(
        "no control groups with cpu, memory and pids are mounted; mount cgroup2 on /sys/fs/cgroup"
    )]
    NotMounted,
    /// A limit cannot be enforced on this machine.
    #[error("the {controller} controller is not available, so the limit cannot be enforced")]
    MissingController {
        /// The missing controller.
        controller: &'static str,
    },
    /// A file or directory of a hierarchy cannot be read or changed.
    #[error("cannot {operation} {}", path.display())]
    Io {
        /// The operation that failed.
        operation: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The underlying I/O error.
        #[source]
        source: io::Error,
    },
    /// Killed processes did not exit.
    #[error("processes {pids:?} were killed but have not exited")]
    Unkillable {
        /// Their PIDs on the host.
        pids: Vec<u32>,
    },
}

/// A cgroup below the base group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// A task's processes.
    Task(TaskId),
    /// The supervisors of all tasks. They are outside the daemon's own cgroup, so that systemd
    /// leaves them alone when it stops the daemon.
    Supervisors,
}

impl Group {
    fn name(&self) -> &str {
        match self {
            Self::Task(task) => task.as_str(),
            Self::Supervisors => "supervisors",
        }
    }
}

/// The operations that cgroup v1 and v2 have in common.
trait Hierarchy {
    /// Creates a group if it does not exist, and sets its limits.
    fn create(&self, group: &str, limits: &Limits) -> Result<(), CgroupError>;
    /// Moves a process into a group; its later children start there. 0 is the calling process.
    fn add(&self, group: &str, pid: u32) -> Result<(), CgroupError>;
    /// Lists the PIDs in a group as seen on the host; empty if the group does not exist.
    fn processes(&self, group: &str) -> Result<Vec<u32>, CgroupError>;
    /// Returns the number of OOM kills in a group.
    fn oom_kills(&self, group: &str) -> Result<u64, CgroupError>;
    /// Returns the resource usage of a group.
    fn usage(&self, group: &str) -> Usage;
    /// Kills all processes that are in the group now.
    fn kill(&self, group: &str) -> Result<(), CgroupError>;
    /// Removes an empty group. Idempotent.
    fn remove(&self, group: &str) -> Result<(), CgroupError>;
    /// Removes the base group if it is empty.
    fn remove_base(&self) -> Result<(), CgroupError>;
}

/// Manages the cgroups of this node's tasks, in the version that this machine uses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cgroups {
    /// One hierarchy per controller.
    V1(CgroupsV1),
    /// The unified hierarchy.
    V2(CgroupsV2),
}

impl Cgroups {
    /// Detects the cgroup version, and sets the name of the base group, such as `weft-3f2a`: two
    /// daemons on one machine need two names.
    pub fn detect(base: &str) -> Result<Self, CgroupError> {
        let plain = !base.is_empty() && !base.starts_with('.') && !base.contains(['/', '\0']);
        if !plain {
            return Err(CgroupError::BaseName(base.to_owned()));
        }
        let read = |path: &str| {
            let path = Path::new(path);
            fs::read_to_string(path).map_err(io_error("read", path))
        };
        let mut mounted = detect::parse(&read("/proc/self/mountinfo")?);
        if let Some(root) = &mut mounted.v2 {
            delegated::enter(root, base, &read("/proc/self/cgroup")?);
        }
        detect::choose(&mounted, base)
    }

    fn hierarchy(&self) -> &dyn Hierarchy {
        match self {
            Self::V1(v1) => v1,
            Self::V2(v2) => v2,
        }
    }

    /// Creates a group if it does not exist, and sets its limits.
    pub fn create(&self, group: Group, limits: &Limits) -> Result<(), CgroupError> {
        self.hierarchy().create(group.name(), limits)
    }

    /// Moves the calling process into a group.
    pub fn join(&self, group: Group) -> Result<(), CgroupError> {
        self.add(group, 0)
    }

    /// Moves another process into a group. That of the supervisors is created if it is missing, since
    /// systemd removes all groups when it restarts their unit.
    pub fn add(&self, group: Group, pid: u32) -> Result<(), CgroupError> {
        let add = || self.hierarchy().add(group.name(), pid);
        match add() {
            Err(_) if group == Group::Supervisors => {
                self.create(group, &Limits::default()).and_then(|()| add())
            }
            added => added,
        }
    }

    /// Returns the number of OOM kills in a group.
    pub fn oom_kills(&self, group: Group) -> Result<u64, CgroupError> {
        self.hierarchy().oom_kills(group.name())
    }

    /// Returns the resource usage of a group.
    pub fn usage(&self, group: Group) -> Usage {
        self.hierarchy().usage(group.name())
    }

    /// Lists the PIDs in a group as seen on the host; empty if the group does not exist.
    pub fn processes(&self, group: Group) -> Result<Vec<u32>, CgroupError> {
        self.hierarchy().processes(group.name())
    }

    /// Kills all processes in a group, and returns when it is empty. Blocks up to 10 s.
    pub fn kill_all(&self, group: Group) -> Result<(), CgroupError> {
        let rounds = KILL_DEADLINE.as_millis() / KILL_INTERVAL.as_millis();
        for _ in 0..rounds {
            if self.hierarchy().processes(group.name())?.is_empty() {
                return Ok(());
            }
            self.hierarchy().kill(group.name())?;
            std::thread::sleep(KILL_INTERVAL);
        }
        match self.hierarchy().processes(group.name())? {
            pids if pids.is_empty() => Ok(()),
            pids => Err(CgroupError::Unkillable { pids }),
        }
    }

    /// Kills all processes in a group, and removes it.
    pub fn remove(&self, group: Group) -> Result<(), CgroupError> {
        self.kill_all(group)?;
        self.hierarchy().remove(group.name())
    }

    /// Removes the supervisors' group and the base group, for a node that leaves. Fails while there
    /// are tasks.
    pub fn remove_base(&self) -> Result<(), CgroupError> {
        self.hierarchy().remove(Group::Supervisors.name())?;
        self.hierarchy().remove_base()
    }
}

/// Kills the listed processes. Each is opened as a pidfd and must still be listed afterwards, which
/// guards against PID reuse.
fn kill_listed(list: impl Fn() -> Result<Vec<u32>, CgroupError>) -> Result<(), CgroupError> {
    let mut held = Vec::new();
    for pid in list()? {
        let process = Process::open(pid).map_err(io_error("open process", &proc_path(pid)))?;
        held.extend(process.map(|process| (pid, process)));
    }
    let listed = list()?;
    for (pid, process) in held.iter().filter(|(pid, _)| listed.contains(pid)) {
        process.signal(Signal::KILL).map_err(io_error("kill process", &proc_path(*pid)))?;
    }
    Ok(())
}

fn proc_path(pid: u32) -> PathBuf {
    PathBuf::from(format!("/proc/{pid}"))
}

fn io_error(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> CgroupError {
    let path = path.to_owned();
    move |source| CgroupError::Io { operation, path, source }
}

fn write(path: &Path, value: &str) -> Result<(), CgroupError> {
    // Neither truncated nor created: these files are kernel interfaces.
    fs::OpenOptions::new()
        .write(true)
        .open(path)
        .and_then(|mut file| io::Write::write_all(&mut file, value.as_bytes()))
        .map_err(io_error("write", path))
}

fn read_processes(dir: &Path) -> Result<Vec<u32>, CgroupError> {
    let path = dir.join("cgroup.procs");
    match fs::read_to_string(&path) {
        Ok(text) => Ok(text.lines().filter_map(|line| line.parse().ok()).collect()),
        Err(error) if is_gone(&error) => Ok(Vec::new()),
        Err(error) => Err(io_error("read", &path)(error)),
    }
}

/// Reads the value of `key` from a file of `key value` lines; 0 if it is missing.
fn read_counter(path: &Path, key: &str) -> Result<u64, CgroupError> {
    let text = fs::read_to_string(path).map_err(io_error("read", path))?;
    Ok(text
        .lines()
        .filter_map(|line| line.split_once(' '))
        .find(|(name, _)| *name == key)
        .and_then(|(_, value)| value.trim().parse().ok())
        .unwrap_or(0))
}

fn make_dir(dir: &Path) -> Result<(), CgroupError> {
    match fs::create_dir(dir) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
            Err(io_error("create", dir)(error))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Removes a group's directory. Its last process may still be exiting, so EBUSY is retried for a
/// moment.
fn remove_dir(dir: &Path) -> Result<(), CgroupError> {
    let mut rounds = KILL_DEADLINE.as_millis() / KILL_INTERVAL.as_millis();
    loop {
        match fs::remove_dir(dir) {
            Ok(()) => return Ok(()),
            Err(error) if is_gone(&error) => return Ok(()),
            Err(error) if error.kind() == io::ErrorKind::ResourceBusy && rounds > 0 => {
                rounds -= 1;
                std::thread::sleep(KILL_INTERVAL);
            }
            Err(error) => return Err(io_error("remove", dir)(error)),
        }
    }
}

/// Returns true if the group does not exist. One that is removed while its files are read returns
/// ENODEV.
fn is_gone(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::NotFound
        || error.raw_os_error() == Some(rustix::io::Errno::NODEV.raw_os_error())
}

/// Scheduling period in microseconds, the kernel's default.
const CPU_PERIOD_US: u64 = 100_000;

/// Minimum quota that the kernel accepts, in microseconds.
const CPU_QUOTA_MIN_US: u64 = 1_000;

/// Converts a CPU limit into a quota per period, in microseconds.
fn cpu_quota_us(cpu: crate::NanoCpus) -> u64 {
    (cpu.0 / (1_000_000_000 / CPU_PERIOD_US)).max(CPU_QUOTA_MIN_US)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NanoCpus;

    #[test]
    fn half_a_cpu_is_half_a_period() {
        assert_eq!(cpu_quota_us(NanoCpus(500_000_000)), 50_000);
        assert_eq!(cpu_quota_us(NanoCpus(2_500_000_000)), 250_000);
    }

    #[test]
    fn a_tiny_quota_is_raised_to_the_kernels_minimum() {
        assert_eq!(cpu_quota_us(NanoCpus(1)), 1_000);
    }

    #[test]
    fn a_base_name_with_path_traversal_is_rejected() {
        assert!(matches!(Cgroups::detect("../x"), Err(CgroupError::BaseName(_))));
        assert!(matches!(Cgroups::detect(".."), Err(CgroupError::BaseName(_))));
    }
}
