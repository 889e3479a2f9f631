//! Defines and validates the launch configuration of a task: command, limits, mounts and stop
//! policy.

use crate::engine::ImageLaunch;
use crate::{Bind, LaunchOptions, TaskFile};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};
use std::time::Duration;
use weft_proto::TaskId;
use weft_proto::access::AttachedStreams;
use weft_proto::object::NestedVolumes;
use weft_proto::spec::secret_variable::{ExpandError, SecretVariables};

/// Maximum length of a host name in Linux (`__NEW_UTS_LEN`).
const HOSTNAME_MAX: usize = 64;

/// Size of the file system for a task's writes outside its volumes, in bytes, unless its memory
/// limit is smaller.
const DEFAULT_SCRATCH_BYTES: u64 = 1 << 30;

/// A CPU limit in billionths of one CPU: 500,000,000 is half a CPU.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NanoCpus(pub u64);

/// Resource limits of a task. `None` means unlimited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits {
    /// CPU time.
    pub cpu: Option<NanoCpus>,
    /// Memory in bytes, including files that the task writes outside its volumes. Swap is disabled.
    pub memory_bytes: Option<u64>,
    /// Number of processes and threads.
    pub pids: Option<u32>,
}

impl Limits {
    /// Returns the size of the tmpfs for the task's writes, in bytes.
    pub(crate) fn scratch_bytes(&self) -> u64 {
        self.memory_bytes.map_or(DEFAULT_SCRATCH_BYTES, |memory| memory.min(DEFAULT_SCRATCH_BYTES))
    }
}

/// The complete launch configuration of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskLaunch {
    /// The task's ID.
    pub id: TaskId,
    /// The task's host name.
    pub hostname: String,
    /// Container image to run instead of a program on the host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<Box<ImageLaunch>>,
    /// Program and arguments. The program is looked up in the task's `PATH`. May be empty only with
    /// an image, whose default command then applies.
    pub command: Vec<String>,
    /// All environment variables. `PATH`, `HOME` and `HOSTNAME` get defaults where missing.
    pub env: BTreeMap<String, String>,
    /// Working directory in the task; must exist.
    pub working_dir: PathBuf,
    /// `user`, `uid`, `user:group` or `uid:gid`, looked up in the task; `None` means root.
    pub user: Option<String>,
    /// Resource limits, enforced by the cgroup.
    pub limits: Limits,
    /// Path of a network namespace that the caller created. `None` means the host's own.
    pub netns: Option<PathBuf>,
    /// The task that owns that namespace, if it is another one. A container gets the very same
    /// resolv.conf and hosts file, since VPN clients rewrite them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub network_task: Option<TaskId>,
    /// TCP ports whose clients are announced by a PROXY protocol header.
    #[serde(default, rename = "introduced")]
    pub proxy_protocol_ports: BTreeSet<u16>,
    /// Content of `/etc/resolv.conf`.
    pub resolv_conf: String,
    /// Content of `/etc/hosts`; empty: the node's own.
    pub hosts: String,
    /// Host directories hidden from the task: the node's keys, state and sockets.
    pub hidden_dirs: Vec<PathBuf>,
    /// Directories of the node's container engine, which the task sees only through a bind mount.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub engine_dirs: Vec<PathBuf>,
    /// Bind mounts.
    pub mounts: Vec<Bind>,
    /// Less common options.
    #[serde(default)]
    pub options: LaunchOptions,
    /// Its standard streams belong to a client, for which its start waits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attached: Option<AttachedStreams>,
    /// Secrets and configs. They are in memory only, not in the launch record, so they must be
    /// passed again whenever the task is prepared again.
    #[serde(skip)]
    pub files: Vec<TaskFile>,
    /// The values for the references in the environment, the command and health checks. They are not in
    /// the launch record, and take the place of those only when a program starts.
    #[serde(skip)]
    pub variables: SecretVariables,
    /// True if another task is stopped once this one is prepared. Preparing then also looks for
    /// mistakes that otherwise only its start would show, such as an unknown user or command.
    #[serde(skip)]
    pub preflight: bool,
}

impl TaskLaunch {
    /// Creates a configuration with nothing but a command: no limits, no mounts, the host's
    /// network.
    pub fn new(id: TaskId, command: Vec<String>) -> Self {
        Self {
            id,
            hostname: id.short().to_owned(),
            image: None,
            command,
            env: BTreeMap::new(),
            working_dir: PathBuf::from("/"),
            user: None,
            limits: Limits::default(),
            netns: None,
            network_task: None,
            proxy_protocol_ports: BTreeSet::new(),
            resolv_conf: String::new(),
            hosts: "127.0.0.1 localhost\n::1 localhost\n".to_owned(),
            hidden_dirs: Vec::new(),
            engine_dirs: Vec::new(),
            mounts: Vec::new(),
            attached: None,
            options: LaunchOptions::default(),
            files: Vec::new(),
            variables: SecretVariables::default(),
            preflight: false,
        }
    }

    /// Returns the configuration without secrets and configs, as it is stored.
    #[must_use]
    pub(crate) fn without_files(&self) -> Self {
        let mut stored = self.clone();
        stored.files = Vec::new();
        stored.variables = SecretVariables::default();
        stored.preflight = false;
        if let Some(container) = &mut stored.image {
            container.logins.clear();
            container.service = None;
            container.data_check = None;
            container.nested_volumes = NestedVolumes::default();
        }
        stored
    }

    /// Returns the configuration of a process with the values of `variables`. It must not be stored.
    pub(crate) fn expanded(mut self, variables: &SecretVariables) -> Result<Self, ExpandError> {
        self.env = variables.expand_env(&self.env)?;
        self.command = variables.expand_command(&self.command)?;
        Ok(self)
    }

    /// Checks whether two stored configurations are the same but for `/etc/hosts` and
    /// `/etc/resolv.conf`. The first changes if the task takes over the addresses of the one that it
    /// replaces, and the second with the node's.
    pub(crate) fn is_same_but_for_etc_files(&self, other: &Self) -> bool {
        let (hosts, resolv_conf) = (self.hosts.clone(), self.resolv_conf.clone());
        *self == Self { hosts, resolv_conf, ..other.clone() }
    }

    /// Validates everything that does not depend on the machine.
    pub(crate) fn check(&self) -> Result<(), InvalidLaunch> {
        if self.image.is_none() && self.command.first().is_none_or(String::is_empty) {
            return Err(InvalidLaunch::NoCommand);
        }
        if self.hostname.is_empty() || self.hostname.len() > HOSTNAME_MAX {
            return Err(InvalidLaunch::Hostname(self.hostname.clone()));
        }
        for key in self.env.keys() {
            if key.is_empty() || key.contains('=') {
                return Err(InvalidLaunch::EnvName(key.clone()));
            }
        }
        let texts = self.command.iter().chain(self.env.keys()).chain(self.env.values());
        if let Some(text) = texts.chain([&self.hostname]).find(|text| text.contains('\0')) {
            return Err(InvalidLaunch::Nul(text.clone()));
        }
        let sources = self.mounts.iter().map(|bind| &bind.source);
        let tmpfs = self.options.tmpfs.iter().map(|tmpfs| &tmpfs.target);
        let targets = self.mounts.iter().map(|bind| &bind.target).chain(tmpfs);
        let files = self.files.iter().map(|file| &file.target);
        let others = self.netns.iter().chain(&self.hidden_dirs).chain([&self.working_dir]);
        match sources.chain(targets).chain(files).chain(others).find(|path| !is_plain(path)) {
            Some(path) => Err(InvalidLaunch::Path(path.clone())),
            None => Ok(()),
        }
    }
}

/// Returns true for an absolute path without `..`, which cannot escape from a directory that it is
/// joined to.
fn is_plain(path: &Path) -> bool {
    path.is_absolute()
        && path.components().all(|part| matches!(part, Component::RootDir | Component::Normal(_)))
}

/// Reasons why a launch configuration is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidLaunch {
    /// The command is empty.
    #[error("the command is empty")]
    NoCommand,
    /// The host name is empty or too long.
    #[error("host name {0:?} must have 1 to {HOSTNAME_MAX} characters")]
    Hostname(String),
    /// The name of an environment variable is invalid.
    #[error("environment variable name {0:?} is empty or contains '='")]
    EnvName(String),
    /// A string contains a NUL character, which the kernel treats as its terminator.
    #[error("{0:?} contains a NUL character")]
    Nul(String),
    /// A path is relative or contains `..`.
    #[error("path {} must be absolute and free of \"..\"", .0.display())]
    Path(PathBuf),
}

/// The stop signal and grace period of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StopPolicy {
    /// The number of the stop signal; usually 15, SIGTERM.
    pub signal: i32,
    /// The grace period before the task is killed.
    pub grace: Duration,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Origin;

    fn launch() -> TaskLaunch {
        TaskLaunch::new(TaskId::from_entropy(1), vec!["true".to_owned()])
    }

    #[test]
    fn a_plain_launch_is_accepted() {
        assert_eq!(launch().check(), Ok(()));
    }

    #[test]
    fn an_empty_command_is_rejected() {
        let launch = TaskLaunch { command: vec![], ..launch() };
        assert_eq!(launch.check(), Err(InvalidLaunch::NoCommand));
    }

    #[test]
    fn a_mount_target_with_path_traversal_is_rejected() {
        let bind = Bind {
            source: "/srv".into(),
            target: "/data/../../etc".into(),
            read_only: false,
            origin: Origin::Daemon,
        };
        let launch = TaskLaunch { mounts: vec![bind], ..launch() };
        assert_eq!(launch.check(), Err(InvalidLaunch::Path("/data/../../etc".into())));
    }

    #[test]
    fn a_nul_in_an_argument_is_rejected() {
        let launch = TaskLaunch { command: vec!["a\0b".to_owned()], ..launch() };
        assert_eq!(launch.check(), Err(InvalidLaunch::Nul("a\0b".to_owned())));
    }

    #[test]
    fn scratch_space_never_exceeds_the_memory_limit() {
        let limits = Limits { memory_bytes: Some(4096), ..Limits::default() };
        assert_eq!(limits.scratch_bytes(), 4096);
        assert_eq!(Limits::default().scratch_bytes(), DEFAULT_SCRATCH_BYTES);
    }
}
