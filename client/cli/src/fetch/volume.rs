//! Fetches volumes.

use crate::render::volume::{VolumeRow, row};
use weft_client::{Client, Control};
use weft_proto::wire;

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
