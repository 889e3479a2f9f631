//! Defines the mounts of a task: volumes, bind mounts and tmpfs.

use crate::spec::Labels;
use serde::{Deserialize, Serialize};

/// A mount in a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mount {
    /// Path in the task: absolute, without `.` and `..`.
    pub target: String,
    /// The task cannot write to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub read_only: bool,
    /// What is mounted.
    #[serde(flatten)]
    pub source: MountSource,
}

/// The source of a mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
pub enum MountSource {
    /// A file or directory of the node.
    Bind(BindSource),
    /// A volume, which outlives the task.
    Volume(VolumeSource),
    /// An in-memory file system, which is discarded with the task.
    Tmpfs(TmpfsSource),
}

/// A file or directory of the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BindSource {
    /// Absolute path on the node; placeholders are expanded for each task.
    #[serde(rename = "source")]
    pub path: String,
    /// Whether mounts below it propagate to the other side.
    #[serde(default, skip_serializing_if = "Propagation::is_default")]
    pub propagation: Propagation,
    /// Creates a missing directory on the node; otherwise the task does not start without it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub create: bool,
}

/// Propagation of mounts between a node and its tasks (mount_namespaces(7)).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Propagation {
    /// None, also for mounts below it.
    #[default]
    Rprivate,
    /// None.
    Private,
    /// In both directions, also for mounts below it.
    Rshared,
    /// In both directions.
    Shared,
    /// From the node to the task, also for mounts below it.
    Rslave,
    /// From the node to the task.
    Slave,
}

impl Propagation {
    /// All of them.
    pub const ALL: [Self; 6] =
        [Self::Rprivate, Self::Private, Self::Rshared, Self::Shared, Self::Rslave, Self::Slave];

    /// Name, as Docker spells it.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rprivate => "rprivate",
            Self::Private => "private",
            Self::Rshared => "rshared",
            Self::Shared => "shared",
            Self::Rslave => "rslave",
            Self::Slave => "slave",
        }
    }

    fn is_default(&self) -> bool {
        *self == Self::default()
    }
}

/// A volume.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct VolumeSource {
    /// Name; placeholders are expanded for each task. `None`: an anonymous volume, owned by the
    /// task's slot.
    #[serde(default, rename = "source", skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Driver that creates it; `None`: `local`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub driver: Option<String>,
    /// Options of the driver.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub driver_options: Labels,
    /// Labels of the volume.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// A new volume starts empty, instead of with a copy of the image's files at the target.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_copy: bool,
    /// Directory of the volume to mount; `None`: all of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subpath: Option<String>,
}

/// A file system in memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TmpfsSource {
    /// Maximum size in bytes; zero: no limit but the task's memory.
    #[serde(default)]
    pub size_bytes: u64,
    /// Permissions of its root; `None`: 1777.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mode: Option<u32>,
    /// Programs in it can be executed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exec: bool,
    /// UID and GID of its root; `None`: root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<(u32, u32)>,
}

impl TmpfsSource {
    /// Checks whether it has options other than its size and mode.
    pub fn has_mount_options(&self) -> bool {
        self.exec || self.owner.is_some()
    }
}
