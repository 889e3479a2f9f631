//! Defines volume jobs: moves, backups and restores, which the leader steers and nodes carry out.

use crate::id::{BackupTargetId, NodeId, VolumeJobId};
use crate::named_enum::named_enum;
use crate::object::{DataEpoch, Meta, Replica};
use crate::time::Timestamp;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

named_enum! {
    /// What a job does.
    JobKind {
        /// Copies volumes to another node, where their tasks then go on.
        Move = "move",
        /// Replaces volumes with backups.
        Restore = "restore",
        /// Replaces volumes with the spare copies on a node.
        Recover = "recover",
        /// Backs volumes up.
        Backup = "backup",
        /// Backs the cluster's state and its pushed images up.
        ClusterBackup = "cluster-backup",
        /// Reads all backups of volumes.
        Verify = "verify",
        /// Updates the standby copies of volumes.
        Standby = "standby",
        /// Deletes the spare copies of volumes on a node, or with a target one backup.
        Discard = "discard",
    }
}

impl JobKind {
    /// Checks whether it ends with other data being the volumes' current copies.
    pub fn switches(self) -> bool {
        matches!(self, Self::Move | Self::Restore | Self::Recover)
    }
}

named_enum! {
    /// How far a job is.
    JobPhase {
        /// It has no node yet.
        Waiting = "waiting",
        /// Data is copied while the tasks run.
        Copying = "copying",
        /// The copy is ready, and the tasks are prepared on their new node.
        Preparing = "preparing",
        /// The tasks are stopped, and the rest is copied.
        Stopping = "stopping",
        /// The new copies take the place of the volumes.
        Switching = "switching",
        /// The tasks run again, and a copy that was made without them is stored.
        Finishing = "finishing",
        /// It has succeeded.
        Done = "done",
        /// It has failed, and changed nothing.
        Failed = "failed",
        /// A user has cancelled it.
        Cancelled = "cancelled",
    }
}

named_enum! {
    /// How tasks are kept from writing while the last changes are copied.
    CopyMode {
        /// They are frozen for a moment.
        Pause = "pause",
        /// They are stopped, and started again.
        Stop = "stop",
        /// They are not, so the files are from different instants.
        Live = "live",
    }
}

named_enum! {
    /// What a node reports about a job.
    JobEvent {
        /// Only its progress has changed.
        Progress = "progress",
        /// Little is left to copy, so the tasks may be stopped.
        Ready = "ready",
        /// The copy is complete and synced, and no task wrote during its last pass.
        Captured = "captured",
        /// The job has succeeded.
        Done = "done",
        /// The job has failed.
        Failed = "failed",
        /// The node has put away what it had of a finished job.
        Cleaned = "cleaned",
    }
}

/// Work on one or more volumes. A volume has one active job at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeJob {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// Job ID.
    pub id: VolumeJobId,
    /// What it does.
    pub kind: JobKind,
    /// Its volumes, by name.
    pub volumes: Vec<JobVolume>,
    /// The stack whose users may see it.
    pub stack: Option<String>,
    /// The node that has the current data.
    pub from: Option<NodeId>,
    /// The node that gets data.
    pub to: Option<NodeId>,
    /// The manager at which two nodes meet.
    pub via: Option<NodeId>,
    /// The backup target.
    pub target: Option<BackupTargetId>,
    /// How far it is.
    pub phase: JobPhase,
    /// Start of the phase; while it switches, that of the stop before.
    pub since: Timestamp,
    /// How the last changes are copied.
    pub mode: CopyMode,
    /// The longest pause, or the longest downtime.
    pub limit: Option<Duration>,
    /// It ends before anything is copied. One with a target then only lists the backups.
    pub dry_run: bool,
    /// A user has said that the node with the current data is switched off.
    pub force: bool,
    /// The data is nowhere else. Tasks wait until the job is done, and it is retried if it fails.
    pub required: bool,
    /// Each volume gets its newest backup, even if those are from different instants.
    pub newest: bool,
    /// Its node has reported what the target had before the job.
    pub opened: bool,
    /// ID of the choice that makes the new copies current; 0 before the switch.
    pub choice: u64,
    /// Identifies the complete copy; 0 until there is one.
    pub token: u64,
    /// As last reported.
    pub progress: JobProgress,
    /// Why it has failed, or waits; once it is done, a warning.
    pub error: String,
    /// The nodes that have yet to clean up after it.
    pub cleanup: BTreeSet<NodeId>,
}

/// A volume of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobVolume {
    /// Its name.
    pub name: String,
    /// The volume whose backup or spare copy it gets; usually itself.
    pub origin: String,
    /// The time of that backup or copy. Until a restore has listed its target: the latest time that it
    /// may take, if any.
    pub at: Option<Timestamp>,
    /// The replicas whose current copy it becomes, with their new epochs.
    pub replicas: BTreeMap<Replica, DataEpoch>,
}

impl JobVolume {
    /// A volume that is its own origin.
    pub fn named(name: &str) -> Self {
        JobVolume { name: name.to_owned(), origin: name.to_owned(), ..JobVolume::default() }
    }
}

/// The progress of a job.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobProgress {
    /// What is being done, for users.
    pub step: String,
    /// Size of the volumes.
    pub total_bytes: u64,
    /// How much of that the step has read.
    pub done_bytes: u64,
    /// Number of files and directories.
    pub files: u64,
    /// The expected downtime; once the job is done, the actual downtime or pause.
    pub downtime: Duration,
}

impl VolumeJob {
    /// Creates a job that starts now, and has no nodes yet.
    pub fn new(id: VolumeJobId, kind: JobKind, volumes: Vec<JobVolume>, now: Timestamp) -> Self {
        VolumeJob {
            meta: Meta::default(),
            id,
            kind,
            volumes,
            stack: None,
            from: None,
            to: None,
            via: None,
            target: None,
            phase: JobPhase::Copying,
            since: now,
            mode: CopyMode::Stop,
            limit: None,
            dry_run: false,
            force: false,
            required: false,
            newest: false,
            opened: false,
            choice: 0,
            token: 0,
            progress: JobProgress::default(),
            error: String::new(),
            cleanup: BTreeSet::new(),
        }
    }

    /// Returns the names of its volumes.
    pub fn names(&self) -> impl Iterator<Item = &str> + Clone {
        self.volumes.iter().map(|volume| volume.name.as_str())
    }

    /// Checks whether it has a volume.
    pub fn has(&self, name: &str) -> bool {
        self.names().any(|own| own == name)
    }

    /// Describes it for users, as in `move of volume db`.
    pub fn describe(&self) -> String {
        let names = self.names().collect::<Vec<_>>().join(", ");
        let kind = match self.kind {
            JobKind::ClusterBackup if self.dry_run => return "listing of the backups".to_owned(),
            JobKind::Verify if self.dry_run => "listing of the backups",
            JobKind::Discard if self.target.is_some() => "deletion of a backup",
            JobKind::ClusterBackup => return "backup of the cluster's state".to_owned(),
            JobKind::Move => "move",
            JobKind::Restore => "restore",
            JobKind::Recover => "recovery",
            JobKind::Backup => "backup",
            JobKind::Verify => "verification of the backups",
            JobKind::Standby => "update of the standby",
            JobKind::Discard => "deletion of the spare copies",
        };
        format!("{kind} of volume{} {names}", if self.volumes.len() == 1 { "" } else { "s" })
    }

    /// Checks whether it only lists what its target has. Such a job is in no other's way.
    pub fn is_listing(&self) -> bool {
        self.dry_run && matches!(self.kind, JobKind::Verify | JobKind::ClusterBackup)
    }

    /// Checks whether it changes its target.
    pub fn writes_to_target(&self) -> bool {
        let writes =
            matches!(self.kind, JobKind::Backup | JobKind::ClusterBackup | JobKind::Discard);
        writes && self.target.is_some() && !self.dry_run
    }

    /// Checks whether it has not finished.
    pub fn is_active(&self) -> bool {
        self.phase < JobPhase::Done
    }

    /// Checks whether no task may run with its volumes now.
    pub fn holds_tasks(&self) -> bool {
        matches!(self.phase, JobPhase::Stopping | JobPhase::Switching)
            || self.required && self.is_active()
    }

    /// Returns the node that does the copying, and reports on it.
    pub fn worker(&self) -> Option<NodeId> {
        match self.kind {
            JobKind::Move | JobKind::Backup | JobKind::ClusterBackup | JobKind::Standby => {
                self.from
            }
            JobKind::Restore | JobKind::Recover | JobKind::Verify | JobKind::Discard => self.to,
        }
    }
}
