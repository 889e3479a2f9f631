//! Fetches the images that the managers store.

use weft_client::{Client, RequestError};
use weft_proto::wire;

/// Lists them, with the number of managers and the architectures of the nodes.
pub(crate) async fn images(client: &Client) -> Result<wire::ListImagesResponse, RequestError> {
    match client.control().list_images(wire::ListImagesRequest {}).await {
        Ok(response) => Ok(response.into_inner()),
        Err(status) => Err(client.older_manager(status).await),
    }
}
