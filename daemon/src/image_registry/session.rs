//! Sends requests to one registry, and authenticates when it asks for that.

use crate::image_registry::challenge::Challenge;
use crate::image_registry::transport::BODY_MAX;
use crate::image_registry::{challenge, transport};
use anyhow::Context;
use http::header::{ACCEPT, AUTHORIZATION, WWW_AUTHENTICATE};
use http::uri::Authority;
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode, Uri};
use hyper::body::Incoming;
use weft_http::{buffer, is_local};
use weft_proto::login::{Credentials, LoginScope};

/// Accepted manifest types: multi-architecture indexes and single images.
const MANIFESTS: &str = "application/vnd.oci.image.index.v1+json, \
    application/vnd.docker.distribution.manifest.list.v2+json, \
    application/vnd.oci.image.manifest.v1+json, \
    application/vnd.docker.distribution.manifest.v2+json";
/// Docker Hub's name in image references, and the host of its registry.
const DOCKER_HUB: (&str, &str) = ("docker.io", "registry-1.docker.io");

/// Requests to a registry with the same credentials.
pub(super) struct Session<'a> {
    registry: LoginScope,
    login: Option<&'a Credentials>,
    headers: HeaderMap,
    without_tls: bool,
}

impl<'a> Session<'a> {
    pub(super) fn new(scope: &LoginScope, login: Option<&'a Credentials>) -> Self {
        let headers = HeaderMap::from_iter([(ACCEPT, HeaderValue::from_static(MANIFESTS))]);
        Self { registry: scope.registry(), login, headers, without_tls: false }
    }

    /// A session over plain HTTP. It has no credentials, since anybody on the path may respond.
    pub(super) fn without_tls(scope: &LoginScope) -> Self {
        Self { without_tls: true, ..Self::new(scope, None) }
    }

    /// Returns the URL of a path in the registry's API. As in Docker, only local registries are
    /// reached without TLS.
    pub(super) fn url(&self, path: &str) -> String {
        let (hub, hub_host) = DOCKER_HUB;
        match self.registry.as_str() {
            registry if registry == hub => format!("https://{hub_host}/v2/{path}"),
            registry if self.without_tls || is_local(registry) => {
                format!("http://{registry}/v2/{path}")
            }
            registry => format!("https://{registry}/v2/{path}"),
        }
    }

    /// Fetches a document. If the registry's token server refuses, the response is that server's.
    ///
    /// # Errors
    /// The registry is unreachable, or does not follow the protocol.
    pub(super) async fn get(&mut self, path: &str) -> anyhow::Result<Response<Vec<u8>>> {
        match self.open(&Method::GET, path).await? {
            Ok(response) => buffer(response, BODY_MAX).await,
            Err(refusal) => Ok(refusal),
        }
    }

    /// Sends a request. Returns a successful response with its body unread, and others buffered.
    ///
    /// # Errors
    /// As for [`Session::get`].
    pub(super) async fn open(
        &mut self,
        method: &Method,
        path: &str,
    ) -> anyhow::Result<Result<Response<Incoming>, Response<Vec<u8>>>> {
        let url: Uri = self.url(path).parse()?;
        let mut response = self.send(method, &url, &self.headers).await?;
        let asked = response.headers().get(WWW_AUTHENTICATE);
        if let Some(asked) = asked.filter(|_| response.status() == StatusCode::UNAUTHORIZED) {
            let authorization = match (Challenge::parse(asked.to_str()?)?, self.basic()?) {
                (Challenge::Basic, basic) => basic,
                (Challenge::Bearer(url), basic) => {
                    let granted = self.request_token(&url, basic).await?;
                    if !granted.status().is_success() {
                        return Ok(Err(granted));
                    }
                    Some(challenge::bearer(granted.body())?)
                }
            };
            if let Some(authorization) = authorization {
                self.headers.insert(AUTHORIZATION, authorization);
                response = self.send(method, &url, &self.headers).await?;
            }
        }
        if response.status().is_success() {
            return Ok(Ok(response));
        }
        Ok(Err(buffer(response, BODY_MAX).await?))
    }

    /// Only the registry itself is ever asked without TLS, whatever server its responses name.
    async fn send(
        &self,
        method: &Method,
        url: &Uri,
        headers: &HeaderMap,
    ) -> anyhow::Result<Response<Incoming>> {
        let is_registry = url.authority().is_some_and(|server| server == self.registry.as_str());
        if self.without_tls && is_registry {
            transport::open_without_tls(method, url, headers).await
        } else {
            transport::open(method, url, headers).await
        }
    }

    fn basic(&self) -> anyhow::Result<Option<HeaderValue>> {
        let both =
            self.login.and_then(|login| login.username.as_ref().zip(login.password.as_ref()));
        both.map(|(user, password)| challenge::basic(user, password)).transpose()
    }

    async fn request_token(
        &self,
        url: &Uri,
        basic: Option<HeaderValue>,
    ) -> anyhow::Result<Response<Vec<u8>>> {
        let server = url.authority().map_or("", Authority::as_str);
        transport::check_redirect(self.registry.as_str(), server)?;
        let Some(token) = self.login.and_then(|login| login.identity_token.as_ref()) else {
            let headers = HeaderMap::from_iter(basic.map(|basic| (AUTHORIZATION, basic)));
            return buffer(self.send(&Method::GET, url, &headers).await?, BODY_MAX).await;
        };
        let form = challenge::refresh_form(url, token);
        let mut response = transport::post(url, form).await.context("cannot renew the token")?;
        // OAuth reports an expired token as a bad request.
        if response.status() == StatusCode::BAD_REQUEST {
            *response.status_mut() = StatusCode::UNAUTHORIZED;
        }
        Ok(response)
    }
}
