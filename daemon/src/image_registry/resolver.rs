//! Queries registries for this daemon's manager: through Docker, which knows about mirrors and
//! insecure registries, or else directly.

use crate::http_client::exchange;
use crate::image_registry;
use anyhow::Context as _;
use http::header::{CONTENT_TYPE, HOST};
use http::{Request, StatusCode};
use serde_json::Value;
use std::path::Path;
use std::sync::Arc;
use tokio::net::UnixStream;
use tokio::sync::watch;
use tracing::info;
use weft_manager::api::{FoundImage, ImageRegistries, RegistryError};
use weft_proto::login::{Credentials, Login, LoginScope};
use weft_proto::spec::ImageRef;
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
        .body(body.to_string())?;
    let stream = UnixStream::connect(socket).await.context("Docker is not responding")?;
    let response = exchange(stream, request, RESPONSE_MAX).await?;
    if response.status.is_success() {
        return Ok(Ok(()));
    }
    let error: Value = serde_json::from_slice(&response.body)?;
    let why = error["message"].as_str().unwrap_or_default().to_owned();
    Ok(Err(if response.status == StatusCode::UNAUTHORIZED {
        Failure { kind: FailureKind::Unauthorized, why }
    } else {
        Failure::of_login(why)
    }))
}
