//! Formats the images that the managers store.

use crate::render::{table, time};
use serde::Serialize;
use weft_proto::convert::ConvertError;
use weft_proto::object::{ImageOrigin, StoredImage};
use weft_proto::spec::{Digest, ImageRef};
use weft_proto::time::Timestamp;
use weft_proto::{ImageId, Name, wire};
use weft_units::format;

/// Image in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ImageRow {
    pub(crate) id: ImageId,
    name: ImageRef,
    /// Null if it is for the whole cluster.
    stack: Option<Name>,
    digest: Digest,
    /// Its name resolves to it.
    pub(crate) current: bool,
    /// It is the copy of a registry's image.
    cached: bool,
    architectures: Vec<String>,
    /// In bytes, compressed. Layers that images share count for each.
    size: u64,
    /// Managers that respond and have all of it.
    copies: u32,
    managers: u32,
    /// Services that run it, or would after a rollback.
    pub(crate) used_by: Vec<String>,
    created_at: Timestamp,
}

pub(crate) fn row(listing: wire::ImageListing, managers: u32) -> Result<ImageRow, ConvertError> {
    let image = StoredImage::try_from(listing.image.unwrap_or_default())?;
    Ok(ImageRow {
        id: image.id,
        current: image.is_current(),
        cached: image.origin == ImageOrigin::Cached,
        size: image.size(),
        copies: listing.copies,
        managers,
        used_by: listing.services,
        created_at: image.meta.created_at,
        name: image.name,
        stack: image.stack,
        digest: image.digest,
        architectures: image.processors,
    })
}

pub(crate) fn table(rows: &[ImageRow], now: Timestamp, whole: bool) -> String {
    let header =
        ["NAME", "STACK", "DIGEST", "ARCHITECTURES", "SIZE", "CREATED", "MANAGERS", "USED BY"];
    let line = |row: &ImageRow| {
        [
            match (row.current, row.cached) {
                (true, _) => row.name.to_string(),
                (false, true) => format!("{} (cached)", row.name),
                (false, false) => format!("{} (replaced)", row.name),
            },
            row.stack.as_ref().map(Name::to_string).unwrap_or_default(),
            if whole { row.digest.as_str() } else { row.digest.short() }.to_owned(),
            row.architectures.join(", "),
            format::rounded_bytes(row.size),
            time::ago(now, row.created_at),
            match row.copies {
                0 => "missing".to_owned(),
                copies => format!("{copies}/{}", row.managers),
            },
            row.used_by.join(", "),
        ]
    };
    table::table(header, rows.iter().map(line))
}
