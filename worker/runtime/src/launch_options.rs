//! Defines the less common launch options: additional mounts, privileges and kernel settings.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::PathBuf;

/// Open files: enough for a server, small enough for programs that iterate over all possible
/// descriptors. The hard limit is systemd's default for services.
pub(crate) const OPEN_FILES: (u64, u64) = (65_536, 524_288);

/// Options of a launch. The default is what a task without them gets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LaunchOptions {
    /// Runs the command under an init process, which reaps zombies and forwards signals.
    pub init: bool,
    /// Mounts the root read-only. `/tmp`, `/run` and `/dev/shm` stay writable.
    pub read_only: bool,
    /// Names or GIDs of supplementary groups, in addition to the user's own.
    pub groups: Vec<String>,
    /// Capabilities that are added to the default ones, such as `NET_ADMIN`, or `ALL`. A user other
    /// than root gets them too.
    pub cap_add: Vec<String>,
    /// Capabilities that are dropped from the default ones, or `ALL`.
    pub cap_drop: Vec<String>,
    /// Resource limits of processes (rlimits), by the names that Docker uses: `nofile`, `memlock`.
    pub ulimits: BTreeMap<String, Ulimit>,
    /// Kernel parameters of the task's network and IPC namespaces.
    pub sysctls: BTreeMap<String, String>,
    /// Size of `/dev/shm` in bytes.
    pub shm_bytes: Option<u64>,
    /// Preference of the OOM killer for the task, from -1000 to 1000.
    pub oom_score_adj: i32,
    /// Size in bytes of a dedicated disk for the task's writes outside its mounts. With `None`,
    /// they go to memory.
    pub disk_bytes: Option<u64>,
    /// tmpfs mounts.
    pub tmpfs: Vec<Tmpfs>,
}

/// A resource limit. `None` means unlimited.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ulimit {
    /// The effective limit, which processes may raise up to `hard`.
    pub soft: Option<u64>,
    /// The ceiling for `soft`.
    pub hard: Option<u64>,
}

/// A tmpfs mount.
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
    /// Provided by the daemon. The source must exist, and may be inside a hidden directory.
    #[default]
    Daemon,
    /// A host path that the user specified. Paths inside a hidden directory are rejected.
    Host {
        /// Creates a missing directory.
        create: bool,
        /// Propagates later mounts and unmounts under the source from the host to the task
        /// (`rslave`).
        follow: bool,
    },
    /// A volume: the source is a directory that the node keeps for tasks. A missing one is created,
    /// with the owner that the target has in the task.
    Volume {
        /// Populates a new volume with the task's files at the target.
        copy: bool,
        /// A directory inside the volume that is mounted instead of all of it.
        subpath: PathBuf,
    },
}
