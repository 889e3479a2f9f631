//! Handles a service's image: sends registry credentials, and warns if nodes may run different
//! versions.

use crate::cli_context::CliContext;
use crate::command::registry;
use anyhow::Context as _;
use weft_client::Client;
use weft_proto::spec::{Image, PullPolicy};
use weft_proto::wire;

/// Stores the user's credentials for the image's registry in the cluster, if `asked`.
///
/// # Errors
/// The service has no image, or the user has no credentials.
pub(super) async fn send_credentials(
    context: &CliContext,
    client: &Client,
    spec: &wire::ServiceSpec,
    asked: bool,
) -> anyhow::Result<()> {
    if !asked {
        return Ok(());
    }
    let image = spec
        .task
        .as_ref()
        .and_then(|task| task.image.as_ref())
        .context("--with-registry-auth is for images: specify one with --image")?;
    registry::send_credentials(context, client, &image.reference.parse()?).await
}

/// Warns if no manager could resolve the image's digest. `before` is the image that it replaces.
pub(super) fn warn_if_unresolved(image: Option<&Image>, before: Option<&Image>) {
    if let Some(warning) = image.filter(|_| image != before).and_then(unresolved_warning) {
        eprintln!("Warning: {warning}");
    }
}

fn unresolved_warning(image: &Image) -> Option<String> {
    let reference = &image.reference;
    let known = image.digest.is_some() || reference.digest().is_some();
    (!known && image.pull != PullPolicy::Never).then(|| {
        format!(
            "the registry {} did not return a digest for {reference}: each node resolves this \
             name on its own, so nodes may run different versions; \"weft service update \
             --force\" retries the lookup",
            reference.registry()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_image_without_a_digest_may_differ_between_nodes() {
        let digest = format!("sha256:{}", "0".repeat(64));
        let mut image = Image::of("r.example/a:1".parse().unwrap());
        assert!(unresolved_warning(&image).unwrap().contains("r.example/a:1"));
        image.pull = PullPolicy::Never;
        assert_eq!(unresolved_warning(&image), None);
        image.pull = PullPolicy::Missing;
        image.digest = digest.parse().ok();
        assert_eq!(unresolved_warning(&image), None);
        let exact = Image::of(format!("a@{digest}").parse().unwrap());
        assert_eq!(unresolved_warning(&exact), None);
    }
}
