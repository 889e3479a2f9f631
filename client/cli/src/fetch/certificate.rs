//! Fetches the certificates of HTTP routes.

use anyhow::Context as _;
use weft_client::{Client, Control};
use weft_proto::wire;

/// Fetches each host name with its certificate; `None` if the manager is too old to list them.
pub(crate) async fn certificates(
    client: &Client,
) -> anyhow::Result<Option<Vec<wire::HostCertificate>>> {
    let request = wire::ListCertificatesRequest { read: client.read_options() };
    let list = |mut control: Control| async move { control.list_certificates(request).await };
    match client.retry(list).await {
        Ok(response) => Ok(Some(response.certificates)),
        Err(error) if error.is_unimplemented() => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Like [`certificates`], for commands that cannot do without.
pub(crate) async fn required_certificates(
    client: &Client,
) -> anyhow::Result<Vec<wire::HostCertificate>> {
    let older = "this manager runs an older release, which does not support this: upgrade it first";
    certificates(client).await?.context(older)
}
