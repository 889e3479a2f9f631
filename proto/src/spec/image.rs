//! Defines the container image of a task, and parses image references as Docker does.

use crate::label::KnownLabel;
use crate::spec::{ParseSecretOrConfigNameError, SecretOrConfigName, runs_images_for};
use crate::{Hex, ImageId};
use aws_lc_rs::digest::{Context, SHA256, digest};
use serde::{Deserialize, Serialize};
use std::str::FromStr;
use std::{fmt, io};

/// The default registry.
const DOCKER_HUB: &str = "docker.io";
/// The default tag, for references without tag and digest.
const DEFAULT_TAG: &str = "latest";
/// The registry in the names that engines have for images from the managers. The top-level domain
/// is reserved for private use, so it is no real registry.
pub const CLUSTER_REGISTRY: &str = "weft.internal";
/// Maximum length of a repository with its registry (distribution's `NameTotalLengthMax`).
const NAME_MAX: usize = 255;
/// Maximum length of a tag (OCI distribution spec).
const TAG_MAX: usize = 128;

/// Image of a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Image {
    /// Reference, as written.
    pub reference: ImageRef,
    /// Digest that the reference resolved to when the spec was written, so that all nodes run the
    /// same image; `None`: whatever a node has under that name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub digest: Option<Digest>,
    /// Entrypoint; `None`: the image's; empty: none, only the command runs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub entrypoint: Option<Vec<String>>,
    /// When nodes pull it.
    #[serde(default)]
    pub pull: PullPolicy,
    /// Architectures that it supports, such as `amd64`, resolved together with the digest; empty:
    /// unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub processors: Vec<String>,
    /// A user who is limited to a stack chose it. The node must ask the registry, with no login but
    /// the service's own, even if it has the image: another stack may have pulled that. Only
    /// managers set it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confined: bool,
    /// The image in the managers' store, from which nodes pull it. Only managers set it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stored: Option<ImageId>,
}

impl Image {
    /// An image with defaults for everything else.
    pub fn of(reference: ImageRef) -> Self {
        Self {
            reference,
            digest: None,
            entrypoint: None,
            pull: PullPolicy::default(),
            processors: Vec::new(),
            confined: false,
            stored: None,
        }
    }

    /// Name for a container engine: with its digest, if that is known, or else with a tag. A name
    /// without either would pull all tags.
    pub fn pinned_name(&self) -> String {
        if let Some(name) = self.stored.and_then(|_| self.cluster_name()) {
            return name;
        }
        let reference = &self.reference;
        match (&self.digest, reference.digest(), reference.tag()) {
            (Some(digest), None, _) => format!("{reference}@{digest}"),
            (None, None, Some(tag)) => format!("{}:{tag}", reference.repository()),
            (Some(_) | None, _, _) => reference.to_string(),
        }
    }

    /// Name under which an engine has it after a pull from the managers; `None` without a digest.
    pub fn cluster_name(&self) -> Option<String> {
        Some(format!(
            "{CLUSTER_REGISTRY}/{}:{}",
            self.reference.path(),
            self.digest.as_ref()?.hex()
        ))
    }

    /// Lists the names under which an engine may have it.
    pub fn engine_names(&self) -> impl Iterator<Item = String> + use<> {
        let cached = self.stored.is_none().then(|| self.cluster_name()).flatten();
        std::iter::once(self.pinned_name()).chain(cached)
    }

    /// Whether it runs on a node with this architecture, as far as is known.
    pub fn runs_on(&self, arch: &str) -> bool {
        let mut processors = self.processors.iter();
        self.processors.is_empty() || processors.any(|built_for| runs_images_for(arch, built_for))
    }
}

/// Condition for pulling an image before a task starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PullPolicy {
    /// When the node does not have it.
    #[default]
    Missing,
    /// Always.
    Always,
    /// Never: it must be on the node.
    Never,
}

/// Reference of an image as users write it: `nginx`, `registry.example:5000/team/app:1.2`,
/// `postgres@sha256:...`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct ImageRef(String);

/// Parts of a reference as written.
struct Parts<'a> {
    registry: Option<&'a str>,
    path: &'a str,
    tag: Option<&'a str>,
    digest: Option<&'a str>,
}

impl<'a> Parts<'a> {
    fn of(text: &'a str) -> Self {
        let (name, digest) = match text.split_once('@') {
            Some((name, digest)) => (name, Some(digest)),
            None => (text, None),
        };
        let last = name.rfind('/').map_or(0, |slash| slash + 1);
        let (name, tag) = match name[last..].find(':') {
            Some(colon) => (&name[..last + colon], Some(&name[last + colon + 1..])),
            None => (name, None),
        };
        // As in Docker, the first component is a registry if it cannot be a name on Docker Hub.
        let registry = name.split_once('/').filter(|(first, _)| {
            first.contains(['.', ':', '['])
                || *first == "localhost"
                || first.to_lowercase() != *first
        });
        let (registry, path) = match registry {
            Some((registry, path)) => (Some(registry), path),
            None => (None, name),
        };
        Parts { registry, path, tag, digest }
    }
}

impl ImageRef {
    /// The reference as written.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Registry, as in `docker.io`.
    pub fn registry(&self) -> &str {
        Parts::of(&self.0).registry.unwrap_or(DOCKER_HUB)
    }

    /// Reference without tag and digest, as written.
    pub fn repository(&self) -> &str {
        let parts = Parts::of(&self.0);
        let registry = parts.registry.map_or(0, |registry| registry.len() + 1);
        &self.0[..registry + parts.path.len()]
    }

    /// Tag; `latest` if there is neither a tag nor a digest.
    pub fn tag(&self) -> Option<&str> {
        let parts = Parts::of(&self.0);
        let default = parts.digest.is_none().then_some(DEFAULT_TAG);
        parts.tag.or(default)
    }

    /// Repository without its registry, as written.
    pub fn path(&self) -> &str {
        Parts::of(&self.0).path
    }

    /// The repository and tag without Docker Hub's defaults, so that all spellings are equal:
    /// `nginx:latest` for `docker.io/library/nginx`.
    #[must_use]
    pub fn short_name(&self) -> ImageRef {
        let (registry, path) = (self.registry().to_lowercase(), self.path());
        let official = path.strip_prefix("library/").filter(|name| !name.contains('/'));
        let repository = match registry.as_str() {
            // Without a registry, the first component of such a path would be taken for one.
            DOCKER_HUB | "index.docker.io" if Parts::of(path).registry.is_none() => {
                official.unwrap_or(path).to_owned()
            }
            _ => format!("{registry}/{path}"),
        };
        ImageRef(match self.tag() {
            Some(tag) => format!("{repository}:{tag}"),
            None => repository,
        })
    }

    /// Digest, if it is part of the reference.
    pub fn digest(&self) -> Option<Digest> {
        Parts::of(&self.0).digest?.parse().ok()
    }
}

impl FromStr for ImageRef {
    type Err = ParseImageError;

    fn from_str(text: &str) -> Result<Self, ParseImageError> {
        let refuse = |problem| Err(ParseImageError::new(text, problem));
        let parts = Parts::of(text);
        if parts.path.contains(char::is_uppercase) {
            return refuse("a repository name must be lowercase");
        }
        if !parts.registry.is_none_or(is_registry) {
            return refuse("expected a registry like registry.example:5000 before the first '/'");
        }
        if !parts.path.split('/').all(is_path_component) {
            return refuse("expected a form like nginx:1.27 or registry.example/team/app:1.2");
        }
        if parts.path.len() + parts.registry.map_or(0, str::len) > NAME_MAX {
            return refuse("it is longer than 255 characters");
        }
        if !parts.tag.is_none_or(is_tag) {
            return refuse(
                "expected a tag of 1 to 128 letters, digits, '_', '.' and '-' after the ':'",
            );
        }
        if parts.digest.is_some_and(|text| text.parse::<Digest>().is_err()) {
            return refuse("expected a digest like sha256:<64 hexadecimal digits> after the '@'");
        }
        Ok(ImageRef(text.to_owned()))
    }
}

/// Name prefix of the secrets that hold registry credentials.
pub const LOGIN_PREFIX: &str = "registry.";
/// Label of such a secret, with the registry or repository that it is for.
pub const LOGIN_LABEL: &str = KnownLabel::Login.key();

/// Name of the secret with the cluster's credentials for a registry: `registry.example_5000` for
/// `example:5000`. It holds a JSON object with `username` and `password`.
///
/// # Errors
/// The registry's name does not yield a valid secret name.
pub fn login_secret(registry: &str) -> Result<SecretOrConfigName, ParseSecretOrConfigNameError> {
    let host = registry.replace([':', '[', ']'], "_");
    format!("{LOGIN_PREFIX}{host}").parse()
}

pub(crate) fn is_registry(text: &str) -> bool {
    let (host, port) = match text.rsplit_once(':') {
        Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
        Some(_) | None => (text, None),
    };
    let label = |label: &str| {
        let bytes = label.as_bytes();
        let edge = |b: Option<&u8>| b.is_some_and(u8::is_ascii_alphanumeric);
        edge(bytes.first())
            && edge(bytes.last())
            && bytes.iter().all(|b| b.is_ascii_alphanumeric() || *b == b'-')
    };
    let ipv6 = host
        .strip_prefix('[')
        .and_then(|host| host.strip_suffix(']'))
        .is_some_and(|host| host.parse::<std::net::Ipv6Addr>().is_ok());
    (ipv6 || host.split('.').all(label)) && port.is_none_or(|port| port.parse::<u16>().is_ok())
}

/// Checks for lowercase letters and digits, separated by `.`, `_`, `__` or any number of `-`.
pub(crate) fn is_path_component(text: &str) -> bool {
    let inner = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
    let bytes = text.as_bytes();
    let edge = |b: Option<&u8>| b.is_some_and(|b| inner(*b));
    let mut separators = text.split(|c: char| c.is_ascii_lowercase() || c.is_ascii_digit());
    let separates = |run: &str| {
        matches!(run, "" | "." | "_" | "__") || run.bytes().all(|separator| separator == b'-')
    };
    edge(bytes.first()) && edge(bytes.last()) && separators.all(separates)
}

fn is_tag(text: &str) -> bool {
    let inner = |b: &u8| b.is_ascii_alphanumeric() || b"_.-".contains(b);
    let bytes = text.as_bytes();
    let first = bytes.first().is_some_and(|b| !b".-".contains(b));
    first && bytes.len() <= TAG_MAX && bytes.iter().all(inner)
}

/// Error of parsing an image reference or digest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid image {text:?}: {problem}")]
pub struct ParseImageError {
    text: String,
    problem: &'static str,
}

impl ParseImageError {
    fn new(text: &str, problem: &'static str) -> Self {
        let text = text.chars().take(80).collect();
        Self { text, problem }
    }
}

/// Digest of an image: `sha256:` and 64 hexadecimal digits.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Digest(String);

impl Digest {
    /// The digest of a manifest.
    pub fn of(manifest: &[u8]) -> Self {
        Digest(format!("sha256:{}", Hex(digest(&SHA256, manifest).as_ref())))
    }

    pub(crate) fn from_bytes(hash: &[u8; 32]) -> Self {
        Digest(format!("sha256:{}", Hex(hash)))
    }

    pub(crate) fn to_bytes(&self) -> [u8; 32] {
        let byte = |at: usize| u8::from_str_radix(self.hex().get(2 * at..2 * at + 2)?, 16).ok();
        std::array::from_fn(|at| byte(at).unwrap_or_default())
    }

    /// The digest as text.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// The 64 digits.
    pub fn hex(&self) -> &str {
        self.0.trim_start_matches("sha256:")
    }

    /// The first 12 digits, as Docker shows them.
    pub fn short(&self) -> &str {
        self.hex().get(..12).unwrap_or_default()
    }
}

/// Computes the [`Digest`] of data that arrives in chunks.
#[derive(Clone)]
pub struct Digester(Context);

impl Digester {
    /// Adds a chunk.
    pub fn update(&mut self, chunk: &[u8]) {
        self.0.update(chunk);
    }

    /// Returns the digest of all chunks.
    pub fn finish(self) -> Digest {
        Digest(format!("sha256:{}", Hex(self.0.finish().as_ref())))
    }
}

impl Default for Digester {
    fn default() -> Self {
        Digester(Context::new(&SHA256))
    }
}

impl fmt::Debug for Digester {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Digester").finish_non_exhaustive()
    }
}

impl io::Write for Digester {
    fn write(&mut self, chunk: &[u8]) -> io::Result<usize> {
        self.update(chunk);
        Ok(chunk.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl FromStr for Digest {
    type Err = ParseImageError;

    fn from_str(text: &str) -> Result<Self, ParseImageError> {
        let hex = |b: u8| b.is_ascii_digit() || (b'a'..=b'f').contains(&b);
        match text.strip_prefix("sha256:") {
            Some(digits) if digits.len() == 64 && digits.bytes().all(hex) => {
                Ok(Digest(text.to_owned()))
            }
            Some(_) | None => Err(ParseImageError::new(
                text,
                "expected a digest like sha256:<64 hexadecimal digits>",
            )),
        }
    }
}

macro_rules! text_type {
    ($($type:ident),*) => {
        $(
            impl TryFrom<String> for $type {
                type Error = ParseImageError;
                fn try_from(text: String) -> Result<Self, ParseImageError> {
                    text.parse()
                }
            }

            impl From<$type> for String {
                fn from(value: $type) -> String {
                    value.0
                }
            }

            impl fmt::Display for $type {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    f.pad(&self.0)
                }
            }

            impl fmt::Debug for $type {
                fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                    write!(f, "{:?}", self.0)
                }
            }
        )*
    };
}
text_type!(ImageRef, Digest);

#[cfg(test)]
mod tests {
    use super::*;

    const DIGEST: &str = "sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef";

    #[test]
    fn references_have_the_parts_that_docker_finds() {
        let with_digest = format!("localhost/app:1@{DIGEST}");
        for (text, registry, repository, tag) in [
            ("nginx", "docker.io", "nginx", Some("latest")),
            ("team/app:1.2", "docker.io", "team/app", Some("1.2")),
            ("r.example/a/b__c", "r.example", "r.example/a/b__c", Some("latest")),
            ("r:5000/a:b", "r:5000", "r:5000/a", Some("b")),
            ("[::1]:5000/a", "[::1]:5000", "[::1]:5000/a", Some("latest")),
            ("REG/a-b", "REG", "REG/a-b", Some("latest")),
            (&with_digest, "localhost", "localhost/app", Some("1")),
        ] {
            let image: ImageRef = text.parse().unwrap();
            let parts = (image.registry(), image.repository(), image.tag());
            assert_eq!(parts, (registry, repository, tag), "{text}");
        }
        let exact: ImageRef = format!("app@{DIGEST}").parse().unwrap();
        assert_eq!(exact.tag(), None);
        assert_eq!(exact.digest().unwrap().as_str(), DIGEST);
    }

    #[test]
    fn a_pinned_image_is_pulled_by_digest_and_others_by_tag() {
        let name = |text: &str, digest: bool| {
            let mut image = Image::of(text.parse().unwrap());
            image.digest = digest.then(|| DIGEST.parse().unwrap());
            image.pinned_name()
        };
        assert_eq!(name("a:1", false), "a:1");
        assert_eq!(name("a:1", true), format!("a:1@{DIGEST}"));
        let exact = format!("a@{DIGEST}");
        assert_eq!(name(&exact, true), exact);
        assert_eq!(name("r.example:5000/a", false), "r.example:5000/a:latest");
        assert_eq!(name("r.example:5000/a:2", false), "r.example:5000/a:2");
    }

    #[test]
    fn all_spellings_of_a_name_have_one_short_name() {
        for (text, short) in [
            ("nginx", "nginx:latest"),
            ("docker.io/library/nginx:1", "nginx:1"),
            ("index.docker.io/team/app", "team/app:latest"),
            ("docker.io/r.example/app:1", "docker.io/r.example/app:1"),
            ("R.example:5000/library/app:1", "r.example:5000/library/app:1"),
            (&format!("app:1@{DIGEST}"), "app:1"),
        ] {
            assert_eq!(text.parse::<ImageRef>().unwrap().short_name().as_str(), short);
        }
    }

    #[test]
    fn references_that_docker_rejects_are_rejected() {
        for text in [
            "",
            " ",
            "Nginx",
            "a/B",
            "a:",
            "a:-x",
            "a b",
            "a//b",
            "/a",
            "a/",
            "a._b",
            "a_",
            "-a",
            "r:port/a",
            "a@sha256:12",
            "a@",
            "https://r.example/a",
            "a:b:c",
        ] {
            assert!(text.parse::<ImageRef>().is_err(), "{text:?}");
        }
        let error = "Nginx".parse::<ImageRef>().unwrap_err().to_string();
        assert_eq!(error, "invalid image \"Nginx\": a repository name must be lowercase");
    }
}
