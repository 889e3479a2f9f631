//! Formats how well a volume is protected: its backup, its spare copies, and its job.

use crate::render::time;
use crate::render::volume_job::{JobRow, ListedJob};
use serde::Serialize;
use weft_proto::convert::ConvertError;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_units::format::rounded_bytes;

/// Part of a volume's row. The keys of its JSON are stable.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Protection {
    /// The newest verified one.
    backup: Option<LastBackup>,
    spares: Vec<Spare>,
    /// The one that is running.
    job: Option<JobRow>,
    pub(crate) problems: Vec<String>,
    /// It has data on a node's disk, and no backup of that.
    pub(crate) no_backup: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct LastBackup {
    at: Timestamp,
    target: String,
}

/// A complete copy that no task can mount.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct Spare {
    hostname: String,
    /// `standby`, `retired` or `diverged`.
    role: String,
    at: Timestamp,
    bytes: u64,
}

impl TryFrom<wire::VolumeProtection> for Protection {
    type Error = ConvertError;

    fn try_from(listed: wire::VolumeProtection) -> Result<Self, ConvertError> {
        let spare = |listing: wire::SpareListing| {
            let spare = listing.spare.unwrap_or_default();
            let at = Timestamp::from_millis(spare.at_ms);
            Spare { hostname: listing.hostname, role: spare.role, at, bytes: spare.bytes }
        };
        let at = Timestamp::from_millis(listed.backup_at_ms);
        let backup = LastBackup { at, target: listed.backup_target };
        Ok(Protection {
            backup: (listed.backup_at_ms != 0).then_some(backup),
            spares: listed.spares.into_iter().map(spare).collect(),
            job: listed.job.map(ListedJob::try_from).transpose()?.map(|job| job.row()),
            problems: listed.problems,
            no_backup: listed.no_backup,
        })
    }
}

impl Protection {
    /// Lists the parts of its cell in a table.
    pub(super) fn summary(&self, now: Timestamp) -> Vec<String> {
        let backup = self.backup.iter().map(|it| format!("backup {}", time::ago(now, it.at)));
        let spare =
            |it: &Spare| format!("{} on {} ({})", it.role, it.hostname, time::ago(now, it.at));
        let job = self.job.iter().map(|job| format!("{} in progress", job.kind));
        let warning = (!self.problems.is_empty()).then(|| "see warning".to_owned());
        let none = self.no_backup.then(|| "no backup".to_owned());
        backup.chain(none).chain(self.spares.iter().map(spare)).chain(job).chain(warning).collect()
    }

    /// Lists its lines among the details of a volume.
    pub(super) fn details(&self) -> Vec<(&'static str, String)> {
        let backup =
            |it: &LastBackup| ("Backup", format!("{} in {}", time::rfc3339(it.at), it.target));
        let spare = |it: &Spare| {
            let (at, size) = (time::rfc3339(it.at), rounded_bytes(it.bytes));
            ("Spare", format!("{} on {}; from {at}; {size}", it.role, it.hostname))
        };
        self.backup
            .iter()
            .map(backup)
            .chain(self.no_backup.then(|| ("Backup", "none".to_owned())))
            .chain(self.spares.iter().map(spare))
            .chain(self.job.iter().map(|job| ("Job", format!("{} ({})", job.kind, job.phase))))
            .chain(self.problems.iter().map(|problem| ("Problem", problem.clone())))
            .collect()
    }
}
