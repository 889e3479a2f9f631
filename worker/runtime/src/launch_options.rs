//! Defines the parts of a launch that few tasks have: mounts beyond the root, privileges, kernel
//! settings.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Options of a launch. The default is what a task without them gets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LaunchOptions {
    /// Runs the command below an init process, which reaps processes and passes signals on.
    pub init: bool,
    /// Mounts the root read-only. `/tmp`, `/run` and `/dev/shm` stay writable.
    pub read_only: bool,
    /// Names or GIDs of supplementary groups, in addition to the user's own.
    pub groups: Vec<String>,
    /// Capabilities that are added to the default ones, such as `NET_ADMIN`, or `ALL`. A user other
    /// than root gets them too.
    pub cap_add: Vec<String>,
    /// Capabilities that are taken from the default ones, or `ALL`.
    pub cap_drop: Vec<String>,
    /// Resource limits of processes (rlimits), by the names that Docker uses: `nofile`, `memlock`.
    pub ulimits: BTreeMap<String, Ulimit>,
    /// Kernel parameters of the task's network and IPC namespaces.
    pub sysctls: BTreeMap<String, String>,
    /// Size of `/dev/shm` in bytes.
    pub shm_bytes: Option<u64>,
    /// Preference of the OOM killer for the task, from -1000 to 1000.
    pub oom_score_adj: i32,
    /// Size of an own disk for what the task writes outside its mounts, in bytes. `None`: it writes to
    /// memory.
    pub disk_bytes: Option<u64>,
    /// File systems in memory.
    pub tmpfs: Vec<Tmpfs>,
}

/// A resource limit. `None` means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ulimit {
    /// The limit in force, which processes may raise up to `hard`.
    pub soft: Option<u64>,
    /// The greatest value of `soft`.
    pub hard: Option<u64>,
}

/// A file system in memory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tmpfs {
    /// Path in the task.
    pub target: PathBuf,
    /// Size in bytes. `None`: half of the machine's memory.
    pub size_bytes: Option<u64>,
    /// Permissions of its root.
    pub mode: u32,
    /// True for a read-only mount.
    pub read_only: bool,
}

/// A bind mount of a host file or directory.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bind {
    /// Path on the host.
    pub source: PathBuf,
    /// Path in the task. Missing parent directories are created.
    pub target: PathBuf,
    /// True for a read-only mount.
    pub read_only: bool,
    /// Where the source comes from.
    #[serde(default)]
    pub origin: Origin,
}

/// Where the source of a bind mount comes from. It decides what is allowed and what is created.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The daemon. The source must exist, and may lie below a hidden directory.
    #[default]
    Daemon,
    /// The user, who named a path of the host. One below a hidden directory is refused.
    Host {
        /// Creates a missing directory.
        create: bool,
        /// Later mounts and unmounts on the host below the source happen in the task too (`rslave`).
        follow: bool,
    },
    /// A volume: the source is a directory that the node keeps for tasks. A missing one is created, with
    /// the owner that the target has in the task.
    Volume {
        /// Fills a new volume with what the task has at the target.
        copy: bool,
        /// A directory inside the volume that is mounted instead of all of it.
        subpath: PathBuf,
    },
}
