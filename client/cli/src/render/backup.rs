//! Formats backups and their targets.

use crate::render::{table, time};
use serde::Serialize;
use weft_proto::object::TargetAccess;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_units::format::rounded_bytes;

/// Backup in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct BackupRow {
    /// Empty for the cluster's state.
    volume: String,
    pub(crate) target: String,
    /// restic's ID.
    snapshot: String,
    at: Timestamp,
    bytes: u64,
    /// It has the output of a command instead of the volume's files.
    dump: bool,
    /// The volume has other data now, or was removed.
    former: bool,
    /// Another cluster has made it.
    foreign: bool,
}

impl BackupRow {
    /// Says that it has vanished from its target.
    pub(crate) fn missing(&self) -> String {
        let of = if self.volume.is_empty() {
            "the cluster's state".to_owned()
        } else {
            format!("volume {}", self.volume)
        };
        table::one_line(&format!(
            "the backup of {of} from {} is missing from {}",
            time::rfc3339(self.at),
            self.target
        ))
    }
}

impl From<wire::BackupListing> for BackupRow {
    fn from(listing: wire::BackupListing) -> Self {
        let backup = listing.backup.unwrap_or_default();
        BackupRow {
            volume: listing.volume,
            target: listing.target,
            snapshot: backup.snapshot,
            at: Timestamp::from_millis(backup.at_ms),
            bytes: backup.bytes,
            dump: backup.dump,
            former: listing.former,
            foreign: backup.foreign,
        }
    }
}

/// Formats the remarks that apply, as in ` (dump, former data)`.
fn remarks(all: &[(bool, &str)]) -> String {
    let texts: Vec<&str> =
        all.iter().filter(|(applies, _)| *applies).map(|(_, text)| *text).collect();
    if texts.is_empty() { String::new() } else { format!(" ({})", texts.join(", ")) }
}

/// Formats the table of backups; `whole` shows IDs in full.
pub(crate) fn table(rows: &[BackupRow], now: Timestamp, whole: bool) -> String {
    let line = |row: &BackupRow| {
        [
            if row.volume.is_empty() { "(cluster state)".to_owned() } else { row.volume.clone() },
            row.target.clone(),
            table::id(&row.snapshot, whole),
            time::with_age(now, row.at),
            format!(
                "{}{}",
                rounded_bytes(row.bytes),
                remarks(&[
                    (row.dump, "dump"),
                    (row.former && !row.foreign, "former data"),
                    (row.foreign, "other cluster")
                ])
            ),
        ]
    };
    table::table(["VOLUME", "TARGET", "SNAPSHOT", "TIME", "SIZE"], rows.iter().map(line))
}

/// Backup target in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct TargetRow {
    pub(crate) name: String,
    /// Empty unless the caller is an admin.
    pub(crate) location: String,
    pub(crate) paused: bool,
    /// `None` if only newer clients know it.
    pub(crate) access: Option<TargetAccess>,
    append_only: bool,
    /// Volumes that name no target are backed up to it.
    pub(crate) default: bool,
    /// Time of the newest backup of the cluster's state.
    cluster_backup_at: Option<Timestamp>,
    pub(crate) problems: Vec<String>,
}

impl From<wire::BackupTargetListing> for TargetRow {
    fn from(listing: wire::BackupTargetListing) -> Self {
        let at_ms = listing.cluster_backup_at_ms;
        TargetRow {
            name: listing.name,
            location: listing.location,
            paused: listing.paused,
            access: listing.access.parse().ok(),
            append_only: listing.append_only,
            default: listing.is_default,
            cluster_backup_at: (at_ms != 0).then(|| Timestamp::from_millis(at_ms)),
            problems: listing.problems,
        }
    }
}

/// Formats the table of targets.
pub(crate) fn targets(rows: &[TargetRow], now: Timestamp) -> String {
    let line = |row: &TargetRow| {
        [
            row.name.clone(),
            if row.location.is_empty() { "-".to_owned() } else { row.location.clone() },
            format!(
                "{}{}",
                if row.paused { "paused" } else { "active" },
                remarks(&[
                    (row.access == Some(TargetAccess::ReadOnly), "read-only"),
                    (row.append_only, "append-only"),
                    (row.default, "default")
                ])
            ),
            row.cluster_backup_at.map_or_else(|| "-".to_owned(), |at| time::ago(now, at)),
        ]
    };
    table::table(["NAME", "LOCATION", "SCHEDULES", "STATE BACKUP"], rows.iter().map(line))
}
