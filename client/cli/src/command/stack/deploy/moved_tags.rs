//! Decides when a deployment resolves an image again, and reports tags that have moved when it does
//! not.

use crate::command::stack::deploy::args::ResolveImage;
use crate::command::stack::deploy::deployment::Deployment;
use futures::{StreamExt, stream};
use weft_proto::object::Service;
use weft_proto::spec::{Image, PullPolicy};
use weft_proto::wire;

/// Maximum number of concurrent queries; each may wait seconds for an unreachable registry.
const MAX_CONCURRENT_QUERIES: usize = 8;

impl Deployment<'_> {
    /// Checks whether a service gets the image that its tag names now.
    pub(super) fn follows_tag(&self, spec: &wire::ServiceSpec) -> bool {
        let image = spec.task.as_ref().and_then(|task| task.image.as_ref());
        // This deployment has built it.
        let is_pinned = image.is_some_and(|image| !image.digest.is_empty());
        !is_pinned
            && (self.args.resolve_image == ResolveImage::Always
                || image.is_some_and(|image| image.pull() == wire::PullPolicy::Always))
    }

    /// Returns the service's image and the new digest, if its tag names another one now. An
    /// unreachable registry must not fail the deployment.
    pub(super) async fn moved_image<'s>(
        &self,
        service: &'s Service,
    ) -> Option<(&'s Image, String)> {
        let image = service.spec.task.image.as_ref().filter(|image| has_tag(image))?;
        let running = image.digest.as_ref()?.to_string();
        let request =
            wire::ResolveServiceImageRequest { target: service.id.to_string(), spec: None };
        let response = self.requests.client.control().resolve_service_image(request).await.ok()?;
        let digest = response.into_inner().digest;
        (!digest.is_empty() && digest != running).then_some((image, digest))
    }

    /// Warns of the services that keep an image whose tag has moved; returns whether there are any.
    pub(super) async fn moved_tags(&self, pinned: &[Service]) -> bool {
        let moved: Vec<_> = stream::iter(pinned)
            .map(|service| async move { (service, self.moved_image(service).await) })
            .buffered(MAX_CONCURRENT_QUERIES)
            .collect()
            .await;
        for (service, image) in &moved {
            let Some((image, digest)) = image else { continue };
            let failed = if was_rolled_back_from(service, digest) {
                "the new one was rolled back; to try it again"
            } else {
                "to roll out the new one"
            };
            eprintln!(
                "weft: the tag {} has moved, and service {} keeps its earlier image: {failed}, \
                 deploy with --resolve-image always, or set pull_policy: always",
                image.reference, service.spec.name
            );
        }
        moved.iter().any(|(_, image)| image.is_some())
    }
}

fn was_rolled_back_from(service: &Service, digest: &str) -> bool {
    let tried = service.followed.iter().filter_map(|followed| followed.digest.as_ref());
    let is_rollback = service.update.as_ref().is_some_and(|update| update.state.is_rollback());
    let previous = service.previous.iter().filter_map(|it| it.task.image.as_ref()?.digest.as_ref());
    is_rollback && tried.chain(previous).any(|old| old.as_str() == digest)
}

/// Checks whether a registry decides which image is meant.
fn has_tag(image: &Image) -> bool {
    image.reference.digest().is_none() && image.pull != PullPolicy::Never
}
