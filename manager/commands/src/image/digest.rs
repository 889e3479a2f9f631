//! Finds the images of specs that lack a digest, and keeps the digests that they have.

use weft_proto::object::StoredImage;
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

impl From<&StoredImage> for FoundImage {
    fn from(image: &StoredImage) -> Self {
        FoundImage { digest: image.digest.clone(), processors: image.processors.clone() }
    }
}

/// Returns the service's image if its digest must be resolved. An existing digest is kept, so that
/// unrelated updates do not change the image.
pub fn unresolved(spec: &mut wire::ServiceSpec) -> Option<(&mut wire::Image, ImageRef)> {
    let image = spec.task.as_mut()?.image.as_mut()?;
    let here = image.pull() == wire::PullPolicy::Never;
    let reference: ImageRef = image.reference.parse().ok()?;
    let known = !image.digest.is_empty() || reference.digest().is_some();
    (!here && !known).then_some((image, reference))
}

/// Keeps an image's previous digest if it could not be resolved now: an unreachable registry must
/// not restart tasks.
pub fn keep_digest(spec: &mut ServiceSpec, old: &ServiceSpec) {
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

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::service;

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
