//! Resolves the digest of an image when a service is written, so that all nodes run the same image,
//! and a rollback returns to the old one.

use crate::api::control_service::ControlService;
use crate::api::lookup;
use crate::request_context::Scope;
use crate::store::{Claim, State};
use std::fmt;
use weft_proto::object::{Data, ObjectKey};
use weft_proto::spec::{
    Digest, Image, ImageRef, PullPolicy, SecretOrConfigKind, ServiceSpec, TaskSpec,
};
use weft_proto::wire;

/// An image as its registry describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundImage {
    /// Current digest.
    pub digest: Digest,
    /// Supported architectures, such as `amd64`; empty if unknown.
    pub processors: Vec<String>,
}

/// Queries image registries.
#[tonic::async_trait]
pub trait ImageRegistries: fmt::Debug + Send + Sync {
    /// Returns the current digest of an image; `None` if the registry does not provide it.
    async fn digest(&self, image: &ImageRef, login: Option<Data>) -> Option<Digest>;

    /// Returns the digest and architectures of an image; `None` if the registry does not provide
    /// them.
    async fn find(&self, image: &ImageRef, login: Option<Data>) -> Option<FoundImage> {
        let digest = self.digest(image, login).await?;
        let processors = Vec::new();
        Some(FoundImage { digest, processors })
    }
}

/// Returns the service's image if its digest must be resolved. An existing digest is kept, so that
/// unrelated updates do not change the image.
pub(super) fn unresolved(spec: &mut wire::ServiceSpec) -> Option<(&mut wire::Image, ImageRef)> {
    let image = spec.task.as_mut()?.image.as_mut()?;
    let here = image.pull() == wire::PullPolicy::Never;
    let reference: ImageRef = image.reference.parse().ok()?;
    let known = !image.digest.is_empty() || reference.digest().is_some();
    if here || known {
        return None;
    }
    // These belong to the previous image.
    image.processors.clear();
    Some((image, reference))
}

/// Keeps an image's previous digest if it could not be resolved now: an unreachable registry must
/// not restart tasks.
pub(super) fn keep_digest(spec: &mut ServiceSpec, old: &ServiceSpec) {
    let (Some(image), Some(before)) = (&spec.task.image, &old.task.image) else {
        return;
    };
    let same = image.reference == before.reference && image.pull != PullPolicy::Never;
    if !same || image.digest.is_some() || before.digest.is_none() {
        return;
    }
    let image = Image {
        digest: before.digest.clone(),
        processors: before.processors.clone(),
        ..image.clone()
    };
    let task = TaskSpec { image: Some(image), ..TaskSpec::clone(&spec.task) };
    spec.task = task.into();
}

/// Returns the cluster's credentials for the registry of an image.
pub(super) fn login(state: &State, image: &ImageRef) -> Option<Data> {
    let claim = Claim::SecretOrConfigName(SecretOrConfigKind::Secret, image.login_secret()?);
    let ObjectKey::SecretOrConfig(_, id) = state.holder(&claim)? else {
        return None;
    };
    state.secret_or_config(id)?.data().cloned()
}

impl ControlService {
    /// Pins the image in a service's spec to its digest, if that can be resolved. If the service
    /// `kept` already runs this image without a digest, it stays unpinned: otherwise any update
    /// would restart all tasks. `kept` is `None` for a new service, or if the caller requested that
    /// the image be resolved again.
    pub(super) async fn with_digest(
        &self,
        mut spec: wire::ServiceSpec,
        kept: Option<&str>,
    ) -> wire::ServiceSpec {
        let force_update = spec.task.as_ref().map_or(0, |task| task.force_update);
        if let Some(images) = &self.images
            && let Some((image, reference)) = unresolved(&mut spec)
        {
            let view = self.view().await.ok();
            let keeps_image = kept.zip(view.as_deref()).is_some_and(|(target, view)| {
                let Ok(old) = lookup::service(view, &Scope::current(), target) else {
                    return false;
                };
                let (task, image) = (&old.spec.task, old.spec.task.image.as_ref());
                // Tasks that are replaced anyway can use the current digest.
                task.force_update == force_update
                    && image.is_some_and(|old| old.digest.is_none() && old.reference == reference)
            });
            if keeps_image {
                return spec;
            }
            let login = view.and_then(|view| login(&view, &reference));
            let response = images.find(&reference, login);
            let response = self.registry_timeouts.wait(reference.registry(), response);
            if let Some(Some(found)) = response.await {
                image.digest = found.digest.to_string();
                image.processors = found.processors;
            }
        }
        spec
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::service;

    fn with(reference: &str, digest: Option<char>) -> ServiceSpec {
        let mut image = Image::of(reference.parse().unwrap());
        let digit = |digit: char| format!("sha256:{}", digit.to_string().repeat(64));
        image.digest = digest.map(|of| digit(of).parse().unwrap());
        let mut spec = service(1, 1).spec;
        spec.task = TaskSpec::of_image(image).into();
        spec
    }

    #[test]
    fn unreachable_registry_does_not_change_an_image() {
        let old = with("app:1", Some('a'));
        for (new, kept) in [
            (with("app:1", None), Some('a')),
            (with("app:1", Some('b')), Some('b')),
            (with("app:2", None), None),
        ] {
            let reference = new.task.image.as_ref().unwrap().reference.clone();
            let mut spec = new;
            keep_digest(&mut spec, &old);
            assert_eq!(spec, with(reference.as_str(), kept));
        }
    }
}
