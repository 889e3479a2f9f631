//! Sends the user's own registry credentials with services, for `--with-registry-auth`.

use crate::command::registry::docker_credentials;
use crate::{environment, output};
use std::collections::BTreeMap;
use tonic::Response;
use weft_client::{Client, registry_login};
use weft_proto::spec::ImageRef;
use weft_proto::wire;

/// Adds the user's credentials to the images of these specs, which makes them the logins of their
/// services. Returns the registries that the user is not logged in to.
///
/// # Errors
/// Credentials cannot be read, or the cluster is unreachable.
pub(crate) async fn attach(
    client: &Client,
    specs: Vec<&mut wire::ServiceSpec>,
) -> anyhow::Result<Vec<String>> {
    let mut by_registry: BTreeMap<String, Vec<&mut wire::Image>> = BTreeMap::new();
    for image in specs.into_iter().filter_map(|spec| spec.task.as_mut()?.image.as_mut()) {
        let reference: ImageRef = image.reference.parse()?;
        by_registry.entry(reference.registry().to_owned()).or_default().push(image);
    }
    let older = |control| async { registry_login::older_node(control).await.map(Response::new) };
    let older = client.retry(older).await?;
    let mut missing = Vec::new();
    for (registry, images) in by_registry {
        let found = docker_credentials::find(&environment::credential_files(), &registry.parse()?)?;
        match (found, &older) {
            (None, _) => missing.push(registry),
            (Some(credentials), None) => {
                for image in images {
                    image.login = Some(credentials.clone().into());
                }
            }
            (Some(credentials), Some(node)) => {
                let (registry, credentials) = (&registry, &credentials);
                let store = |control| async move {
                    let stored = registry_login::store_shared(control, registry, credentials).await;
                    stored.map(Response::new)
                };
                client.retry(store).await?;
                output::warnings(&[registry_login::shared_warning(registry, node)]);
            }
        }
    }
    Ok(missing)
}
