//! Formats volumes.

use crate::render::protection::Protection;
use crate::render::volume_size::Size;
use crate::render::{table, time};
use serde::Serialize;
use weft_proto::convert::ConvertError;
use weft_proto::object::{Content, Volume};
use weft_proto::spec::Labels;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, VolumeId, wire};

/// Shown in place of a driver for a bind mount.
const BIND: &str = "bind";

/// Volume in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct VolumeRow {
    pub(crate) name: String,
    /// Null if only nodes know of it.
    pub(crate) id: Option<VolumeId>,
    /// `bind` for a bind mount; empty if only nodes know of it.
    pub(crate) driver: String,
    pub(crate) options: Labels,
    pub(crate) labels: Labels,
    pub(crate) created_at: Option<Timestamp>,
    /// `local` if the data is stored on the nodes' disks; `global` if all nodes can reach it.
    pub(crate) scope: &'static str,
    /// The slot that owns the volume, for a per-task volume.
    pub(crate) slot: Option<String>,
    pub(crate) nodes: Vec<VolumeNode>,
    pub(crate) used_by: Vec<String>,
    pub(crate) copies: Vec<CopyRow>,
    #[serde(flatten)]
    pub(crate) protection: Protection,
}

impl VolumeRow {
    /// Checks whether it is a volume that the cluster has recorded, or that a service mounts.
    pub(crate) fn is_of_cluster(&self) -> bool {
        self.id.is_some() || self.driver != BIND && !self.used_by.is_empty()
    }

    /// Formats something about the size of each copy, in the order of the column NODES.
    pub(crate) fn sizes(&self, text: impl Fn(&Size) -> Option<String>) -> String {
        let texts: Vec<Option<String>> =
            self.copies.iter().map(|copy| copy.size.as_ref().and_then(&text)).collect();
        if texts.iter().all(Option::is_none) {
            return "-".to_owned();
        }
        texts.iter().map(|text| text.as_deref().unwrap_or("-")).collect::<Vec<_>>().join(", ")
    }
}

/// The copy on one node, as that node reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct CopyRow {
    pub(crate) hostname: String,
    pub(crate) node_id: String,
    /// As in [`wire::CopyListing`].
    pub(crate) state: String,
    /// The replicas whose current copy it is.
    pub(crate) replicas: Vec<String>,
    /// Last change of its files, if reported.
    pub(crate) modified: Option<Timestamp>,
    /// It was chosen, and the node has yet to confirm that.
    pub(crate) pending: bool,
    pub(crate) node_down: bool,
    /// Null if it has no files on the node's own disks.
    pub(crate) size: Option<Size>,
}

impl From<wire::CopyListing> for CopyRow {
    fn from(copy: wire::CopyListing) -> Self {
        CopyRow {
            hostname: copy.hostname,
            node_id: copy.node_id,
            state: copy.state,
            replicas: copy.replicas,
            modified: (copy.modified_ms != 0).then(|| Timestamp::from_millis(copy.modified_ms)),
            pending: copy.pending,
            node_down: copy.node_down,
            size: None,
        }
    }
}

impl CopyRow {
    /// Formats its state, as in `current for db.1`.
    fn state(&self) -> String {
        match self.replicas.as_slice() {
            [] => self.state.clone(),
            [one] => format!("{} for {one}", self.state),
            [one, others @ ..] => format!("{} for {one} and {} more", self.state, others.len()),
        }
    }

    fn details(&self) -> String {
        let replicas = Some(self.replicas.join(", ")).filter(|names| !names.is_empty());
        let details = [
            Some(self.state.clone()),
            replicas.map(|names| format!("copy of {names}")),
            self.modified.map(|at| format!("modified {}", time::rfc3339(at))),
            self.pending.then(|| "chosen, but not confirmed yet".to_owned()),
            self.node_down.then(|| "the node is not responding".to_owned()),
        ];
        details.into_iter().flatten().collect::<Vec<_>>().join("; ")
    }
}

/// Node with data of a volume.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct VolumeNode {
    pub(crate) hostname: String,
    pub(crate) id: NodeId,
}

/// Converts a volume to a row.
///
/// # Errors
/// The manager sent something invalid.
pub(crate) fn row(listing: wire::VolumeListing) -> Result<VolumeRow, ConvertError> {
    let volume = listing.volume.map(Volume::try_from).transpose()?;
    let copies: Vec<CopyRow> = listing.copies.into_iter().map(CopyRow::from).collect();
    let node = |copy: &CopyRow| {
        Some(VolumeNode { hostname: copy.hostname.clone(), id: copy.node_id.parse().ok()? })
    };
    let mut nodes: Vec<VolumeNode> = copies
        .iter()
        .filter(|copy| copy.state != Content::Missing.name())
        .filter_map(node)
        .collect();
    nodes.sort_by(|a, b| a.hostname.cmp(&b.hostname));
    let reported = VolumeRow {
        driver: if listing.source.starts_with('/') { BIND } else { "" }.to_owned(),
        name: listing.source,
        id: None,
        options: Labels::new(),
        labels: Labels::new(),
        created_at: None,
        scope: "local",
        slot: None,
        nodes,
        used_by: listing.users,
        copies,
        protection: Protection::try_from(listing.protection.unwrap_or_default())?,
    };
    let Some(volume) = volume else {
        return Ok(reported);
    };
    Ok(VolumeRow {
        id: Some(volume.id),
        driver: volume.spec.driver().to_owned(),
        created_at: Some(volume.meta.created_at),
        scope: if volume.is_kept_by_node() { "local" } else { "global" },
        slot: volume.slot,
        name: volume.spec.name,
        options: volume.spec.options,
        labels: volume.spec.labels,
        ..reported
    })
}

/// Formats the table.
pub(crate) fn table(rows: &[VolumeRow], now: Timestamp) -> String {
    let line = |row: &VolumeRow| {
        let driver = if row.driver.is_empty() { "-" } else { &row.driver };
        let (size, growth) = (row.sizes(|size| Some(size.cell(now))), row.sizes(Size::growth));
        [
            row.name.clone(),
            driver.to_owned(),
            or_none(&places(row)),
            or_none(&row.used_by),
            size,
            growth,
        ]
    };
    if rows.iter().all(|row| row.protection == Protection::default()) {
        let header = ["VOLUME NAME", "DRIVER", "NODES", "USED BY", "SIZE", "GROWTH"];
        return table::table(header, rows.iter().map(line));
    }
    let with_protection = |row: &VolumeRow| {
        let [name, driver, nodes, users, size, growth] = line(row);
        [name, driver, nodes, users, or_none(&row.protection.summary(now)), size, growth]
    };
    let header = ["VOLUME NAME", "DRIVER", "NODES", "USED BY", "PROTECTION", "SIZE", "GROWTH"];
    table::table(header, rows.iter().map(with_protection))
}

/// Formats all details of a volume.
pub(crate) fn inspect(row: &VolumeRow) -> String {
    let pairs = |labels: &Labels| {
        labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
    };
    let keys: Vec<String> =
        row.copies.iter().map(|copy| format!("Copy on {}", copy.hostname)).collect();
    let size = |copy: &CopyRow| {
        Some((format!("Size on {}", copy.hostname), copy.size.as_ref()?.details()))
    };
    let sizes: Vec<(String, String)> = row.copies.iter().filter_map(size).collect();
    let mut lines = vec![
        ("Name", row.name.clone()),
        ("ID", row.id.map(|id| id.to_string()).unwrap_or_default()),
        ("Created", row.created_at.map(time::rfc3339).unwrap_or_default()),
        ("Driver", row.driver.clone()),
        ("Options", pairs(&row.options)),
        ("Nodes", hostnames(row).join(", ")),
        ("Used by", row.used_by.join(", ")),
        ("Slot", row.slot.clone().unwrap_or_default()),
        ("Labels", pairs(&row.labels)),
    ];
    lines.extend(keys.iter().zip(&row.copies).map(|(key, copy)| (key.as_str(), copy.details())));
    lines.extend(sizes.iter().map(|(key, size)| (key.as_str(), size.clone())));
    for (key, value) in row.protection.details() {
        lines.push((key, value));
    }
    table::pairs(&lines)
}

/// Formats the nodes, with the state of their copies unless there is only one and all is well.
fn places(row: &VolumeRow) -> Vec<String> {
    let lost =
        |copy: &CopyRow| Content::ALL.iter().any(|it| it.is_lost() && it.name() == copy.state);
    let plain = row.copies.len() < 2 && !row.copies.iter().any(lost);
    if plain || row.scope == "global" {
        return hostnames(row);
    }
    row.copies.iter().map(|copy| format!("{} ({})", copy.hostname, copy.state())).collect()
}

fn hostnames(row: &VolumeRow) -> Vec<String> {
    row.nodes.iter().map(|node| node.hostname.clone()).collect()
}

fn or_none(texts: &[String]) -> String {
    if texts.is_empty() { "-".to_owned() } else { texts.join(", ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_volume_shows_where_it_is_and_who_uses_it() {
        let node = NodeId::from_entropy(2).to_string();
        let copy = |hostname: &&str| wire::CopyListing {
            node_id: node.clone(),
            hostname: (*hostname).to_owned(),
            state: "current".to_owned(),
            ..wire::CopyListing::default()
        };
        let listing = |name: &str, nodes: &[&str], users: &[&str]| wire::VolumeListing {
            volume: Some(wire::Volume {
                id: VolumeId::from_entropy(1).to_string(),
                spec: Some(wire::VolumeSpec {
                    name: name.to_owned(),
                    ..wire::VolumeSpec::default()
                }),
                ..wire::Volume::default()
            }),
            copies: nodes.iter().map(copy).collect(),
            users: users.iter().map(|name| (*name).to_owned()).collect(),
            ..wire::VolumeListing::default()
        };
        let rows = [listing("db", &["n2"], &["service db"]), listing("new", &[], &[])];
        let rows: Vec<VolumeRow> = rows.map(|one| row(one).unwrap()).into();
        assert_eq!(
            table(&rows, Timestamp::from_millis(0)),
            "VOLUME NAME   DRIVER   NODES   USED BY      SIZE   GROWTH\n\
             db            local    n2      service db   -      -\n\
             new           local    -       -            -      -"
        );
        assert!(inspect(&rows[0]).contains("Nodes:       n2\n"), "{}", inspect(&rows[0]));
    }

    #[test]
    fn a_backup_adds_a_column_and_is_in_the_json() {
        let protection = Some(wire::VolumeProtection {
            backup_at_ms: 1_000,
            backup_target: "s3".to_owned(),
            ..Default::default()
        });
        let db = row(wire::VolumeListing { protection, ..Default::default() }).unwrap();
        let json = serde_json::to_value(&db).unwrap();
        assert_eq!(json["backup"], serde_json::json!({"at": 1000, "target": "s3"}));
        let shown = table(&[db], Timestamp::from_millis(6_000));
        assert!(shown.contains("PROTECTION") && shown.contains("backup 5 seconds ago"), "{shown}");
    }

    #[test]
    fn several_copies_and_lost_ones_are_shown_with_their_states() {
        let copy = |n: u128, state: &str, replicas: &[&str]| wire::CopyListing {
            node_id: NodeId::from_entropy(n).to_string(),
            hostname: format!("n{n}"),
            state: state.to_owned(),
            replicas: replicas.iter().map(|name| (*name).to_owned()).collect(),
            modified_ms: 1000 * i64::from(replicas.is_empty()),
            ..wire::CopyListing::default()
        };
        let listed = |source: &str, copies| {
            row(wire::VolumeListing { source: source.to_owned(), copies, ..Default::default() })
        };
        let db = listed("db", vec![copy(1, "unused", &[]), copy(2, "current", &["db.1"])]).unwrap();
        assert_eq!(places(&db), ["n1 (unused)", "n2 (current for db.1)"]);
        assert!(inspect(&db).contains("Copy on n1:  unused; modified 1970-"), "{}", inspect(&db));
        assert!(!db.is_of_cluster());
        let lost = listed("/srv/db", vec![copy(3, "missing", &["db.1"])]).unwrap();
        assert_eq!(places(&lost), ["n3 (missing for db.1)"]);
        assert!(lost.nodes.is_empty());
    }
}
