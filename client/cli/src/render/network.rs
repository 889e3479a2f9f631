//! Formats networks.

use crate::render::{table, time};
use ipnet::IpNet;
use serde::Serialize;
use weft_proto::object::Network;
use weft_proto::spec::Labels;
use weft_proto::subnets::Subnets;
use weft_proto::{Name, NetworkId};

/// Network in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct NetworkRow {
    pub(crate) id: NetworkId,
    pub(crate) name: Name,
    pub(crate) driver: &'static str,
    pub(crate) subnet: String,
    pub(crate) subnet6: Option<String>,
    pub(crate) added_subnets: Vec<String>,
    pub(crate) vni: u32,
    pub(crate) internal: bool,
    pub(crate) attachable: bool,
    pub(crate) encrypted: bool,
    pub(crate) labels: Labels,
    /// Show the ID in full.
    #[serde(skip)]
    pub(crate) whole: bool,
}

/// Converts networks to rows, by name.
pub(crate) fn rows(networks: &[Network]) -> Vec<NetworkRow> {
    let mut rows: Vec<NetworkRow> = networks.iter().map(row).collect();
    rows.sort_by(|a, b| a.name.cmp(&b.name));
    rows
}

fn row(network: &Network) -> NetworkRow {
    NetworkRow {
        id: network.id,
        name: network.spec.name.clone(),
        driver: "overlay",
        subnet: network.subnet.to_string(),
        subnet6: network.subnet6.map(|net| net.to_string()),
        added_subnets: network.added_subnets.iter().map(ToString::to_string).collect(),
        vni: network.vni.get(),
        internal: network.spec.internal,
        attachable: network.spec.attachable,
        encrypted: network.spec.encrypted,
        labels: network.spec.labels.clone(),
        whole: false,
    }
}

/// Formats the table.
pub(crate) fn table(rows: &[NetworkRow]) -> String {
    let header = ["ID", "NAME", "DRIVER", "SUBNET", "IPV6 SUBNET", "VNI", "INTERNAL", "ENCRYPTED"];
    let line = |row: &NetworkRow| {
        [
            table::id(row.id.as_str(), row.whole),
            row.name.to_string(),
            row.driver.to_owned(),
            match row.added_subnets.len() {
                0 => row.subnet.clone(),
                more => format!("{} +{more}", row.subnet),
            },
            row.subnet6.clone().unwrap_or_else(|| "-".to_owned()),
            row.vni.to_string(),
            yes(row.internal),
            yes(row.encrypted),
        ]
    };
    table::table(header, rows.iter().map(line))
}

/// Formats all details of a network.
pub(crate) fn inspect(network: &Network) -> String {
    let labels = network.spec.labels.iter().map(|(key, value)| format!("{key}={value}"));
    let with_added = |first| {
        let subnets = Subnets { first, ..network.subnets() }.allocated();
        subnets.map(|subnet| subnet.to_string()).collect::<Vec<_>>().join(", ")
    };
    let given = network.spec.ip_range.map_or(network.subnet, IpNet::V4);
    let reserved = network.spec.reserved.iter().map(|(addr, name)| format!("{addr} ({name})"));
    table::pairs(&[
        ("ID", network.id.to_string()),
        ("Name", network.spec.name.to_string()),
        ("Created", time::rfc3339(network.meta.created_at)),
        ("Driver", "overlay".to_owned()),
        ("Subnet", with_added(network.subnet)),
        ("IPv6 subnet", network.subnet6.map_or_else(|| "none".to_owned(), |net| net.to_string())),
        ("Allocated from", with_added(given)),
        ("Reserved", reserved.collect::<Vec<_>>().join(", ")),
        ("VNI", network.vni.get().to_string()),
        ("Internal", yes(network.spec.internal)),
        ("Attachable", yes(network.spec.attachable)),
        ("Encrypted", yes(network.spec.encrypted)),
        ("Labels", labels.collect::<Vec<_>>().join(", ")),
    ])
}

fn yes(value: bool) -> String {
    if value { "yes" } else { "no" }.to_owned()
}
