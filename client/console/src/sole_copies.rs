//! Finds the volumes whose data would be lost with a node. Pure.

use std::collections::BTreeMap;
use weft_proto::object::Content;
use weft_proto::wire;

/// Names of volumes, by the ID of the only node that has their current data.
pub(crate) type SoleCopies<'a> = BTreeMap<&'a str, Vec<&'a str>>;

/// Reads the nodes' last reports. Volumes that tasks have used come first.
pub(crate) fn find(nodes: &[wire::Node]) -> SoleCopies<'_> {
    let mut by_name: BTreeMap<&str, Vec<(&str, &wire::DataCopy)>> = BTreeMap::new();
    for node in nodes {
        let report = node.description.as_ref().and_then(|description| description.data.as_ref());
        for copy in report.into_iter().flat_map(|report| &report.copies) {
            // A path is the source of a bind mount.
            if copy.content == Content::Data.name() && !copy.source.starts_with('/') {
                by_name.entry(&copy.source).or_default().push((node.id.as_str(), copy));
            }
        }
    }
    let mut sole: Vec<(&str, &wire::DataCopy)> = Vec::new();
    for copies in by_name.values() {
        let mut newest: BTreeMap<&str, u64> = BTreeMap::new();
        for used in copies.iter().flat_map(|(_, copy)| &copy.replicas) {
            let epoch = newest.entry(&used.replica).or_default();
            *epoch = used.epoch.max(*epoch);
        }
        // Each replica has data of its own, and older copies of that cannot stand in for it.
        let is_current =
            |used: &wire::ReplicaEpoch| newest.get(used.replica.as_str()) == Some(&used.epoch);
        sole.extend(
            copies
                .iter()
                .copied()
                .filter(|(_, copy)| copies.len() == 1 || copy.replicas.iter().any(is_current)),
        );
    }
    sole.sort_by_key(|(_, copy)| copy.replicas.is_empty());
    let mut found = SoleCopies::new();
    for (node, copy) in sole {
        found.entry(node).or_default().push(copy.source.as_str());
    }
    found
}
