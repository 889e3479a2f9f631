//! Describes the services of the test, and where their records are at one moment.

use std::collections::BTreeMap;
use std::path::PathBuf;

/// The name of a service, a volume or a target.
pub(super) type Name = &'static str;

/// The lines of a volume's file. Each is the volume's name, a dash, and a number that is used once.
pub(super) type Records = Vec<String>;

/// The services, each in a stack of its name, and the volumes that each mounts below `/data`.
pub(super) const SERVICES: [(Name, &[Name]); 2] =
    [("shop", &["db", "files"]), ("wiki", &["pages"])];
pub(super) const VOLUMES: [Name; 3] = ["db", "files", "pages"];
pub(super) const TARGETS: [Name; 2] = ["near", "far"];

/// Name of the only file in a volume.
pub(super) const FILE: &str = "records";

pub(super) fn volume_named(name: &str) -> Option<Name> {
    VOLUMES.into_iter().find(|volume| *volume == name)
}

pub(super) fn volume_of(record: &str) -> Option<Name> {
    volume_named(record.split_once('-')?.0)
}

/// Returns the service that mounts a volume, and all of its volumes.
pub(super) fn service_of(volume: &str) -> (Name, &'static [Name]) {
    SERVICES.into_iter().find(|(_, volumes)| volumes.contains(&volume)).unwrap_or(("", &[]))
}

pub(super) fn parse(text: &str) -> Records {
    text.lines().map(str::to_owned).collect()
}

/// A task whose process runs.
#[derive(Clone, Debug, Default)]
pub(super) struct Task {
    pub(super) id: String,
    pub(super) service: String,
    pub(super) machine: String,
    /// Where this machine finds the task's `/data`.
    pub(super) data: PathBuf,
    pub(super) volumes: BTreeMap<Name, Records>,
}

/// A volume or a spare copy on a machine's disk.
#[derive(Clone, Debug, Default)]
pub(super) struct DiskCopy {
    pub(super) machine: String,
    pub(super) volume: Name,
    pub(super) is_spare: bool,
    pub(super) records: Records,
}

/// A snapshot that counts as a backup.
#[derive(Clone, Debug, Default)]
pub(super) struct Backup {
    pub(super) target: Name,
    pub(super) volume: Name,
    pub(super) id: String,
    /// Milliseconds since 1970.
    pub(super) at: i64,
    pub(super) records: Records,
}

/// All places that have records.
#[derive(Clone, Debug, Default)]
pub(super) struct Observation {
    pub(super) tasks: Vec<Task>,
    pub(super) copies: Vec<DiskCopy>,
    pub(super) backups: Vec<Backup>,
}

impl Observation {
    /// The task that mounts a volume.
    pub(super) fn task_with(&self, volume: &str) -> Option<&Task> {
        self.tasks.iter().find(|task| task.volumes.contains_key(volume))
    }

    pub(super) fn copies_of(&self, volume: Name) -> impl Iterator<Item = &DiskCopy> {
        self.copies.iter().filter(move |copy| copy.volume == volume)
    }

    pub(super) fn backups_of(&self, volume: Name) -> impl Iterator<Item = &Backup> {
        self.backups.iter().filter(move |backup| backup.volume == volume)
    }
}
