//! Fetches cluster settings.

use weft_client::{Client, RequestError};
use weft_proto::object::HttpSettings;
use weft_proto::wire;

/// Fetches the HTTP routing settings; `None` for users who are restricted to a stack.
pub(crate) async fn http_settings(client: &Client) -> anyhow::Result<Option<HttpSettings>> {
    let request = wire::GetClusterRequest { read: client.read_options() };
    match client.control().get_cluster(request).await {
        Ok(answer) => {
            let settings = answer.into_inner().settings.unwrap_or_default();
            Ok(Some(settings.http.unwrap_or_default().try_into()?))
        }
        Err(status) => match RequestError::from(status) {
            refused if refused.is_denied() => Ok(None),
            refused => Err(refused.into()),
        },
    }
}
