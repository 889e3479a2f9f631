//! Fetches volumes.

use crate::render::volume::{VolumeRow, row};
use crate::render::volume_size::Size;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::time::timeout;
use weft_client::{Client, Control};
use weft_proto::wire;

/// How long a list waits for sizes. The manager waits a second for the nodes.
const SIZES_TIMEOUT: Duration = Duration::from_secs(5);

/// Fetches a volume, or all with an empty target, including those that only nodes know of.
pub(crate) async fn volumes(client: &Client, target: &str) -> anyhow::Result<Vec<VolumeRow>> {
    let request = wire::ListVolumesRequest {
        target: target.to_owned(),
        all: true,
        read: client.read_options(),
    };
    let response = client.read(&request, Control::list_volumes).await?;
    client.report_revision(response.shown.as_ref());
    Ok(response.volumes.into_iter().map(row).collect::<Result<_, _>>()?)
}

/// Adds the sizes to the `rows` of a target. If that fails they are unknown, since the rest is useful too.
pub(crate) async fn add_sizes(client: &Client, target: &str, rows: &mut [VolumeRow]) {
    if rows.iter().all(|row| row.copies.is_empty()) {
        return;
    }
    let request = wire::GetVolumeSizesRequest { target: target.to_owned(), range_seconds: 0 };
    let asked = client.read(&request, Control::get_volume_sizes);
    let (sizes, failure) = match timeout(SIZES_TIMEOUT, asked).await {
        Ok(Ok(sizes)) => (sizes.copies, None),
        Ok(Err(error)) => (Vec::new(), Some(format!("the manager reports no sizes: {error}"))),
        Err(_) => (Vec::new(), Some("the manager did not respond".to_owned())),
    };
    let by_copy: BTreeMap<(&str, &str), &wire::CopySize> =
        sizes.iter().map(|size| ((size.source.as_str(), size.node_id.as_str()), size)).collect();
    for row in rows {
        for copy in &mut row.copies {
            let found = by_copy.get(&(row.name.as_str(), copy.node_id.as_str()));
            let size = found.map(|size| Size::from(*size));
            copy.size = size.or_else(|| failure.as_deref().map(Size::unknown));
        }
    }
}
