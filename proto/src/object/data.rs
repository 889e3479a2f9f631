//! Defines what a node reports about the data on its disks, and a user's choice between copies.
//!
//! The disks are the source of truth. A node remembers which replicas used each of its copies, and
//! notices when a copy is no longer what they left. Managers only compare the reports, so the right
//! copy is also found after a service was removed, or the cluster was restored from a backup.

use crate::id::NodeId;
use crate::name::Name;
use crate::named_enum::named_enum;
use crate::object::{StoredFiles, Task};
use crate::spec::{
    DataSource, IGNORE_DATA_LABEL, MountSource, TEMPORARY_DIRS, VolumeSource, is_ignored_target,
};
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;

/// A replica by its name, as in `db.1`. Unlike the ID of its service, the name survives when a
/// stack is removed and deployed again.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Replica {
    /// Name of the service.
    pub service: Name,
    /// Number of the replica.
    pub slot: u32,
}

impl fmt::Display for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.service, self.slot)
    }
}

impl From<Replica> for String {
    fn from(replica: Replica) -> String {
        replica.to_string()
    }
}

impl TryFrom<String> for Replica {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        let parse = || {
            let (service, slot) = text.rsplit_once('.')?;
            Some(Replica { service: service.parse().ok()?, slot: slot.parse().ok()? })
        };
        parse().ok_or_else(|| format!("{text:?} is not the name of a replica, as in db.1"))
    }
}

/// Orders the copies that one replica has used: it rises whenever the replica changes to another
/// node, and with each choice by a user. The copy with the highest epoch is the current one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DataEpoch(pub u64);

impl DataEpoch {
    /// Returns the next higher epoch.
    #[must_use]
    pub fn next(self) -> Self {
        DataEpoch(self.0.saturating_add(1))
    }
}

/// Tells the data of a volume from other data that had or gets its name. Moves and standbys keep it,
/// while a restore, a failover and a start without the data change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct DataId(pub u64);

impl DataId {
    /// Reads a number in which 0 stands for an unknown ID.
    pub fn known(number: u64) -> Option<Self> {
        (number != 0).then_some(DataId(number))
    }

    /// Returns the number of an ID; 0 if it is unknown.
    pub fn number(id: Option<Self>) -> u64 {
        id.map_or(0, |id| id.0)
    }
}

/// The data on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataReport {
    /// Rises when a replica first uses a volume. Its task starts only after the managers have
    /// stored a report with that number.
    pub number: u64,
    /// The node's volumes, the bind mounts that the managers asked about, and whatever replicas
    /// have used here.
    pub copies: BTreeMap<DataSource, DataCopy>,
    /// Its spare copies of volumes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub spares: Vec<SpareCopy>,
    /// What it keeps of removed volumes.
    #[serde(skip)]
    pub removed: Vec<super::RemovedCopy>,
    /// The files that the starts of its tasks have replaced.
    #[serde(skip)]
    pub replaced_files: Vec<ReplacedFile>,
    /// The files that those starts have not deployed.
    #[serde(skip)]
    pub skipped_files: Vec<SkippedFiles>,
    /// What kind of files are in the directories that its tasks write to, as far as it has looked.
    #[serde(skip)]
    pub stored_files: BTreeMap<DataSource, StoredFiles>,
    /// What its containers that are no tasks can write to.
    #[serde(skip)]
    pub foreign_writers: Vec<ForeignWriter>,
}

/// A running container that is no task, and that can write to a source.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ForeignWriter {
    /// Its name.
    pub container: String,
    /// The project of Docker Compose that it belongs to.
    pub compose_project: Option<String>,
    /// What it can write to.
    pub source: DataSource,
}

impl ForeignWriter {
    /// Says that it is in the way of a task on the node with this host name, and how to change that.
    pub fn describe(&self, hostname: &str) -> String {
        let container = &self.container;
        // A container that is only stopped may start again with the machine.
        let command = match &self.compose_project {
            Some(project) => format!("docker compose -p {project} down"),
            None => format!("docker stop {container}"),
        };
        format!(
            "container {container} still writes to {}; run `{command}` on {hostname}, or list the \
             mount in {IGNORE_DATA_LABEL} if both are meant to write there",
            self.source.describe()
        )
    }
}

/// Where the files of deployments have met the data in volumes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FileConflicts {
    /// The deployed file has won.
    pub replaced: Vec<ReplacedFile>,
    /// The data has won.
    pub skipped: Vec<SkippedFiles>,
}

/// Files that a deployment has not put into a volume, for one reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SkippedFiles {
    /// The task whose start skipped them.
    pub task: crate::TaskId,
    /// Git ignores them. Otherwise tasks have put something else there.
    pub is_ignored: bool,
    /// Their paths in the volume.
    pub paths: Vec<String>,
    /// Number of those that are not listed.
    pub more: u64,
}

/// A file that a program had changed, and that a deployment has replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplacedFile {
    /// The task whose start replaced it.
    pub task: crate::TaskId,
    /// Its path in the volume.
    pub path: String,
    /// Where the node keeps the program's version.
    pub saved: String,
}

/// A complete copy of a volume that no task can mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SpareCopy {
    /// Name of the volume.
    pub volume: String,
    /// Why it is kept.
    pub role: SpareRole,
    /// The instant that it shows.
    pub at: Timestamp,
    /// Size of its files; 0 if that is not known.
    pub bytes: u64,
    /// The data that it is a copy of, if that is known.
    #[serde(skip)]
    pub data: Option<DataId>,
}

/// The current copy of a volume or bind mount, whose node was removed from the cluster. Tasks wait
/// until its data is back, or a user gives it up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostCopy {
    /// Where the data was.
    pub source: DataSource,
    /// Host name of the node; empty if the state is from a backup, and knows of no copy.
    pub hostname: String,
    /// The replicas whose copy it was, with their epochs.
    pub replicas: BTreeMap<Replica, DataEpoch>,
    /// It is not known to have had data, so tasks wait only if it has a backup or a spare copy.
    pub was_empty: bool,
}

named_enum! {
    /// Why a node keeps a spare copy.
    SpareRole {
        /// It is updated at an interval, to take over if the volume's node is lost.
        Standby = "standby",
        /// The volume has moved to another node, with all that this copy has.
        Retired = "retired",
        /// It was replaced, and may have the only copy of some writes.
        Diverged = "diverged",
    }
}

impl DataReport {
    /// Checks whether nothing was reported.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

/// A volume or the source of a bind mount on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataCopy {
    /// What it holds.
    pub content: Content,
    /// The replicas that have used it, each with its epoch at that time.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replicas: BTreeMap<Replica, DataEpoch>,
    /// A task may write the first data at any moment. Only set while the content is `Empty`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_use: bool,
    /// When its files were last changed, which helps users to choose. Only for copies that no
    /// replica has used and that a service mounts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modified: Option<Timestamp>,
    /// ID of the last [`DataChoice`] that the node has applied to it; 0: none.
    #[serde(default, skip_serializing)]
    pub choice: u64,
    /// The `VOLUME` of an image that it is for, if the last task of its replica had that.
    #[serde(skip)]
    pub image_path: Option<String>,
    /// The ID of its data, if it is a volume that has one.
    #[serde(skip)]
    pub data: Option<DataId>,
}

/// What a copy holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Content {
    /// It does not exist, and never held data.
    Absent,
    /// Nothing, or only unchanged files that the engine copied from an image.
    #[default]
    Empty,
    /// Data, or content that the node cannot inspect.
    Data,
    /// It is on a network file system.
    Shared,
    /// A socket, a device or a pipe.
    Special,
    /// It held data, and no longer exists.
    Missing,
    /// It held data, and was emptied while no task used it.
    Emptied,
    /// It held data, and a different volume has taken its name.
    Replaced,
}

impl Content {
    /// All of them.
    pub const ALL: [Self; 8] = [
        Self::Absent,
        Self::Empty,
        Self::Data,
        Self::Shared,
        Self::Special,
        Self::Missing,
        Self::Emptied,
        Self::Replaced,
    ];

    /// Its name.
    pub fn name(self) -> &'static str {
        match self {
            Self::Absent => "absent",
            Self::Empty => "empty",
            Self::Data => "data",
            Self::Shared => "shared",
            Self::Special => "special",
            Self::Missing => "missing",
            Self::Emptied => "emptied",
            Self::Replaced => "replaced",
        }
    }

    /// Checks whether the data that it held is gone. No task starts on it until a user chooses.
    pub fn is_lost(self) -> bool {
        matches!(self, Self::Missing | Self::Emptied | Self::Replaced)
    }
}

/// A user's decision that tasks are to use a node's copy as it is now, even if that is empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DataChoice {
    /// Distinguishes it from earlier choices; never 0.
    pub id: u64,
    /// The replicas whose current copy it becomes, each with an epoch above all that it had.
    pub replicas: BTreeMap<Replica, DataEpoch>,
}

/// A mount of a task that may hold data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DataMount<'a> {
    /// Where the data is.
    pub source: DataSource,
    /// Its path in the task.
    pub target: &'a str,
    /// The task can write to it.
    pub writable: bool,
    /// Driver and options; `None` for a bind mount.
    pub volume: Option<&'a VolumeSource>,
}

impl Task {
    /// Returns the replica that it runs.
    pub fn replica(&self) -> Replica {
        Replica { service: self.service_name.clone(), slot: self.slot }
    }

    /// Returns the volumes and writable bind mounts of the spec, except those that it tells Weft to
    /// ignore. `node` is the task's node and its host name; without it, sources whose names depend
    /// on the node are omitted.
    ///
    /// A read-only bind mount counts if its source is created when missing: the task would otherwise
    /// start on an empty directory while another node has the files.
    pub fn data_mounts(&self, node: Option<(NodeId, &str)>) -> Vec<DataMount<'_>> {
        self.spec
            .mounts
            .iter()
            .filter(|mount| !is_ignored_target(&self.spec.options.labels, &mount.target))
            .filter_map(|mount| {
                let (source, volume) = match &mount.source {
                    MountSource::Volume(volume) => {
                        let name = self.volume_name(volume, &mount.target, node)?;
                        (DataSource::Volume(name), Some(volume))
                    }
                    MountSource::Bind(bind) if !mount.read_only || bind.create => {
                        (DataSource::of_bind(&self.expand_on(&bind.path, node)?)?, None)
                    }
                    MountSource::Bind(_) | MountSource::Tmpfs(_) => return None,
                };
                Some(DataMount {
                    source,
                    target: &mount.target,
                    writable: !mount.read_only,
                    volume,
                })
            })
            .collect()
    }

    /// Checks whether a volume is one that an image declared for the task's slot, and that holds
    /// the replica's data.
    pub fn keeps_image_volume(&self, name: &str) -> bool {
        if self.spec.image.is_none() || !name.starts_with(&format!("{}-", self.volume_prefix())) {
            return false;
        }
        let is_at = |target: &str| name == self.slot_volume(target.trim_end_matches('/'));
        let is_below = |dir: &str| name.starts_with(&format!("{}-", self.slot_volume(dir)));
        let temporary = TEMPORARY_DIRS.iter().any(|dir| is_at(dir) || is_below(dir));
        // A mount of the spec takes the place of the image's volume.
        let mounted = self.spec.mounts.iter().any(|mount| is_at(&mount.target));
        !temporary && !mounted && !self.spec.ignored_targets().any(is_at)
    }
}
