//! Fetches cluster settings.

use weft_client::{Client, Control};
use weft_proto::object::HttpSettings;
use weft_proto::wire;

/// Fetches the cluster's name, by a call that is open to the users of a stack and needs no quorum.
pub(crate) async fn cluster_name(client: &Client) -> Option<String> {
    let request = wire::ListProblemsRequest::default();
    let name = client.control().list_problems(request).await.ok()?.into_inner().cluster_name;
    Some(name).filter(|name| !name.is_empty())
}

/// Fetches the HTTP routing settings; `None` for users who are restricted to a stack.
pub(crate) async fn http_settings(client: &Client) -> anyhow::Result<Option<HttpSettings>> {
    let request = wire::GetClusterRequest { read: client.read_options() };
    match client.read(&request, Control::get_cluster).await {
        Ok(response) => {
            let settings = response.settings.unwrap_or_default();
            Ok(Some(settings.http.unwrap_or_default().try_into()?))
        }
        Err(error) if error.is_denied() => Ok(None),
        Err(error) => Err(error.into()),
    }
}
