//! Converts stored images and their blobs.

use crate::convert::{ConvertError, field, try_from_wire};
use crate::object::{Blob, ImageOrigin, StoredImage};
use crate::time::Timestamp;
use crate::wire;
use crate::wire::stored_image::Origin;

impl From<&StoredImage> for wire::StoredImage {
    fn from(image: &StoredImage) -> Self {
        let origin = match image.origin {
            ImageOrigin::Pushed => Origin::Pushed,
            ImageOrigin::Confined => Origin::Confined,
            ImageOrigin::Cached => Origin::Cached,
        };
        wire::StoredImage {
            meta: Some(image.meta.into()),
            id: image.id.to_string(),
            name: image.name.to_string(),
            stack: field::shown_or_empty(image.stack.as_ref()),
            digest: image.digest.to_string(),
            processors: image.processors.clone(),
            blobs: image.blobs.iter().map(Into::into).collect(),
            origin: origin.into(),
            replaced_ms: image.replaced.map(Timestamp::as_millis),
            built: image.built,
        }
    }
}

pub(super) fn read(wire: wire::StoredImage) -> Result<StoredImage, ConvertError> {
    let origin = match wire.origin() {
        Origin::Pushed => ImageOrigin::Pushed,
        Origin::Confined => ImageOrigin::Confined,
        Origin::Cached => ImageOrigin::Cached,
        Origin::Unspecified => return Err(ConvertError::at("origin", "has no known value")),
    };
    Ok(StoredImage {
        meta: wire.meta.unwrap_or_default().into(),
        id: field::parse("id", &wire.id)?,
        name: field::parse("name", &wire.name)?,
        stack: field::optional("stack", &wire.stack, field::parse)?,
        digest: field::parse("digest", &wire.digest)?,
        processors: wire.processors,
        blobs: field::list("blobs", wire.blobs, read_blob)?,
        origin,
        replaced: wire.replaced_ms.map(Timestamp::from_millis),
        built: wire.built,
    })
}

try_from_wire!(StoredImage => StoredImage, read, "image");

impl From<&Blob> for wire::Blob {
    fn from(blob: &Blob) -> Self {
        wire::Blob {
            digest: blob.digest.to_string(),
            size: blob.size,
            diff_id: field::shown_or_empty(blob.diff_id.as_ref()),
        }
    }
}

fn read_blob(wire: wire::Blob) -> Result<Blob, ConvertError> {
    Ok(Blob {
        digest: field::parse("digest", &wire.digest)?,
        size: wire.size,
        diff_id: field::optional("diff_id", &wire.diff_id, field::parse)?,
    })
}

try_from_wire!(Blob => Blob, read_blob, "blob");
