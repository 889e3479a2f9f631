//! Queries registries for image digests when no container engine can: a manager may have no engine,
//! and Podman has no such endpoint.

mod challenge;
pub(crate) mod resolver;
mod transport;

use crate::http_client::BufferedResponse;
use crate::image_registry::challenge::Challenge;
use crate::image_registry::transport::get;
use anyhow::{Context, bail};
use http::header::{ACCEPT, AUTHORIZATION, WWW_AUTHENTICATE};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, StatusCode, Uri};
use serde::Deserialize;
use weft_manager::api::FoundImage;
use weft_proto::object::Data;
use weft_proto::spec::ImageRef;

/// Accepted manifest types: multi-architecture indexes and single images.
const MANIFESTS: &str = "application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, \
    application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json";
/// Header with the digest of a manifest.
const DIGEST: &str = "docker-content-digest";
/// Docker Hub's name in image references, and the host of its registry.
const DOCKER_HUB: (&str, &str) = ("docker.io", "registry-1.docker.io");

/// The cluster's credentials for a registry.
#[derive(Deserialize)]
struct Login {
    username: String,
    password: String,
}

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

/// Returns the current digest of an image, and the architectures that it supports.
///
/// # Errors
/// The registry is unreachable or rejects the request.
pub(crate) async fn find(image: &ImageRef, login: Option<&Data>) -> anyhow::Result<FoundImage> {
    let base_url = base_url(image);
    let tag = image.tag().unwrap_or("latest");
    let url: Uri = format!("{base_url}/manifests/{tag}").parse()?;
    let mut headers = HeaderMap::new();
    headers.insert(ACCEPT, HeaderValue::from_static(MANIFESTS));
    let mut response = get(&url, &headers).await?;
    if response.status == StatusCode::UNAUTHORIZED {
        headers.insert(AUTHORIZATION, authorize(image.registry(), &response, login).await?);
        response = get(&url, &headers).await?;
    }
    if !response.status.is_success() {
        bail!("the registry responded with {}", response.status);
    }
    let digest =
        response.headers.get(DIGEST).context("the registry returned no digest")?.to_str()?;
    let manifest: Manifest = serde_json::from_slice(&response.body).unwrap_or_default();
    let platforms = match &manifest.config {
        // If the config cannot be read, the architecture is unknown and no node is excluded.
        Some(config) => {
            let url = format!("{base_url}/blobs/{}", config.digest).parse()?;
            let found = get(&url, &headers).await.ok();
            found.and_then(|found| serde_json::from_slice(&found.body).ok()).into_iter().collect()
        }
        None => manifest.manifests.into_iter().filter_map(|listed| listed.platform).collect(),
    };
    Ok(FoundImage { digest: digest.parse()?, processors: processors(platforms) })
}

/// Returns the base URL of an image's repository. As in Docker, only local registries are reached
/// without TLS.
fn base_url(image: &ImageRef) -> String {
    let registry = image.registry();
    let path = image.repository();
    let path = path.strip_prefix(registry).unwrap_or(path).trim_start_matches('/');
    let (hub, hub_host) = DOCKER_HUB;
    match registry {
        _ if registry == hub && !path.contains('/') => {
            format!("https://{hub_host}/v2/library/{path}")
        }
        _ if registry == hub => format!("https://{hub_host}/v2/{path}"),
        _ if transport::is_local(registry) => format!("http://{registry}/v2/{path}"),
        _ => format!("https://{registry}/v2/{path}"),
    }
}

/// Responds to a registry's challenge, with the credentials or with a token obtained for them.
async fn authorize(
    registry: &str,
    refusal: &BufferedResponse,
    login: Option<&Data>,
) -> anyhow::Result<HeaderValue> {
    let asked = refusal
        .headers
        .get(WWW_AUTHENTICATE)
        .context("the registry requires authentication, but sent no challenge")?;
    let login: Option<Login> = login.and_then(|login| serde_json::from_slice(login.bytes()).ok());
    let basic =
        login.map(|login| challenge::basic(&login.username, &login.password)).transpose()?;
    match Challenge::parse(asked.to_str()?)? {
        Challenge::Basic => basic.context("the registry requires authentication"),
        Challenge::Bearer(url) => {
            transport::check_redirect(registry, url.authority().map_or("", Authority::as_str))?;
            let mut headers = HeaderMap::new();
            headers.extend(basic.map(|basic| (AUTHORIZATION, basic)));
            let response = get(&url, &headers).await?;
            if !response.status.is_success() {
                bail!("the registry rejected the credentials with {}", response.status);
            }
            challenge::bearer(&response.body)
        }
    }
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
