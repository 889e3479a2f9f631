//! Handles a service's image: sends registry credentials, and warns if nodes may run different
//! versions.

use crate::command::registry;
use anyhow::bail;
use weft_client::Client;
use weft_proto::spec::{Image, PullPolicy};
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

/// Warns if no manager could resolve the image's digest, unless one of the manager's `warnings`
/// gives the reason. Also says where it comes from, if that is no registry. `before` is the image that it replaces.
pub(super) fn warn_if_unresolved(
    image: Option<&Image>,
    before: Option<&Image>,
    warnings: &[String],
) {
    let changed = image.filter(|_| image != before);
    let unexplained = changed.filter(|image| !is_explained(image, warnings));
    if let Some(warning) = unexplained.and_then(unresolved_warning) {
        eprintln!("Warning: {warning}");
    }
    let is_new = |image: &&Image| {
        before.is_none_or(|it| (&it.reference, &it.digest) != (&image.reference, &image.digest))
    };
    if let Some(note) = image.filter(is_new).and_then(source_note) {
        eprintln!("{note}");
    }
}

/// Says that a pushed image hides the registry's, or how to push one that no registry has.
fn source_note(image: &Image) -> Option<String> {
    let reference = &image.reference;
    match (&image.digest, image.stored) {
        (Some(digest), Some(_)) => Some(format!(
            "Using the {reference} that was pushed to the cluster ({}).",
            digest.short()
        )),
        (None, _) if image.pull != PullPolicy::Never => Some(format!(
            "If you built it on this machine, run \"weft image push {reference}\", and then \"weft \
             service update --image {reference}\" for this service."
        )),
        _ => None,
    }
}

fn is_explained(image: &Image, warnings: &[String]) -> bool {
    let reference = &image.reference;
    let names = [format!("image {reference}"), format!("registry {}", reference.registry())];
    warnings.iter().any(|warning| names.iter().all(|name| warning.contains(name)))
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
