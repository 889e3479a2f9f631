//! Formats volumes.

use crate::render::{table, time};
use serde::Serialize;
use weft_proto::convert::ConvertError;
use weft_proto::object::Volume;
use weft_proto::spec::Labels;
use weft_proto::time::Timestamp;
use weft_proto::{NodeId, VolumeId, wire};

/// Volume in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct VolumeRow {
    pub(crate) name: String,
    pub(crate) id: VolumeId,
    pub(crate) driver: String,
    pub(crate) options: Labels,
    pub(crate) labels: Labels,
    pub(crate) created_at: Timestamp,
    /// `local` if the data is stored on the nodes' disks; `global` if all nodes can reach it.
    pub(crate) scope: &'static str,
    /// The slot that owns the volume, for a per-task volume.
    pub(crate) slot: Option<String>,
    pub(crate) nodes: Vec<VolumeNode>,
    pub(crate) used_by: Vec<String>,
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
    let volume = Volume::try_from(listing.volume.unwrap_or_default())?;
    let scope = if volume.is_kept_by_node() { "local" } else { "global" };
    let mut nodes: Vec<VolumeNode> = volume
        .copies
        .keys()
        .zip(listing.hostnames)
        .map(|(id, hostname)| VolumeNode { hostname, id: *id })
        .collect();
    nodes.sort_by(|a, b| a.hostname.cmp(&b.hostname));
    Ok(VolumeRow {
        id: volume.id,
        driver: volume.spec.driver().to_owned(),
        created_at: volume.meta.created_at,
        scope,
        nodes,
        used_by: listing.users,
        slot: volume.slot,
        name: volume.spec.name,
        options: volume.spec.options,
        labels: volume.spec.labels,
    })
}

/// Formats the table.
pub(crate) fn table(rows: &[VolumeRow]) -> String {
    let line = |row: &VolumeRow| {
        [row.name.clone(), row.driver.clone(), or_none(&hostnames(row)), or_none(&row.used_by)]
    };
    let header = ["VOLUME NAME", "DRIVER", "NODES", "USED BY"];
    table::table(header, rows.iter().map(line))
}

/// Formats all details of a volume.
pub(crate) fn inspect(row: &VolumeRow) -> String {
    let pairs = |labels: &Labels| {
        labels.iter().map(|(key, value)| format!("{key}={value}")).collect::<Vec<_>>().join(", ")
    };
    table::pairs(&[
        ("Name", row.name.clone()),
        ("ID", row.id.to_string()),
        ("Created", time::rfc3339(row.created_at)),
        ("Driver", row.driver.clone()),
        ("Options", pairs(&row.options)),
        ("Nodes", hostnames(row).join(", ")),
        ("Used by", row.used_by.join(", ")),
        ("Slot", row.slot.clone().unwrap_or_default()),
        ("Labels", pairs(&row.labels)),
    ])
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
        let listing = |name: &str, nodes: &[&str], users: &[&str]| wire::VolumeListing {
            volume: Some(wire::Volume {
                id: VolumeId::from_entropy(1).to_string(),
                spec: Some(wire::VolumeSpec {
                    name: name.to_owned(),
                    ..wire::VolumeSpec::default()
                }),
                copies: nodes
                    .iter()
                    .map(|_| wire::VolumeCopy { node_id: node.clone(), slots: Vec::new() })
                    .collect(),
                ..wire::Volume::default()
            }),
            hostnames: nodes.iter().map(|name| (*name).to_owned()).collect(),
            users: users.iter().map(|name| (*name).to_owned()).collect(),
        };
        let rows = [listing("db", &["n2"], &["service db"]), listing("new", &[], &[])];
        let rows: Vec<VolumeRow> = rows.map(|one| row(one).unwrap()).into();
        assert_eq!(
            table(&rows),
            "VOLUME NAME   DRIVER   NODES   USED BY\n\
             db            local    n2      service db\n\
             new           local    -       -"
        );
        assert!(inspect(&rows[0]).contains("Nodes:    n2\n"));
    }
}
