//! Resolves image digests for this daemon's manager: through the worker's container engine, which
//! knows about mirrors and insecure registries, or else directly from the registry.

use crate::image_registry;
use std::sync::Arc;
use tokio::sync::watch;
use tracing::info;
use weft_manager::api::{FoundImage, ImageRegistries};
use weft_proto::object::Data;
use weft_proto::spec::{Digest, ImageRef};
use weft_runtime::engine::EngineRuntime;

/// The container engine of this node, once its worker is running.
#[derive(Debug, Default)]
pub(crate) struct ImageResolver(pub(crate) watch::Sender<Option<Arc<EngineRuntime>>>);

#[tonic::async_trait]
impl ImageRegistries for ImageResolver {
    async fn digest(&self, image: &ImageRef, login: Option<Data>) -> Option<Digest> {
        Some(self.find(image, login).await?.digest)
    }

    async fn find(&self, image: &ImageRef, login: Option<Data>) -> Option<FoundImage> {
        // A node with containers disabled never contacts a registry.
        let engine = self.0.borrow().clone()?;
        let found = match engine.query_registry(image, login.as_ref()).await {
            Some(Ok((digest, processors))) => Ok(FoundImage { digest, processors }),
            Some(Err(reason)) => Err(reason),
            None => image_registry::find(image, login.as_ref())
                .await
                .map_err(|error| format!("{error:#}")),
        };
        if let Err(reason) = &found {
            info!(%image, reason, "cannot resolve the image digest");
        }
        found.ok()
    }
}
