//! `weft volume ls --disks`.

use crate::output::filter::{Attribute, FilterKey};
use crate::output::row_format::DisplayFields;
use crate::output::{ListArgs, Row};
use crate::render::volume_size::{DiskRow, disk_rows, disks};
use weft_client::terminal_text::one_line;
use weft_client::{Client, Control, STALE};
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
    if sizes.disks.is_empty() && sizes.silent.is_empty() {
        eprintln!("{}", one_line(&why_none(client).await?));
    }
    Ok(())
}

/// Explains a list without disks, although no node has failed to answer.
async fn why_none(client: &Client) -> anyhow::Result<String> {
    // Its response names the stack that the caller is limited to.
    let request = wire::ListServicesRequest { target: String::new(), read: STALE };
    let stack = client.read(&request, Control::list_services).await?.stack;
    Ok(if stack.is_empty() {
        "No node has measured a volume or a bind mount. For all disks, run: weft stats --nodes"
            .to_owned()
    } else {
        format!(
            "Users of stack {stack} do not see the disks of nodes. For the sizes of its volumes, run: weft volume ls"
        )
    })
}
