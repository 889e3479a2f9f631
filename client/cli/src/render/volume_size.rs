//! Formats the size and growth of volumes, and what fills the disks.

use crate::render::{table, time};
use serde::Serialize;
use std::cmp::Reverse;
use std::time::Duration;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_units::format::{rounded_bytes, span};

/// A table gives the age of a size from here on. Small volumes are measured ten times as often.
const OLD: Duration = Duration::from_secs(300);
/// Number of volumes that are named for a disk.
const LARGEST: usize = 3;

/// The size of a copy. The keys of its JSON are stable, and null stands for unknown.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Size {
    bytes: Option<u64>,
    measured_at: Option<Timestamp>,
    growth_bytes: Option<i64>,
    growth_seconds: Option<u64>,
    /// Why it is unknown, or was not measured again.
    pub(crate) problem: Option<String>,
}

impl From<&wire::CopySize> for Size {
    fn from(size: &wire::CopySize) -> Self {
        Size {
            bytes: size.bytes,
            measured_at: size.bytes.map(|_| Timestamp::from_millis(size.measured_ms)),
            growth_bytes: size.growth_bytes,
            growth_seconds: size.growth_bytes.map(|_| size.growth_seconds),
            problem: Some(size.problem.clone()).filter(|why| !why.is_empty()),
        }
    }
}

impl Size {
    pub(crate) fn unknown(why: &str) -> Self {
        Size { problem: Some(why.to_owned()), ..Size::default() }
    }

    /// Formats the amount alone.
    pub(crate) fn amount(&self) -> String {
        self.bytes.map_or_else(|| "unknown".to_owned(), rounded_bytes)
    }

    /// Formats the amount, with its age if it is old.
    pub(crate) fn cell(&self, now: Timestamp) -> String {
        with_age(self.amount(), self.measured_at, now)
    }

    /// Formats the growth, as in `+1.5GiB in 24h`.
    pub(crate) fn growth(&self) -> Option<String> {
        let (bytes, seconds) = self.growth_bytes.zip(self.growth_seconds)?;
        let unit = [3600_u64, 60].into_iter().find(|unit| seconds / 2 >= *unit).unwrap_or(1);
        let period = span(Duration::from_secs(seconds - seconds % unit));
        let sign = if bytes < 0 { '-' } else { '+' };
        Some(format!("{sign}{} in {period}", rounded_bytes(bytes.unsigned_abs())))
    }

    /// Formats all that is known.
    pub(crate) fn details(&self) -> String {
        let parts = [
            Some(self.amount()),
            self.growth(),
            self.measured_at.map(|at| format!("measured {}", time::rfc3339(at))),
            self.problem.clone(),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }
}

/// A disk in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct DiskRow {
    pub(crate) node: String,
    pub(crate) node_id: String,
    /// The mount point.
    pub(crate) path: String,
    used_bytes: u64,
    capacity_bytes: u64,
    measured_at: Timestamp,
    volume_bytes: u64,
    spare_bytes: u64,
    other_bytes: u64,
    /// Number of the node's directories that may be part of `other_bytes`.
    unmeasured: u64,
    /// Its volumes and bind mounts, the largest first.
    volumes: Vec<VolumeOnDisk>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
struct VolumeOnDisk {
    name: String,
    bytes: u64,
}

/// Converts the disks to rows, by node.
pub(crate) fn disk_rows(sizes: &wire::GetVolumeSizesResponse) -> Vec<DiskRow> {
    let row = |disk: &wire::DiskUse| {
        let mut volumes: Vec<VolumeOnDisk> = sizes
            .copies
            .iter()
            .filter(|copy| copy.node_id == disk.node_id && copy.disk == disk.path)
            .filter_map(|copy| Some(VolumeOnDisk { name: copy.source.clone(), bytes: copy.bytes? }))
            .collect();
        volumes.sort_by_key(|volume| Reverse(volume.bytes));
        DiskRow {
            node: disk.hostname.clone(),
            node_id: disk.node_id.clone(),
            path: disk.path.clone(),
            used_bytes: disk.used_bytes,
            capacity_bytes: disk.capacity_bytes,
            measured_at: Timestamp::from_millis(disk.measured_ms),
            volume_bytes: disk.volume_bytes,
            spare_bytes: disk.spare_bytes,
            other_bytes: disk.other_bytes,
            unmeasured: disk.unmeasured,
            volumes,
        }
    };
    let mut rows: Vec<DiskRow> = sizes.disks.iter().map(row).collect();
    rows.sort_by(|a, b| (&a.node, &a.path).cmp(&(&b.node, &b.path)));
    rows
}

/// Formats the table of disks.
pub(crate) fn disks(rows: &[DiskRow], now: Timestamp) -> String {
    let line = |row: &DiskRow| {
        let [used, capacity] = [row.used_bytes, row.capacity_bytes].map(rounded_bytes);
        let (least, most) = if row.unmeasured > 0 { (">=", "<=") } else { ("", "") };
        let named = |it: &VolumeOnDisk| format!("{} ({})", it.name, rounded_bytes(it.bytes));
        let largest: Vec<String> = row.volumes.iter().take(LARGEST).map(named).collect();
        [
            row.node.clone(),
            row.path.clone(),
            with_age(format!("{used} / {capacity}"), Some(row.measured_at), now),
            format!("{least}{}", rounded_bytes(row.volume_bytes)),
            rounded_bytes(row.spare_bytes),
            format!("{most}{}", rounded_bytes(row.other_bytes)),
            largest.join(", "),
        ]
    };
    let header = ["NODE", "DISK", "USED", "VOLUMES", "SPARE COPIES", "OTHER", "LARGEST"];
    table::table(header, rows.iter().map(line))
}

fn with_age(text: String, measured_at: Option<Timestamp>, now: Timestamp) -> String {
    match measured_at.filter(|at| now.since(*at) >= OLD) {
        Some(at) => format!("{text} ({})", time::ago(now, at)),
        None => text,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn copy(source: &str, bytes: Option<u64>) -> wire::CopySize {
        wire::CopySize { source: source.to_owned(), bytes, ..wire::CopySize::default() }
    }

    #[test]
    fn an_unknown_size_is_never_zero_and_an_old_one_has_its_age() {
        let at = Timestamp::from_millis;
        let [unknown, empty] = [None, Some(0)].map(|bytes| Size::from(&copy("db", bytes)));
        assert_eq!([unknown.cell(at(0)), empty.cell(at(0))], ["unknown", "0B"]);
        assert_eq!(empty.cell(at(600_000)), "0B (10 minutes ago)");
        let json = serde_json::to_value(&unknown).unwrap();
        assert!(json.as_object().unwrap().values().all(serde_json::Value::is_null), "{json}");
    }

    #[test]
    fn growth_states_its_period() {
        let growth = |growth_bytes: Option<i64>, growth_seconds: u64| {
            let size = wire::CopySize { growth_bytes, growth_seconds, ..copy("db", Some(1)) };
            Size::from(&size).growth()
        };
        assert_eq!(growth(Some(3 << 29), 87_000).unwrap(), "+1.5GiB in 24h");
        assert_eq!(growth(Some(-1024), 200).unwrap(), "-1.0KiB in 3m");
        assert_eq!(growth(None, 0), None);
    }

    #[test]
    fn a_disk_names_its_largest_volumes_and_does_not_pass_unmeasured_ones_off_as_other_files() {
        let sizes = wire::GetVolumeSizesResponse {
            copies: vec![copy("small", Some(1)), copy("new", None), copy("large", Some(9))],
            disks: vec![wire::DiskUse { other_bytes: 5, unmeasured: 1, ..Default::default() }],
            ..Default::default()
        };
        let shown = disks(&disk_rows(&sizes), Timestamp::default());
        assert!(shown.contains("<=5B") && shown.ends_with("large (9B), small (1B)"), "{shown}");
    }
}
