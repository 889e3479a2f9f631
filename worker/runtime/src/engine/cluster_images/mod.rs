//! Gives the engine an image that the managers store.
//!
//! For the time of one pull, the node is a registry on loopback, which engines use without TLS or
//! configuration. The image then gets a name without the port, so the port need not be reserved.
//!
//! ```text
//! engine ──pull──► registry on 127.0.0.1 ──► any manager
//! ```

mod podman;
mod registry;
#[cfg(test)]
mod tests;

use crate::engine::client::{Engine, EngineError, EngineKind};
use crate::engine::image_pull;
use async_trait::async_trait;
use bollard::auth::DockerCredentials;
use bollard::query_parameters::{RemoveImageOptions, TagImageOptionsBuilder};
use bytes::Bytes;
use futures::stream::BoxStream;
use parking_lot::Mutex;
use registry::LoopbackRegistry;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Weak};
use tokio::sync::OwnedMutexGuard;
use weft_proto::TaskId;
use weft_proto::spec::{Digest, Image};

/// Part of a blob, with the size of the whole.
pub struct BlobData {
    /// Size of the whole blob in bytes.
    pub size: u64,
    /// The bytes from the requested offset on. An error is a message for users.
    pub chunks: BoxStream<'static, Result<Bytes, String>>,
}

impl fmt::Debug for BlobData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlobData").field("size", &self.size).finish_non_exhaustive()
    }
}

/// The images and packs of the managers. Errors are messages for users.
#[async_trait]
pub trait ClusterImages: fmt::Debug + Send + Sync {
    /// Reads a blob from an offset on. If a manager fails, another one continues.
    async fn read(&self, digest: &Digest, offset: u64) -> Result<BlobData, String>;

    /// Waits until the managers have copied the image of a task from its registry. Returns false at
    /// once if they do not cache it. `waiting` is called while they copy.
    async fn cache(&self, task: TaskId, waiting: &(dyn Fn() + Sync)) -> Result<bool, String>;

    /// Returns a source whose reads share one connection to each manager, for many small blobs.
    fn with_shared_connections(self: Arc<Self>) -> Arc<dyn ClusterImages>;
}

/// Lets one task at a time pull each image. The others then find it on the node.
#[derive(Debug, Default)]
pub(super) struct PullTurns(Mutex<BTreeMap<String, Weak<tokio::sync::Mutex<()>>>>);

impl PullTurns {
    pub(super) async fn take(&self, name: &str) -> OwnedMutexGuard<()> {
        let turn = {
            let mut turns = self.0.lock();
            turns.retain(|_, turn| turn.strong_count() > 0);
            let turn = turns.get(name).and_then(Weak::upgrade).unwrap_or_default();
            turns.insert(name.to_owned(), Arc::downgrade(&turn));
            turn
        };
        turn.lock_owned().await
    }
}

/// Pulls an image from the managers, and gives it `name`.
pub(super) async fn pull(
    engine: &Engine,
    source: Arc<dyn ClusterImages>,
    image: &Image,
    name: &str,
    downloading: &(impl Fn(i64) + Sync),
) -> Result<(), EngineError> {
    let reference = &image.reference;
    let refused = |why: String| {
        EngineError::Refused(format!("cannot pull image {reference} from the managers: {why}"))
    };
    let (Some(digest), Some((repository, tag))) = (&image.digest, name.rsplit_once(':')) else {
        return Err(refused("it has no digest".to_owned()));
    };
    let registry = LoopbackRegistry::start(source, digest.clone()).await;
    let registry = registry.map_err(|error| refused(error.to_string()))?;
    // By tag, since Podman cannot remove a name with a digest. The registry verifies the manifest.
    let temporary = format!("{}/{}:{tag}", registry.addr, reference.path());
    let login = DockerCredentials {
        username: Some(registry::USER.to_owned()),
        password: Some(registry.password.clone()),
        serveraddress: Some(registry.addr.to_string()),
        ..DockerCredentials::default()
    };
    let failed = |error| EngineError::of(error, &engine.socket);
    let pulled = match engine.kind {
        EngineKind::Docker => image_pull::pull(engine, &temporary, Some(login), downloading).await,
        EngineKind::Podman => podman::pull(&engine.socket, &temporary, &login).await,
    };
    match pulled.map_err(failed) {
        // The engine only knows that a request failed.
        Err(EngineError::Refused(why)) => return Err(refused(registry.failure().unwrap_or(why))),
        other => other?,
    }
    let options = TagImageOptionsBuilder::default().repo(repository).tag(tag).build();
    let tagged = engine.docker.tag_image(&temporary, Some(options)).await;
    // A name that stays only keeps the image from being collected.
    drop(engine.docker.remove_image(&temporary, None::<RemoveImageOptions>, None).await);
    tagged.map_err(failed)
}
