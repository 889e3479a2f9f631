//! `weft volume ls --disks`.

use crate::output::filter::{Attribute, FilterKey};
use crate::output::row_format::DisplayFields;
use crate::output::{ListArgs, Row};
use crate::render::volume_size::{DiskRow, disk_rows, disks};
use weft_client::terminal_text::one_line;
use weft_client::{Client, Control};
use weft_proto::time::Timestamp;
use weft_proto::wire;

impl Row for DiskRow {
    const FILTERS: &'static [FilterKey] = &[("node", &[])];

    fn id(&self) -> &str {
        &self.path
    }

    fn attribute(&self, _key: &str) -> Attribute<'_> {
        Attribute::Equal(vec![self.node.as_str(), self.node_id.as_str()])
    }

    fn expand(&mut self) {}

    fn shown(&self) -> DisplayFields {
        Vec::new()
    }
}

pub(super) async fn ls(client: &Client, list: ListArgs, now: Timestamp) -> anyhow::Result<()> {
    let request = wire::GetVolumeSizesRequest::default();
    let sizes = client.read(&request, Control::get_volume_sizes).await?;
    list.print(disk_rows(&sizes), |rows| disks(rows, now))?;
    for node in &sizes.silent {
        let line = format!("no measurements from node {}: {}", node.hostname, node.reason);
        eprintln!("weft: {}", one_line(&line));
    }
    Ok(())
}
