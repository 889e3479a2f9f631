//! Converts the nodes' reports about their data, and users' choices between copies. Reading drops
//! what is invalid, as for the rest of a node's description.

use crate::object::{Content, DataChoice, DataCopy, DataEpoch, DataReport, Replica};
use crate::spec::DataSource;
use crate::time::Timestamp;
use crate::wire;
use std::collections::BTreeMap;

impl From<&DataReport> for wire::DataReport {
    fn from(report: &DataReport) -> Self {
        let copies = report.copies.iter().map(|(source, copy)| wire::DataCopy {
            source: source.to_string(),
            content: copy.content.name().to_owned(),
            replicas: wire_replicas(&copy.replicas),
            in_use: copy.in_use,
            modified_ms: copy.modified.map_or(0, Timestamp::as_millis),
            choice: copy.choice,
        });
        wire::DataReport { number: report.number, copies: copies.collect() }
    }
}

impl From<wire::DataReport> for DataReport {
    fn from(wire: wire::DataReport) -> Self {
        let copies = wire.copies.into_iter().filter_map(|copy| {
            let known = Content::ALL.into_iter().find(|known| known.name() == copy.content);
            let read = DataCopy {
                // Content of a later release's kind may be somebody's data.
                content: known.unwrap_or(Content::Data),
                replicas: read_replicas(copy.replicas),
                in_use: copy.in_use,
                modified: (copy.modified_ms != 0).then(|| Timestamp::from_millis(copy.modified_ms)),
                choice: copy.choice,
            };
            Some((copy.source.parse().ok()?, read))
        });
        DataReport { number: wire.number, copies: copies.collect() }
    }
}

/// Converts choices to their wire form.
pub fn wire_choices(choices: &BTreeMap<DataSource, DataChoice>) -> Vec<wire::DataChoice> {
    choices
        .iter()
        .map(|(source, choice)| wire::DataChoice {
            source: source.to_string(),
            id: choice.id,
            replicas: wire_replicas(&choice.replicas),
        })
        .collect()
}

/// Reads choices from their wire form.
pub fn read_choices(wire: Vec<wire::DataChoice>) -> BTreeMap<DataSource, DataChoice> {
    wire.into_iter()
        .filter_map(|choice| {
            let read = DataChoice { id: choice.id, replicas: read_replicas(choice.replicas) };
            Some((choice.source.parse().ok()?, read))
        })
        .collect()
}

fn wire_replicas(replicas: &BTreeMap<Replica, DataEpoch>) -> Vec<wire::ReplicaEpoch> {
    replicas
        .iter()
        .map(|(replica, epoch)| wire::ReplicaEpoch { replica: replica.to_string(), epoch: epoch.0 })
        .collect()
}

fn read_replicas(wire: Vec<wire::ReplicaEpoch>) -> BTreeMap<Replica, DataEpoch> {
    wire.into_iter()
        .filter_map(|one| Some((one.replica.try_into().ok()?, DataEpoch(one.epoch))))
        .collect()
}
