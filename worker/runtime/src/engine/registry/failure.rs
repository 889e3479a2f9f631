//! Classifies the errors of registries, which engines pass on only as text. Pure.

use weft_proto::login::LoginScope;
use weft_proto::spec::ImageRef;

/// Why a request to a registry failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailureKind {
    /// The image is not built for this node's architecture.
    Architecture,
    /// Too many requests.
    RateLimited,
    /// The registry says that it is out of service for now.
    Unavailable,
    /// The registry does not respond.
    Unreachable,
    /// The repository is readable, but lacks the tag or digest.
    UnknownManifest,
    /// The credentials are wrong or missing.
    Unauthorized,
    /// Access is denied. Docker Hub also says so of repositories that do not exist.
    Denied,
    /// There is no such image. Some registries also say so of private ones.
    NotFound,
    /// Anything else.
    Other,
}

/// Phrases of Docker, containerd and Podman, in lowercase. The first match counts.
const PHRASES: &[(FailureKind, &[&str])] = &[
    (
        FailureKind::Architecture,
        &["no matching manifest", "no match for platform", "no image found in"],
    ),
    (
        FailureKind::RateLimited,
        &["toomanyrequests", "too many requests", "rate limit", "http 429", "statuscode: 429"],
    ),
    (FailureKind::Unavailable, &["service unavailable", "http 503", "statuscode: 503"]),
    // A firewall causes "dial tcp ...: permission denied".
    (FailureKind::Unreachable, &["dial tcp", "bad gateway", "gateway timeout"]),
    (FailureKind::UnknownManifest, &["manifest unknown"]),
    (
        FailureKind::Unauthorized,
        &[
            "unauthorized",
            "no basic auth",
            "authentication required",
            "invalid username",
            "incorrect username",
            "http 401",
        ],
    ),
    (FailureKind::Denied, &["denied", "forbidden", "insufficient_scope", "http 403"]),
    (FailureKind::NotFound, &["not found", "does not exist", "name unknown", "http 404"]),
    (
        FailureKind::Unreachable,
        &[
            "timeout",
            "refused",
            "no such host",
            "unreachable",
            "deadline exceeded",
            "connection reset",
            ": eof",
        ],
    ),
];

impl FailureKind {
    /// Whether another login may succeed.
    pub fn depends_on_login(self) -> bool {
        matches!(self, Self::Unauthorized | Self::Denied | Self::NotFound)
    }
}

/// A failed request to a registry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// What it means.
    pub kind: FailureKind,
    /// What the engine or the registry said.
    pub why: String,
}

impl Failure {
    /// Classifies an engine's message about an image.
    pub fn of_image(image: &ImageRef, why: String) -> Self {
        // Names and URLs may contain any of the phrases.
        let full = LoginScope::of_image(image);
        let is_name = |word: &str| {
            let name = word.trim_start_matches('"');
            let mut rests = [image.repository(), full.as_str()]
                .into_iter()
                .filter_map(|known| name.strip_prefix(known));
            word.contains("://") || rests.any(|rest| !rest.starts_with(char::is_alphanumeric))
        };
        let words: Vec<_> =
            why.split_whitespace().map(|word| if is_name(word) { ":" } else { word }).collect();
        Self { kind: kind_of(&words.join(" ")), why }
    }

    /// Classifies an engine's message about a login.
    pub fn of_login(why: String) -> Self {
        Self { kind: kind_of(&why), why }
    }
}

fn kind_of(message: &str) -> FailureKind {
    let message = message.to_lowercase();
    PHRASES
        .iter()
        .find(|(_, phrases)| phrases.iter().any(|phrase| message.contains(phrase)))
        .map_or(FailureKind::Other, |(kind, _)| *kind)
}

#[cfg(test)]
mod tests {
    use super::FailureKind::*;
    use super::*;

    #[test]
    fn the_messages_of_engines_are_understood_whatever_the_image_is_called() {
        for name in ["a:1", "r.example/a:1", "r.example/unauthorized/toomanyrequests:denied"] {
            for (why, kind) in [
                ("manifest for IMAGE not found: manifest unknown", UnknownManifest),
                ("failed to resolve reference \"IMAGE\": IMAGE: not found", NotFound),
                ("Head \"https://IMAGE\": unauthorized: authentication required", Unauthorized),
                ("unable to retrieve auth token: invalid username/password", Unauthorized),
                ("pull access denied for IMAGE, repository does not exist", Denied),
                ("unexpected status from HEAD request to https://IMAGE: 403 Forbidden", Denied),
                ("no matching manifest for linux/arm64/v8", Architecture),
                ("toomanyrequests: You have reached your pull rate limit", RateLimited),
                ("error parsing HTTP 429 response body: unexpected end of JSON", RateLimited),
                ("reading manifest 1 in IMAGE: too many requests to registry", RateLimited),
                ("received unexpected HTTP status: 503 Service Unavailable", Unavailable),
                ("dial tcp 192.0.2.1:4290: connect: permission denied", Unreachable),
                ("Get \"https://IMAGE\": net/http: TLS handshake timeout", Unreachable),
                ("Get \"https://IMAGE\": EOF", Unreachable),
                ("something else about IMAGE", Other),
            ] {
                let why = why.replace("IMAGE", name);
                assert_eq!(
                    Failure::of_image(&name.parse().unwrap(), why.clone()).kind,
                    kind,
                    "{why}"
                );
            }
        }
    }
}
