//! Reads and writes the documents of an image: its config, its manifest, and the index of an image
//! for several platforms. See the OCI image specification.

use crate::object::Blob;
use crate::spec::Digest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Maximum size of a manifest or index in bytes, as in registries.
pub const MAX_MANIFEST_BYTES: usize = 4 << 20;

/// The media types of one family of formats.
struct MediaTypes {
    index: &'static str,
    manifest: &'static str,
    config: &'static str,
    gzip_layer: &'static str,
}

const DOCKER: MediaTypes = MediaTypes {
    index: "application/vnd.docker.distribution.manifest.list.v2+json",
    manifest: "application/vnd.docker.distribution.manifest.v2+json",
    config: "application/vnd.docker.container.image.v1+json",
    gzip_layer: "application/vnd.docker.image.rootfs.diff.tar.gzip",
};

const OCI: MediaTypes = MediaTypes {
    index: "application/vnd.oci.image.index.v1+json",
    manifest: "application/vnd.oci.image.manifest.v1+json",
    config: "application/vnd.oci.image.config.v1+json",
    gzip_layer: "application/vnd.oci.image.layer.v1.tar+gzip",
};

/// Compression of a layer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// A plain tar archive.
    None,
    /// gzip.
    Gzip,
    /// Zstandard.
    Zstd,
}

impl Compression {
    /// Detects it from the first four bytes.
    pub fn of(start: &[u8]) -> Self {
        match start {
            [0x1f, 0x8b, ..] => Self::Gzip,
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Self::Zstd,
            _ => Self::None,
        }
    }
}

/// What an image runs on.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Platform {
    /// As Go spells it: `amd64`.
    pub architecture: String,
    /// Operating system.
    pub os: String,
    /// Variant of the architecture: `v7`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub variant: Option<String>,
}

/// The parts of an image's config that say what it consists of.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Config {
    /// What it runs on.
    #[serde(flatten)]
    pub platform: Platform,
    rootfs: RootFs,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
struct RootFs {
    /// Docker writes `null` for an image without layers.
    diff_ids: Option<Vec<Digest>>,
}

impl Config {
    /// Digests of the uncompressed layers, from the bottom up.
    pub fn diff_ids(&self) -> &[Digest] {
        self.rootfs.diff_ids.as_deref().unwrap_or_default()
    }
}

/// A reference to a blob.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Descriptor {
    #[serde(default)]
    media_type: String,
    size: u64,
    digest: Digest,
    /// In an index: what the manifest is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub platform: Option<Platform>,
    #[serde(default, skip_serializing)]
    annotations: Option<BTreeMap<String, String>>,
}

impl Descriptor {
    fn new(media_type: &str, blob: &Blob) -> Self {
        Descriptor {
            media_type: media_type.to_owned(),
            size: blob.size,
            digest: blob.digest.clone(),
            platform: None,
            annotations: None,
        }
    }

    /// The blob that it refers to.
    pub fn blob(&self) -> Blob {
        Blob { digest: self.digest.clone(), size: self.size, diff_id: None }
    }

    /// Checks whether it is one of Docker's attestations of another manifest.
    pub fn attests(&self, other: &Descriptor) -> bool {
        let subject = self.annotations.as_ref().and_then(|all| all.get(ATTESTED));
        subject.is_some_and(|digest| digest == other.digest.as_str())
    }
}

const ATTESTED: &str = "vnd.docker.reference.digest";

/// A manifest, which has a config, or an index, which has manifests.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Manifest {
    schema_version: u32,
    media_type: Option<String>,
    /// The config of a single image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<Descriptor>,
    /// Its layers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub layers: Option<Vec<Descriptor>>,
    /// The entries of an index.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub manifests: Vec<Descriptor>,
}

impl Manifest {
    /// Describes a single image. It has Docker's format if that has a type for every layer, because
    /// Podman ignores the health check of an image in OCI's.
    pub fn of_image(config: &Blob, layers: &[(Blob, Compression)]) -> Self {
        let all_gzip = layers.iter().all(|(_, compression)| *compression == Compression::Gzip);
        let types = if all_gzip { DOCKER } else { OCI };
        let layer = |(blob, compression): &(Blob, Compression)| {
            let media_type = match compression {
                Compression::Gzip => types.gzip_layer,
                Compression::Zstd => "application/vnd.oci.image.layer.v1.tar+zstd",
                Compression::None => "application/vnd.oci.image.layer.v1.tar",
            };
            Descriptor::new(media_type, blob)
        };
        Manifest {
            schema_version: 2,
            media_type: Some(types.manifest.to_owned()),
            config: Some(Descriptor::new(types.config, config)),
            layers: Some(layers.iter().map(layer).collect()),
            manifests: Vec::new(),
        }
    }

    /// Describes an image for several platforms.
    pub fn of_platforms(images: &[(Platform, Manifest)]) -> Self {
        let all_docker = images.iter().all(|(_, image)| image.media_type() == DOCKER.manifest);
        let entry = |(platform, image): &(Platform, Manifest)| Descriptor {
            platform: Some(platform.clone()),
            ..Descriptor::new(image.media_type(), &Blob::of(&image.to_bytes()))
        };
        Manifest {
            schema_version: 2,
            media_type: Some(if all_docker { DOCKER.index } else { OCI.index }.to_owned()),
            manifests: images.iter().map(entry).collect(),
            ..Manifest::default()
        }
    }

    /// Its media type, which OCI's formats need not state.
    pub fn media_type(&self) -> &str {
        let implied = if self.config.is_some() { OCI.manifest } else { OCI.index };
        self.media_type.as_deref().unwrap_or(implied)
    }

    /// Encodes it. Equal manifests have the same bytes, and so the same digest.
    pub fn to_bytes(&self) -> Vec<u8> {
        // Strings and numbers only, which always serialize.
        serde_json::to_vec(self).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Other bytes would give an unchanged image a new digest, and restart its tasks.
    #[test]
    fn the_bytes_of_a_manifest_never_change() {
        let (config, layer) = (Blob::of(b"config"), Blob::of(b"layer"));
        let expected = format!(
            r#"{{"schemaVersion":2,"mediaType":"{}","config":{{"mediaType":"{}","size":6,"digest":"{}"}},"layers":[{{"mediaType":"{}","size":5,"digest":"{}"}}]}}"#,
            DOCKER.manifest, DOCKER.config, config.digest, DOCKER.gzip_layer, layer.digest
        );
        let manifest = Manifest::of_image(&config, &[(layer, Compression::Gzip)]);
        assert_eq!(String::from_utf8(manifest.to_bytes()).unwrap(), expected);
    }

    #[test]
    fn a_layer_that_dockers_format_lacks_makes_it_an_oci_image() {
        let zstd = Compression::of(&[0x28, 0xb5, 0x2f, 0xfd]);
        let manifest = Manifest::of_image(&Blob::of(b"config"), &[(Blob::of(b"layer"), zstd)]);
        assert_eq!(manifest.media_type(), OCI.manifest);
        let platform = Platform { architecture: "arm64".into(), os: "linux".into(), variant: None };
        assert_eq!(Manifest::of_platforms(&[(platform, manifest)]).media_type(), OCI.index);
    }

    #[test]
    fn an_image_may_have_no_layers() {
        let text = r#"{"architecture":"amd64","os":"linux","rootfs":{"diff_ids":null}}"#;
        assert_eq!(serde_json::from_str::<Config>(text).unwrap().diff_ids(), []);
    }
}
