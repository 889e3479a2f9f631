//! Fetches secrets and configs.

use weft_client::{Client, RequestError};
use weft_proto::object::SecretOrConfig;
use weft_proto::spec::SecretOrConfigKind;
use weft_proto::wire;

/// Fetches a secret or config, or all with an empty target, with the services that use them.
pub(crate) async fn secrets_or_configs(
    client: &Client,
    kind: SecretOrConfigKind,
    target: &str,
) -> anyhow::Result<Vec<(SecretOrConfig, Vec<String>)>> {
    let request =
        wire::ListMaterialsRequest { target: target.to_owned(), read: client.read_options() };
    let mut control = client.control();
    let response = match kind {
        SecretOrConfigKind::Secret => control.list_secrets(request).await,
        SecretOrConfigKind::Config => control.list_configs(request).await,
    };
    let response = response.map_err(RequestError::from)?.into_inner();
    client.report_revision(response.shown.as_ref());
    let mut found = Vec::new();
    for listing in response.materials {
        let secret_or_config = SecretOrConfig::try_from(listing.material.unwrap_or_default())?;
        found.push((secret_or_config, listing.used_by));
    }
    Ok(found)
}
