//! Fetches secrets and configs.

use crate::render::secret_or_config::Listed;
use tonic::Code;
use weft_archive::Outline;
use weft_client::in_use::Versions;
use weft_client::{Client, Control};
use weft_proto::object::SecretOrConfig;
use weft_proto::spec::{FileRef, SecretOrConfigKind};
use weft_proto::wire;

/// Fetches a secret or config, or all with an empty target, with the services that use them.
pub(crate) async fn secrets_or_configs(
    client: &Client,
    kind: SecretOrConfigKind,
    target: &str,
) -> anyhow::Result<Vec<(SecretOrConfig, Vec<String>)>> {
    let found = secrets_or_configs_in_use(client, kind, target).await?;
    Ok(found.into_iter().map(|listed| (listed.stored, listed.used_by)).collect())
}

/// Like [`secrets_or_configs`], with the versions that the services use.
pub(crate) async fn secrets_or_configs_in_use(
    client: &Client,
    kind: SecretOrConfigKind,
    target: &str,
) -> anyhow::Result<Vec<Listed>> {
    let request =
        wire::ListMaterialsRequest { target: target.to_owned(), read: client.read_options() };
    let response = match kind {
        SecretOrConfigKind::Secret => client.read(&request, Control::list_secrets).await?,
        SecretOrConfigKind::Config => client.read(&request, Control::list_configs).await?,
    };
    client.report_revision(response.shown.as_ref());
    let mut found = Vec::new();
    for listing in response.materials {
        let versions = Versions::of(&listing);
        let stored = SecretOrConfig::try_from(listing.material.unwrap_or_default())?;
        found.push(Listed { stored, used_by: listing.used_by, versions });
    }
    Ok(found)
}

/// Fetches the names in a file tree. `None` if it has just been removed, or the manager is too old.
pub(crate) async fn tree_outline(
    client: &Client,
    tree: &FileRef,
) -> anyhow::Result<Option<Outline>> {
    let request = wire::GetTreeOutlineRequest {
        kind: wire::MaterialKind::from(tree.kind).into(),
        target: tree.secret_or_config.to_string(),
        version: tree.version,
    };
    match client.send(&request, Control::get_tree_outline).await {
        Ok(response) => Ok(response.outline.map(Outline::from)),
        Err(error) if matches!(error.code(), Code::NotFound | Code::Unimplemented) => Ok(None),
        Err(error) => Err(error.into()),
    }
}
