//! Converts and validates container images.

use crate::convert::task_spec::without_nul;
use crate::convert::{ConvertError, field};
use crate::spec::{Image, PullPolicy};
use crate::wire;

impl From<&Image> for wire::Image {
    fn from(image: &Image) -> Self {
        wire::Image {
            reference: image.reference.to_string(),
            digest: field::shown_or_empty(image.digest.as_ref()),
            entrypoint: image.entrypoint.clone().map(|words| wire::Words { words }),
            pull: wire::PullPolicy::from(image.pull).into(),
            processors: image.processors.clone(),
            login: None,
            confined: image.confined,
            stored_id: field::shown_or_empty(image.stored.as_ref()),
        }
    }
}

pub(super) fn read(wire: wire::Image) -> Result<Image, ConvertError> {
    let reference: crate::spec::ImageRef = field::parse("reference", &wire.reference)?;
    let own = reference.digest();
    let digest = field::optional("digest", &wire.digest, field::parse)?;
    if let (Some(own), Some(digest)) = (&own, &digest)
        && own != digest
    {
        return Err(ConvertError::at(
            "digest",
            format!("{digest} differs from the digest in {reference}: omit it"),
        ));
    }
    let words = |entrypoint: wire::Words| {
        field::list("entrypoint", entrypoint.words, |word| {
            without_nul("", &word)?;
            Ok(word)
        })
    };
    Ok(Image {
        reference,
        digest: digest.or(own),
        entrypoint: wire.entrypoint.map(words).transpose()?,
        pull: field::enumeration_or::<wire::PullPolicy, PullPolicy>(
            "pull",
            wire.pull,
            PullPolicy::default(),
        )?,
        processors: wire.processors,
        confined: wire.confined,
        stored: field::optional("stored_id", &wire.stored_id, field::parse)?,
    })
}
