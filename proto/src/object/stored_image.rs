//! Defines the record of an image that the managers store. Its data is not part of the state.

use crate::id::ImageId;
use crate::name::Name;
use crate::object::Meta;
use crate::spec::{Digest, ImageRef};
use crate::time::Timestamp;
use serde::{Deserialize, Serialize};

/// Where a stored image came from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ImageOrigin {
    /// Pushed by a user of the whole cluster.
    Pushed,
    /// Pushed by a user who is limited to its stack.
    Confined,
    /// Copied from a registry. Nodes find it by its digest, and it hides no name.
    Cached,
}

/// A manifest, a config or a layer, as it is stored and sent.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Blob {
    /// Digest of its bytes.
    pub digest: Digest,
    /// Size in bytes.
    pub size: u64,
    /// For a pushed layer: the digest of its uncompressed content, which is the same in all engines.
    pub diff_id: Option<Digest>,
}

impl Blob {
    /// Describes a manifest or config.
    pub fn of(bytes: &[u8]) -> Self {
        Blob { digest: Digest::of(bytes), size: bytes.len() as u64, diff_id: None }
    }
}

impl ImageId {
    /// Derives an ID from the first half of a hash.
    pub fn of_digest(hash: &Digest) -> Self {
        let digits = hash.hex().chars().filter_map(|digit| digit.to_digit(16)).take(32);
        ImageId::from_entropy(digits.fold(0, |bits, digit| bits << 4 | u128::from(digit)))
    }
}

/// An image that the managers store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredImage {
    /// Metadata maintained by the store.
    pub meta: Meta,
    /// ID, derived from its stack, name and digest.
    pub id: ImageId,
    /// Name, as [`ImageRef::short_name`] spells it.
    pub name: ImageRef,
    /// The only stack whose services can run it; `None`: the whole cluster.
    pub stack: Option<Name>,
    /// Digest of its manifest, or of the index of its manifests.
    pub digest: Digest,
    /// Architectures, such as `amd64`.
    pub processors: Vec<String>,
    /// All of its blobs, each once.
    pub blobs: Vec<Blob>,
    /// Where it came from.
    pub origin: ImageOrigin,
    /// When its name went to another image, or to none.
    pub replaced: Option<Timestamp>,
    /// A deployment of its stack built it, as opposed to a user who pushed it.
    pub built: bool,
}

impl StoredImage {
    /// Derives the ID of an image, so that pushing it again finds the same record.
    pub fn id_of(stack: Option<&Name>, name: &ImageRef, digest: &Digest) -> ImageId {
        let stack = stack.map_or("", Name::as_str);
        ImageId::of_digest(&Digest::of(format!("{stack} {name} {digest}").as_bytes()))
    }

    /// Size of all blobs in bytes.
    pub fn size(&self) -> u64 {
        self.blobs.iter().map(|blob| blob.size).sum()
    }

    /// Checks whether its name resolves to it.
    pub fn is_current(&self) -> bool {
        self.replaced.is_none() && self.origin != ImageOrigin::Cached
    }
}
