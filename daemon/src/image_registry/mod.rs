//! Queries registries for what the container engine cannot tell: a manager may have no engine,
//! Podman resolves no digests, and no engine passes on `Retry-After`.

mod challenge;
mod redirect;
pub(crate) mod resolver;
mod session;
mod transport;

use crate::image_registry::session::Session;
use chrono::DateTime;
use http::header::{CONTENT_TYPE, DATE, RETRY_AFTER};
use http::{HeaderMap, Method, Response, StatusCode};
use hyper::body::Incoming;
use serde::Deserialize;
use std::time::Duration;
use weft_cli::environment;
use weft_commands::image::digest::FoundImage;
use weft_proto::login::{Credentials, LoginScope};
use weft_proto::spec::{Digest, ImageRef};
use weft_runtime::engine::registry::{CredentialHelpers, Failure, FailureKind, RegistryConfig};

/// Optional header with the digest of a manifest.
const DIGEST: &str = "docker-content-digest";
/// Optional header by which a registry identifies itself.
const API_VERSION: &str = "docker-distribution-api-version";

/// A manifest; an index has `manifests`, an image has `config`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Manifest {
    manifests: Vec<Listed>,
    config: Option<Config>,
}

#[derive(Debug, Deserialize)]
struct Listed {
    platform: Option<Platform>,
}

#[derive(Debug, Deserialize)]
struct Config {
    digest: String,
}

#[derive(Debug, Deserialize)]
struct Platform {
    architecture: String,
    os: String,
}

/// Returns how this node deals with registries besides its engine.
pub(crate) fn config() -> RegistryConfig {
    RegistryConfig {
        helpers: helpers(),
        retry_after: |image, login| {
            Box::pin(async move { retry_after(&image, login.as_ref()).await })
        },
    }
}

fn helpers() -> CredentialHelpers {
    CredentialHelpers::in_path(&environment::variable("PATH").unwrap_or_default())
}

/// Returns the current digest of an image, and the architectures that it supports.
async fn find(image: &ImageRef, login: Option<&Credentials>) -> Result<FoundImage, Failure> {
    let repository = LoginScope::of_image(image);
    let mut session = Session::new(&repository, login);
    let response = granted(session.get(&manifest_path(image)).await, login)?;
    let manifest: Manifest = serde_json::from_slice(response.body()).unwrap_or_default();
    let named =
        response.headers().get(DIGEST).and_then(|digest| digest.to_str().ok()?.parse().ok());
    // The page of a proxy or a portal has a hash too.
    let is_manifest = manifest.config.is_some() || !manifest.manifests.is_empty();
    let digest =
        named.or_else(|| is_manifest.then(|| Digest::of(response.body()))).ok_or_else(|| {
            Failure { kind: FailureKind::Other, why: "the response is not a manifest".to_owned() }
        })?;
    let platforms = match &manifest.config {
        // If the config cannot be read, the architecture is unknown and no node is excluded.
        Some(config) => {
            let path = format!("{}/blobs/{}", repository.path(), config.digest);
            let found = session.get(&path).await.ok();
            found.and_then(|found| serde_json::from_slice(found.body()).ok()).into_iter().collect()
        }
        None => manifest.manifests.into_iter().filter_map(|listed| listed.platform).collect(),
    };
    Ok(FoundImage { digest, processors: processors(platforms) })
}

/// Returns the current digest of an image without downloading its manifest, if the registry tells it.
async fn head(image: &ImageRef, login: Option<&Credentials>) -> Result<Option<Digest>, Failure> {
    let response = open(&Method::HEAD, image, login, &manifest_path(image)).await?;
    Ok(response.headers().get(DIGEST).and_then(|digest| digest.to_str().ok()?.parse().ok()))
}

/// Sends a request to an image's registry, and returns a successful response with its body unread.
async fn open(
    method: &Method,
    image: &ImageRef,
    login: Option<&Credentials>,
    path: &str,
) -> Result<Response<Incoming>, Failure> {
    let repository = LoginScope::of_image(image);
    let response = Session::new(&repository, login).open(method, path).await;
    response.map_err(|error| unreachable(&error))?.map_err(|response| refusal(&response, login))
}

/// Checks that a registry accepts credentials.
async fn verify(registry: &LoginScope, login: &Credentials) -> Result<(), Failure> {
    granted(Session::new(registry, Some(login)).get("").await, Some(login)).map(drop)
}

/// Asks a registry that has just turned a pull away how long to wait.
async fn retry_after(image: &ImageRef, login: Option<&Credentials>) -> Option<Duration> {
    let (repository, path) = (LoginScope::of_image(image), manifest_path(image));
    let response = match Session::new(&repository, login).get(&path).await {
        Ok(response) => response,
        // The engine may know it as an insecure registry.
        Err(_) => Session::without_tls(&repository).get(&path).await.ok()?,
    };
    requested_pause(response.headers())
}

/// Reads `Retry-After`, which is a number of seconds or a date by the server's clock.
fn requested_pause(headers: &HeaderMap) -> Option<Duration> {
    let text = |name| headers.get(name)?.to_str().ok();
    let asked = text(RETRY_AFTER)?.trim();
    if let Ok(seconds) = asked.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let date = |text| DateTime::parse_from_rfc2822(text).ok();
    (date(asked)? - date(text(DATE)?)?).to_std().ok()
}

fn manifest_path(image: &ImageRef) -> String {
    let digest = image.digest();
    let name = digest.as_ref().map(Digest::as_str).or(image.tag()).unwrap_or_default();
    format!("{}/manifests/{name}", LoginScope::of_image(image).path())
}

/// Returns a successful response, or classifies the failure.
fn granted(
    response: anyhow::Result<Response<Vec<u8>>>,
    login: Option<&Credentials>,
) -> Result<Response<Vec<u8>>, Failure> {
    let response = response.map_err(|error| unreachable(&error))?;
    if response.status().is_success() { Ok(response) } else { Err(refusal(&response, login)) }
}

fn unreachable(error: &anyhow::Error) -> Failure {
    Failure { kind: FailureKind::Unreachable, why: format!("{error:#}") }
}

/// Tells a registry's own error from the page of a firewall or a proxy. A response to `HEAD` has only
/// its headers to go by.
fn is_from_registry(response: &Response<Vec<u8>>) -> bool {
    let headers = response.headers();
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let body: serde_json::Value = serde_json::from_slice(response.body()).unwrap_or_default();
    headers.contains_key(API_VERSION)
        || content_type.is_some_and(|it| it.starts_with("application/json"))
        || body["errors"].is_array()
}

fn refusal(response: &Response<Vec<u8>>, login: Option<&Credentials>) -> Failure {
    let says = |code| String::from_utf8_lossy(response.body()).contains(code);
    let kind = match response.status() {
        StatusCode::UNAUTHORIZED => FailureKind::Unauthorized,
        // That says nothing about the image, and the engine may get through. With a login it remains a
        // denial, so that the other logins are tried, and at last none.
        StatusCode::FORBIDDEN if login.is_none() && !is_from_registry(response) => {
            FailureKind::Unreachable
        }
        StatusCode::FORBIDDEN => FailureKind::Denied,
        StatusCode::NOT_FOUND if says("MANIFEST_UNKNOWN") => FailureKind::UnknownManifest,
        StatusCode::NOT_FOUND => FailureKind::NotFound,
        StatusCode::TOO_MANY_REQUESTS => FailureKind::RateLimited,
        _ => FailureKind::Other,
    };
    Failure { kind, why: format!("it responded with {}", response.status()) }
}

fn processors(platforms: Vec<Platform>) -> Vec<String> {
    // Signatures and attestations are listed with an unknown platform.
    let mut names: Vec<_> = platforms
        .into_iter()
        .filter(|platform| platform.os == "linux")
        .map(|platform| platform.architecture)
        .collect();
    names.sort();
    names.dedup();
    names
}

#[cfg(test)]
mod tests;
