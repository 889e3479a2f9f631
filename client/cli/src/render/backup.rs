//! Formats backups and their targets.

use crate::render::unit::rounded_bytes;
use crate::render::{table, time};
use serde::Serialize;
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// Backup in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct BackupRow {
    /// Empty for the cluster's state.
    volume: String,
    target: String,
    /// restic's ID.
    snapshot: String,
    at: Timestamp,
    bytes: u64,
    /// It has the output of a command instead of the volume's files.
    dump: bool,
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
        }
    }
}

/// Formats the table of backups; `whole` shows IDs in full.
pub(crate) fn table(rows: &[BackupRow], now: Timestamp, whole: bool) -> String {
    let line = |row: &BackupRow| {
        [
            if row.volume.is_empty() { "(cluster state)".to_owned() } else { row.volume.clone() },
            row.target.clone(),
            table::id(&row.snapshot, whole),
            time::with_age(now, row.at),
            format!("{}{}", rounded_bytes(row.bytes), if row.dump { " (dump)" } else { "" }),
        ]
    };
    table::table(["VOLUME", "TARGET", "SNAPSHOT", "TIME", "SIZE"], rows.iter().map(line))
}

/// Backup target in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct TargetRow {
    pub(crate) name: String,
    /// Empty unless the caller is an admin.
    location: String,
    pub(crate) paused: bool,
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
            if row.paused { "paused" } else { "active" }.to_owned(),
            row.cluster_backup_at.map_or_else(|| "-".to_owned(), |at| time::ago(now, at)),
        ]
    };
    table::table(["NAME", "LOCATION", "SCHEDULES", "STATE BACKUP"], rows.iter().map(line))
}
