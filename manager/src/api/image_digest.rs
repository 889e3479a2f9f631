//! Resolves the digest of an image when a service is written, so that all nodes run the same image,
//! and a rollback returns to the old one.

use crate::api::control_service::ControlService;
use crate::api::registry_login;
use crate::request_context::Scope;
use crate::{admission, registry_logins};
use std::fmt;
use weft_proto::login::{Credentials, Login, LoginOwner, LoginScope};
use weft_proto::object::Data;
use weft_proto::spec::{Digest, Image, ImageRef, PullPolicy, ServiceSpec, TaskSpec};
use weft_proto::wire;

/// An image as its registry describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundImage {
    /// Current digest.
    pub digest: Digest,
    /// Supported architectures, such as `amd64`; empty if unknown.
    pub processors: Vec<String>,
}

/// Explains why a registry did not grant a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistryError {
    /// It responded that it has no such image, or refused access.
    Rejected(String),
    /// It could not be asked, or gave no usable response.
    NoAnswer(String),
}

/// Queries image registries.
#[tonic::async_trait]
pub trait ImageRegistries: fmt::Debug + Send + Sync {
    /// Returns the current digest and the architectures of an image. Tries the logins in order, and
    /// then none.
    async fn find(&self, image: &ImageRef, logins: &[Login]) -> Result<FoundImage, RegistryError>;

    /// Checks that a registry accepts credentials.
    async fn verify(
        &self,
        registry: &LoginScope,
        credentials: &Credentials,
    ) -> Result<(), RegistryError>;
}

/// Returns the service's image if its digest must be resolved. An existing digest is kept, so that
/// unrelated updates do not change the image.
pub(super) fn unresolved(spec: &mut wire::ServiceSpec) -> Option<(&mut wire::Image, ImageRef)> {
    let image = spec.task.as_mut()?.image.as_mut()?;
    let here = image.pull() == wire::PullPolicy::Never;
    let reference: ImageRef = image.reference.parse().ok()?;
    let known = !image.digest.is_empty() || reference.digest().is_some();
    (!here && !known).then_some((image, reference))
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

impl ControlService {
    /// Pins the image in a service's spec to its digest, if that can be resolved. Returns a warning
    /// if the registry responded that it will not provide the image. That is no reason to reject
    /// the spec: the image may be pushed later, or exist on the nodes.
    ///
    /// If the service `target` already runs this image without a digest, it stays unpinned unless
    /// the caller asks to resolve it `again`: otherwise any update would restart all tasks. `sent`
    /// is the login that came with the request.
    pub(super) async fn pin_image(
        &self,
        spec: &mut wire::ServiceSpec,
        target: Option<&str>,
        again: bool,
        sent: Option<&Data>,
    ) -> Option<String> {
        let images = self.images.as_ref()?;
        let (_, reference) = unresolved(spec)?;
        let view = self.view().await.ok()?;
        let scope = Scope::current();
        let old = registry_login::predecessor(&view, &scope, target, spec);
        let before = old.as_ref().and_then(|old| old.spec.task.image.as_ref());
        let (image, _) = unresolved(spec)?;
        // The previous image's architectures say nothing about this one. Others were asked for.
        if before.is_some_and(|before| before.processors == image.processors) {
            image.processors.clear();
        }
        let force_update = spec.task.as_ref().map_or(0, |task| task.force_update);
        let keeps_image = old.as_ref().filter(|_| target.is_some() && !again).is_some_and(|old| {
            let (task, image) = (&old.spec.task, old.spec.task.image.as_ref());
            // Tasks that are replaced anyway can use the current digest.
            task.force_update == force_update
                && image.is_some_and(|old| old.digest.is_none() && old.reference == reference)
        });
        if keeps_image {
            return None;
        }
        let own = sent
            .cloned()
            .or_else(|| registry_login::kept(&view, &scope, old.as_ref()?, &reference));
        let own = own.map(|data| Login { owner: LoginOwner::Service, data });
        let mut logins = Vec::from_iter(own);
        let may_share = admission::may_use_shared_logins(&view, &scope, old.as_deref(), &reference);
        if may_share {
            logins.extend(registry_logins::shared(&view, &reference));
        }
        let response = images.find(&reference, &logins);
        match self.registry_timeouts.wait(reference.registry(), response).await? {
            Ok(found) => {
                let (image, _) = unresolved(spec)?;
                image.digest = found.digest.to_string();
                if image.processors.is_empty() {
                    image.processors = found.processors;
                }
                None
            }
            Err(RegistryError::Rejected(why)) if !may_share => Some(format!(
                "{why}; an image that the user of a stack chooses is pulled with no login but the \
                 service's own: add --with-registry-auth, or ask an admin for \"weft user update \
                 USER --allow image={}\"",
                LoginScope::of_image(&reference)
            )),
            Err(RegistryError::Rejected(why)) => {
                Some(format!("{why}; until then, tasks start only on nodes that have the image"))
            }
            Err(RegistryError::NoAnswer(_)) => None,
        }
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
