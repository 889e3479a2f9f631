//! Handles a service's image: sends registry credentials, and warns if nodes may run different
//! versions.

use crate::command::registry;
use anyhow::bail;
use weft_client::{Client, service_change};
use weft_proto::spec::Image;
use weft_proto::wire;

/// Adds the user's credentials for the image's registry to a spec, if `asked`.
///
/// # Errors
/// The service has no image, or the user has no credentials.
pub(super) async fn attach_login(
    client: &Client,
    spec: &mut wire::ServiceSpec,
    asked: bool,
) -> anyhow::Result<()> {
    if !asked {
        return Ok(());
    }
    if spec.task.as_ref().is_none_or(|task| task.image.is_none()) {
        bail!("--with-registry-auth is for images: specify one with --image");
    }
    if let Some(registry) = registry::attach_logins(client, vec![spec]).await?.first() {
        bail!(
            "you are not logged in to {registry}: run \"docker login {registry}\", or \"weft \
             registry login {registry}\" without --with-registry-auth"
        );
    }
    Ok(())
}

/// Warns if nodes may run different versions of the image, and says where it comes from. `before`
/// is the image that it replaces.
pub(super) fn warn_if_unresolved(image: Option<&Image>, before: Option<&Image>, refused: bool) {
    for note in service_change::image_notes(image, before, refused) {
        eprintln!("{note}");
    }
}
