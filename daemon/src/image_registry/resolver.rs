//! Queries registries for this daemon's manager: through Docker, which knows about mirrors and
//! insecure registries, or else directly.

use crate::image_registry;
use anyhow::Context as _;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};
use http::header::{CONTENT_TYPE, HOST};
use http::{Method, Request, StatusCode};
use http_body_util::BodyExt;
use hyper::body::Bytes;
use serde_json::Value;
use std::path::Path;
use std::sync::Arc;
use tokio::net::UnixStream;
use tokio::sync::watch;
use tracing::info;
use weft_commands::image::digest::FoundImage;
use weft_http::exchange;
use weft_manager::blobs::{DocumentKind, Upstream};
use weft_manager::registries::{ImageRegistries, RegistryError};
use weft_proto::login::{Credentials, Login, LoginScope};
use weft_proto::spec::{Digest, ImageRef};
use weft_runtime::engine::EngineRuntime;
use weft_runtime::engine::registry::{Failure, FailureKind, with_logins};

/// Maximum size of Docker's response to a login in bytes, which is a message or a token.
const RESPONSE_MAX: usize = 64 << 10;

/// The container engine of this node, once its worker is running.
#[derive(Debug, Default)]
pub(crate) struct ImageResolver(pub(crate) watch::Sender<Option<Arc<EngineRuntime>>>);

impl ImageResolver {
    /// Returns the engine. A node with containers disabled never contacts a registry.
    fn engine(&self) -> Result<Arc<EngineRuntime>, RegistryError> {
        let engine = self.0.borrow().clone();
        engine.ok_or_else(|| RegistryError::NoAnswer("this manager runs no containers".to_owned()))
    }
}

#[tonic::async_trait]
impl ImageRegistries for ImageResolver {
    async fn find(&self, image: &ImageRef, logins: &[Login]) -> Result<FoundImage, RegistryError> {
        let engine = &self.engine()?;
        let request = |login: Option<Credentials>| async move {
            match engine.query_registry(image, login.clone()).await {
                Some(found) => found.map(|(digest, processors)| FoundImage { digest, processors }),
                None => image_registry::find(image, login.as_ref()).await,
            }
        };
        with_logins(image, logins, &image_registry::helpers(), request).await.map_err(|refusal| {
            info!(%image, reason = refusal.message, "cannot resolve the image digest");
            if refusal.kind.depends_on_login() || refusal.kind == FailureKind::UnknownManifest {
                RegistryError::Rejected(refusal.message)
            } else {
                RegistryError::NoAnswer(refusal.message)
            }
        })
    }

    async fn current_digest(
        &self,
        image: &ImageRef,
        logins: &[Login],
    ) -> Result<Digest, RegistryError> {
        self.engine()?;
        let request = |login: Option<Credentials>| async move {
            image_registry::head(image, login.as_ref()).await
        };
        match with_logins(image, logins, &image_registry::helpers(), request).await {
            Ok(Some(digest)) => Ok(digest),
            Err(refusal) if refusal.kind != FailureKind::Unreachable => {
                Err(RegistryError::Rejected(refusal.message))
            }
            // The engine may know a way there: a proxy, an exception from TLS, or a name that a
            // firewall accepts.
            Ok(None) | Err(_) => Ok(self.find(image, logins).await?.digest),
        }
    }

    async fn verify(
        &self,
        registry: &LoginScope,
        credentials: &Credentials,
    ) -> Result<(), RegistryError> {
        let engine = self.engine()?;
        let credentials = match (credentials.without_helper(), &credentials.helper) {
            (None, Some(name)) => {
                let fresh = image_registry::helpers().get(name, registry).await;
                fresh.map_err(RegistryError::NoAnswer)?
            }
            (stored, _) => stored.unwrap_or_default(),
        };
        let verified = match engine.docker_socket() {
            Some(socket) => verify_with_docker(&socket, registry, &credentials)
                .await
                .map_err(|error| RegistryError::NoAnswer(format!("{error:#}")))?,
            None => image_registry::verify(registry, &credentials).await,
        };
        verified.map_err(|Failure { kind, why }| {
            if matches!(kind, FailureKind::Unauthorized | FailureKind::Denied) {
                RegistryError::Rejected(why)
            } else {
                RegistryError::NoAnswer(why)
            }
        })
    }
}

#[tonic::async_trait]
impl Upstream for ImageResolver {
    async fn download(
        &self,
        image: &ImageRef,
        logins: &[Login],
        kind: DocumentKind,
        digest: &Digest,
    ) -> Result<BoxStream<'static, Result<Bytes, String>>, String> {
        self.engine().map_err(|_| "the leader runs no containers")?;
        let kind = match kind {
            DocumentKind::Manifest => "manifests",
            DocumentKind::Blob => "blobs",
        };
        let path = &format!("{}/{kind}/{digest}", LoginScope::of_image(image).path());
        let request = |login: Option<Credentials>| async move {
            image_registry::open(&Method::GET, image, login.as_ref(), path).await
        };
        let response = with_logins(image, logins, &image_registry::helpers(), request).await;
        let body = response.map_err(|refusal| refusal.message)?.into_body();
        Ok(body.into_data_stream().map_err(|error| error.to_string()).boxed())
    }
}

/// Has Docker check credentials, as `docker login` does. Docker stores nothing. The client library
/// lacks this call.
async fn verify_with_docker(
    socket: &Path,
    registry: &LoginScope,
    credentials: &Credentials,
) -> anyhow::Result<Result<(), Failure>> {
    let mut body = serde_json::to_value(credentials)?;
    body["serveraddress"] = registry.server_address().into();
    let request = Request::post("/auth")
        .header(HOST, "docker")
        .header(CONTENT_TYPE, "application/json")
        .body(body.to_string().into_bytes())?;
    let stream = UnixStream::connect(socket).await.context("Docker is not responding")?;
    let response = exchange(stream, request, RESPONSE_MAX).await?;
    if response.status().is_success() {
        return Ok(Ok(()));
    }
    let error: Value = serde_json::from_slice(response.body())?;
    let why = error["message"].as_str().unwrap_or_default().to_owned();
    Ok(Err(if response.status() == StatusCode::UNAUTHORIZED {
        Failure { kind: FailureKind::Unauthorized, why }
    } else {
        Failure::of_login(why)
    }))
}
