//! `weft volume ls --removed`.

use crate::output::filter::{Attribute, FilterKey};
use crate::output::row_format::DisplayFields;
use crate::output::{ListArgs, Row};
use crate::render::{table, time};
use serde::Serialize;
use weft_client::{Client, Control};
use weft_proto::object::RemovedCopy;
use weft_proto::spec::{Labels, stack_of};
use weft_proto::time::Timestamp;
use weft_proto::wire;

/// A copy of a removed volume. The keys of its JSON are stable.
#[derive(Clone, Debug, Serialize)]
struct RemovedRow {
    /// What `weft volume restore` and `weft volume rm` take.
    name: String,
    node: String,
    removed_at: Timestamp,
    /// It has the data that tasks used last.
    current: bool,
    labels: Labels,
}

impl Row for RemovedRow {
    const FILTERS: &'static [FilterKey] = &[("label", &[]), ("name", &[]), ("node", &[])];

    fn id(&self) -> &str {
        &self.name
    }

    fn attribute(&self, key: &str) -> Attribute<'_> {
        match key {
            "name" => Attribute::Contains(&self.name),
            "node" => Attribute::Equal(vec![&self.node]),
            _ => Attribute::Labels(&self.labels),
        }
    }

    fn expand(&mut self) {}

    fn shown(&self) -> DisplayFields {
        Vec::new()
    }
}

pub(super) async fn ls(client: &Client, list: ListArgs, now: Timestamp) -> anyhow::Result<()> {
    let read = client.read_options();
    let request = wire::ListVolumesRequest { target: String::new(), all: true, read };
    let response = client.read(&request, Control::list_volumes).await?;
    let mut rows = Vec::new();
    for listing in response.removed {
        let copy = RemovedCopy::from(listing.copy.unwrap_or_default());
        rows.push(RemovedRow {
            name: copy.volume.reference(),
            node: listing.hostname,
            removed_at: copy.volume.at,
            current: copy.is_current(),
            labels: copy.volume.labels,
        });
    }
    let line = |row: &RemovedRow| {
        [
            row.name.clone(),
            stack_of(&row.labels).unwrap_or("-").to_owned(),
            row.node.clone(),
            if row.current { "current" } else { "older" }.to_owned(),
            time::ago(now, row.removed_at),
        ]
    };
    let header = ["NAME", "STACK", "NODE", "COPY", "REMOVED"];
    list.print(rows, |rows| table::table(header, rows.iter().map(line)))
}
