//! Fetches the images that the managers store.

use weft_client::{Client, Control, RequestError};
use weft_proto::wire;

/// Lists them, with the number of managers and the architectures of the nodes.
pub(crate) async fn images(client: &Client) -> Result<wire::ListImagesResponse, RequestError> {
    client.read(&wire::ListImagesRequest {}, Control::list_images).await
}
