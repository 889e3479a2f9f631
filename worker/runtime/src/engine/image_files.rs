//! Looks at the files of an image, through a temporary container that is never started.
//!
//! The task's own container will not do: its mounts hide files of the image, and the engine would
//! mount all of them for each request.

use crate::engine::Shared;
use crate::engine::client::{Engine, EngineError, EngineKind, status};
use crate::engine::container::{NOT_FOUND, remove_container};
use crate::engine::container_config::{NODE_LABEL, TASK_LABEL};
use crate::engine::create::create_container;
use crate::engine::image_pull::ImageDetails;
use bollard::errors::Error;
use bollard::models::{ContainerCreateBody, HostConfig, Mount, MountType};
use bollard::query_parameters::{
    ContainerArchiveInfoOptionsBuilder, DownloadFromContainerOptionsBuilder,
};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::BoxStream;
use std::io;
use tracing::warn;

/// Maximum size in bytes of a file that is read. /etc/passwd has about 60 bytes per user.
const MAX_BYTES: usize = 4 << 20;

/// Configures a container that is never started. `volumes` are those of the image, if known.
pub(super) fn temporary_container(
    node: &str,
    image: &str,
    volumes: &[String],
) -> ContainerCreateBody {
    // Keeps the engine from creating and populating the volumes that the image declares.
    let mounts = volumes.iter().map(|target| Mount {
        typ: Some(MountType::TMPFS),
        target: Some(target.clone()),
        ..Mount::default()
    });
    // A leftover is recognized as a container of this node that belongs to no task.
    let labels = [(NODE_LABEL, node), (TASK_LABEL, "")];
    ContainerCreateBody {
        image: Some(image.to_owned()),
        entrypoint: Some(vec!["/never-started".to_owned()]),
        labels: Some(labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into()),
        host_config: Some(HostConfig {
            network_mode: Some("none".to_owned()),
            mounts: Some(mounts.collect()),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    }
}

/// The files of an image. Its container is created on first use, and removed by `close`.
pub(super) struct ImageFiles<'a> {
    engine: &'a Engine,
    name: String,
    body: ContainerCreateBody,
    container: Option<String>,
}

impl<'a> ImageFiles<'a> {
    /// `name` is that of the task's container.
    pub(super) fn new(
        shared: &Shared,
        engine: &'a Engine,
        name: &str,
        image: &ImageDetails,
    ) -> Self {
        Self::of_image(shared, engine, name, &image.id, &image.volumes)
    }

    /// Like [`Self::new`], for an image with this ID and these `VOLUME`s.
    pub(super) fn of_image(
        shared: &Shared,
        engine: &'a Engine,
        name: &str,
        image: &str,
        volumes: &[String],
    ) -> Self {
        let body = temporary_container(&shared.config.node, image, volumes);
        Self { engine, name: format!("{name}.files"), body, container: None }
    }

    async fn container(&mut self) -> Option<String> {
        if self.container.is_none() {
            let created = create_container(self.engine, &self.name, &self.body).await;
            self.container = created
                .map_err(|error| EngineError::of(error, &self.engine.socket))
                .inspect_err(|error| warn!(%error, "cannot look at the files of an image"))
                .ok();
        }
        self.container.clone()
    }

    /// Checks whether a path exists; `None` if the engine cannot tell.
    pub(super) async fn has(&mut self, path: &str) -> Option<bool> {
        let container = self.container().await?;
        let options = ContainerArchiveInfoOptionsBuilder::default().path(path).build();
        match self.engine.docker.get_container_archive_info(&container, Some(options)).await {
            Ok(_) => Some(true),
            Err(error) if status(&error) == Some(NOT_FOUND) => {
                // The same status means that the container was pruned.
                self.engine.docker.inspect_container(&container, None).await.ok().map(|_| false)
            }
            Err(_) => None,
        }
    }

    /// Returns where a symbolic link leads in the end; `None` for any other path.
    pub(super) async fn link_target(&mut self, path: &str) -> Option<String> {
        let container = self.container().await?;
        let options = ContainerArchiveInfoOptionsBuilder::default().path(path).build();
        let found = self.engine.docker.get_container_archive_info(&container, Some(options)).await;
        Some(found.ok()?.link_target).filter(|target| !target.is_empty())
    }

    /// Returns true if a link whose target is missing counts as existing. Podman follows it.
    pub(super) fn sees_links(&self) -> bool {
        self.engine.kind == EngineKind::Docker
    }

    /// Downloads a file or a directory as a tar archive; `None` if the engine cannot.
    pub(super) async fn archive(
        &mut self,
        path: &str,
    ) -> Option<BoxStream<'a, Result<Bytes, Error>>> {
        let container = self.container().await?;
        let options = DownloadFromContainerOptionsBuilder::default().path(path).build();
        Some(self.engine.docker.download_from_container(&container, Some(options)).boxed())
    }

    /// Reads a text file, which is empty if it is missing; `None` if the engine cannot tell.
    pub(super) async fn read(&mut self, path: &str) -> Option<String> {
        let mut chunks = self.archive(path).await?;
        let mut archive = Vec::new();
        while let Some(chunk) = chunks.next().await {
            match chunk {
                Ok(chunk) if archive.len() < MAX_BYTES => archive.extend_from_slice(&chunk),
                Ok(_) => return None,
                Err(_) => return (!self.has(path).await?).then(String::new),
            }
        }
        let mut archive = tar::Archive::new(archive.as_slice());
        let file = archive.entries().ok()?.next()?.ok()?;
        file.header().entry_type().is_file().then(|| io::read_to_string(file).ok())?
    }

    pub(super) async fn close(self) {
        if let Some(container) = self.container
            && let Err(error) = remove_container(self.engine, &container).await
        {
            warn!(%error, container, "cannot remove a temporary container");
        }
    }
}
