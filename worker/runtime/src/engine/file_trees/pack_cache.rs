//! Keeps the [packs](weft_proto::packs) of large trees on the node's disk, so that the next task downloads
//! only what has changed, and one after a reboot nothing. They stay encrypted there.

use crate::engine::client::EngineError;
use crate::engine::{ClusterImages, EngineConfig, Shared};
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use rayon::prelude::*;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{self, BufRead};
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::task::spawn_blocking;
use tracing::warn;
use weft_archive::join;
use weft_proto::TaskId;
use weft_proto::object::Blob;
use weft_proto::packs::{Pack, PackList};

/// The directory of the packs, next to [`EngineConfig::record`].
const DIRECTORY: &str = "packs";
/// Number of packs that are downloaded at a time, which hides the delay of each request.
const DOWNLOADS: usize = 8;
/// How long a pack is kept without a task, for a rollback or a restart.
const UNUSED_KEPT: Duration = Duration::from_hours(24);
/// Interval at which unused packs are removed. The first time is late enough for tasks to have started.
const COLLECT_INTERVAL: Duration = Duration::from_hours(1);

/// The directory of a node's packs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct PackCache(pub(super) PathBuf);

impl PackCache {
    pub(super) fn of(config: &EngineConfig) -> Self {
        PackCache(config.record.with_file_name(DIRECTORY))
    }

    fn path(&self, pack: &Blob) -> PathBuf {
        self.0.join(pack.digest.hex())
    }

    /// Returns the archive that the data of a secret or config is, or lists.
    pub(super) fn archive<'a>(&'a self, data: &'a [u8]) -> Box<dyn BufRead + 'a> {
        match PackList::decode(data) {
            Some(list) => Box::new(join(list.archive, move |pack| fs::read(self.path(pack)))),
            None => Box::new(data),
        }
    }

    /// Downloads the packs of an archive that this node lacks. `managers` is `None` while it is locked.
    pub(super) async fn download(
        &self,
        managers: Option<Arc<dyn ClusterImages>>,
        task: TaskId,
        list: &PackList,
    ) -> Result<(), EngineError> {
        let (cache, packs) = (self.clone(), list.archive.clone());
        let missing = on_disk(move || cache.missing(&packs)).await?;
        if missing.is_empty() {
            return Ok(());
        }
        let managers = managers.ok_or_else(|| failed("this node is locked"))?;
        let managers = managers.with_shared_connections();
        let mut running = FuturesUnordered::new();
        for pack in missing {
            running.push(self.download_one(&*managers, task, pack));
            if running.len() >= DOWNLOADS {
                running.next().await.transpose()?;
            }
        }
        while running.next().await.transpose()?.is_some() {}
        Ok(())
    }

    /// Packs are not synced, so those that are present are verified.
    fn missing(&self, packs: &[Pack]) -> io::Result<BTreeSet<Blob>> {
        DirBuilder::new().recursive(true).mode(0o700).create(&self.0)?;
        // Decrypting detects damage as well as the digest does, and is several times faster.
        let is_intact =
            |pack: &Pack| fs::read(self.path(&pack.blob())).and_then(|it| pack.open(it)).is_ok();
        Ok(packs.par_iter().filter(|pack| !is_intact(pack)).map(Pack::blob).collect())
    }

    async fn download_one(
        &self,
        managers: &dyn ClusterImages,
        task: TaskId,
        pack: Blob,
    ) -> Result<(), EngineError> {
        let mut blob = managers.read(&pack.digest, 0).await.map_err(failed)?;
        // The list may name any blob, also the layer of an image.
        if blob.size != pack.size {
            return Err(failed(format!("{} is not the pack that is listed", pack.digest)));
        }
        let mut bytes = Vec::new();
        while let Some(chunk) = blob.chunks.next().await {
            bytes.extend_from_slice(&chunk.map_err(failed)?);
        }
        // A task of another service may download the same pack.
        let path = self.path(&pack);
        let fresh = path.with_extension(task.as_str());
        on_disk(move || fs::write(&fresh, bytes).and_then(|()| fs::rename(&fresh, path))).await
    }

    /// Removes the packs that have not been `used` for a while. The time of a file is that of its last use.
    pub(super) fn collect(&self, used: &[PackList], now: SystemTime) -> io::Result<()> {
        let used = used.iter().flat_map(|list| &list.archive);
        let used: BTreeSet<PathBuf> = used.map(|pack| self.path(&pack.blob())).collect();
        for entry in fs::read_dir(&self.0).into_iter().flatten().flatten() {
            let Ok(last_use) = entry.metadata().and_then(|file| file.modified()) else { continue };
            if used.contains(&entry.path()) {
                File::open(entry.path())?.set_modified(now)?;
            } else if now.duration_since(last_use).is_ok_and(|age| age > UNUSED_KEPT) {
                fs::remove_file(entry.path())?;
            }
        }
        Ok(())
    }
}

/// Removes unused packs until the runtime is dropped.
pub(crate) async fn collect_packs(shared: Arc<Shared>) {
    loop {
        tokio::time::sleep(COLLECT_INTERVAL).await;
        let (files, cache) = (shared.files.clone(), PackCache::of(&shared.config));
        let now = (shared.config.now)();
        let collect = move || {
            let tasks = files.tasks().into_iter();
            let used: Vec<PackList> =
                tasks.flat_map(|task| files.trees(task).pack_lists()).collect();
            cache.collect(&used, now)
        };
        if let Ok(Err(error)) = spawn_blocking(collect).await {
            warn!(%error, "cannot remove the unused packs of deployed files");
        }
    }
}

async fn on_disk<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, EngineError> {
    spawn_blocking(work).await.map_err(failed)?.map_err(failed)
}

fn failed(why: impl std::fmt::Display) -> EngineError {
    EngineError::Refused(format!("cannot download its files from the managers: {why}"))
}
