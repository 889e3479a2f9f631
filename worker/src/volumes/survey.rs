//! Finds where the node's volumes are, and inspects them and the sources of bind mounts without
//! ever blocking for long.

use crate::volumes::inspect::{Found, Query, inspect};
use crate::volumes::process_volumes;
use crate::volumes::record::Record;
use crate::volumes::spare_dirs::ENGINE_AREA;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::Duration;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, timeout_at};
use tracing::warn;
use weft_proto::spec::DataSource;
use weft_runtime::{Runtime, VolumeStorage};

/// Time after which a path, or the engine, counts as not responding.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The node's volumes as they were last listed.
#[derive(Debug)]
pub(super) struct Survey {
    /// Directory with the volumes of process tasks.
    dir: PathBuf,
    /// `None` if they could not be listed.
    of_engine: Option<BTreeMap<String, VolumeStorage>>,
    of_processes: Option<BTreeSet<String>>,
    /// Inspections that hang, as on a network file system whose server is away. Each holds a
    /// thread, so a path gets only one.
    hanging: BTreeMap<PathBuf, JoinHandle<Found>>,
}

impl Survey {
    pub(super) fn new(dir: PathBuf) -> Self {
        Survey { dir, of_engine: None, of_processes: None, hanging: BTreeMap::new() }
    }

    /// Lists the volumes again.
    pub(super) async fn list(&mut self, runtime: &dyn Runtime) {
        self.of_engine =
            timeout_at(Instant::now() + TIMEOUT, runtime.volumes()).await.ok().flatten();
        if let Some(volumes) = &mut self.of_engine {
            volumes.retain(|name, _| name != ENGINE_AREA);
        }
        self.of_processes = process_volumes::list(&self.dir)
            .inspect_err(
                |error| warn!(dir = %self.dir.display(), %error, "cannot list the volumes"),
            )
            .ok();
    }

    /// Checks whether the last listing had all volumes.
    pub(super) fn is_complete(&self) -> bool {
        self.of_engine.is_some() && self.of_processes.is_some()
    }

    /// Returns the names of the volumes that could be listed.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        let of_engine = self.of_engine.iter().flat_map(BTreeMap::keys);
        of_engine.chain(self.of_processes.iter().flatten())
    }

    /// Checks whether a source is a volume of process tasks, and not one of the engine.
    pub(super) fn is_only_of_processes(&self, source: &DataSource) -> bool {
        let name = source.as_str();
        self.of_processes.as_ref().is_some_and(|names| names.contains(name))
            && self.of_engine.as_ref().is_none_or(|volumes| !volumes.contains_key(name))
    }

    /// Returns the directory that a volume of the engine is bound to by its options.
    pub(super) fn device(&self, source: &DataSource) -> Option<&PathBuf> {
        match self.of_engine.as_ref()?.get(source.as_str())? {
            VolumeStorage::Device(path) => Some(path),
            VolumeStorage::Directory(_) | VolumeStorage::Shared | VolumeStorage::Opaque => None,
        }
    }

    /// Returns where the engine keeps a volume.
    pub(super) fn storage(&self, name: &str) -> Option<&VolumeStorage> {
        self.of_engine.as_ref()?.get(name)
    }

    /// Returns the directory of any of the engine's ordinary volumes.
    pub(super) fn any_directory(&self) -> Option<&PathBuf> {
        self.of_engine.as_ref()?.values().find_map(|storage| match storage {
            VolumeStorage::Directory(path) => Some(path),
            VolumeStorage::Device(_) | VolumeStorage::Shared | VolumeStorage::Opaque => None,
        })
    }

    /// Returns where the files of a source are.
    pub(super) fn path(&self, source: &DataSource, record: Option<&Record>) -> Option<PathBuf> {
        let name = match source {
            DataSource::Bind(path) => return Some(path.into()),
            DataSource::Volume(name) => name,
        };
        if record.map_or_else(|| self.is_only_of_processes(source), |record| record.of_process) {
            return Some(process_volumes::data(&self.dir, name));
        }
        match self.storage(name)? {
            VolumeStorage::Directory(path) | VolumeStorage::Device(path) => Some(path.clone()),
            VolumeStorage::Shared | VolumeStorage::Opaque => None,
        }
    }

    /// Inspects a source; `None` if that is not possible now.
    pub(super) async fn inspect(
        &mut self,
        source: &DataSource,
        record: Option<&Record>,
        query: Query,
    ) -> Option<Found> {
        let name = match source {
            DataSource::Bind(path) => return self.inspect_path(path.into(), query).await,
            DataSource::Volume(name) => name,
        };
        let as_volume = Query { volume: true, ..query };
        let of_engine = self.of_engine.as_ref().map(|volumes| volumes.get(name).cloned());
        if record.map_or_else(|| self.is_only_of_processes(source), |record| record.of_process) {
            return self.inspect_path(process_volumes::data(&self.dir, name), as_volume).await;
        }
        let unmarked = Query { mark: None, ..as_volume };
        match (of_engine?, record.and_then(|record| record.device.clone())) {
            (Some(VolumeStorage::Directory(path)), _) => {
                // The engine may have another view of the file system.
                let found = self.inspect_path(path, as_volume).await?;
                Some(if found == Found::Absent && !self.sees_engine(name) {
                    Found::Opaque
                } else {
                    found
                })
            }
            (Some(VolumeStorage::Device(path)), _) | (None, Some(path)) => {
                self.inspect_path(path, unmarked).await
            }
            (Some(VolumeStorage::Shared), _) => Some(Found::Shared),
            (Some(VolumeStorage::Opaque), _) => Some(Found::Opaque),
            (None, None) => Some(Found::Absent),
        }
    }

    /// Checks whether the directory in which the engine keeps its volumes exists for this process.
    fn sees_engine(&self, name: &str) -> bool {
        let storage = self.of_engine.as_ref().and_then(|volumes| volumes.get(name));
        // As in /var/lib/docker/volumes/NAME/_data.
        matches!(storage, Some(VolumeStorage::Directory(path))
            if path.ancestors().nth(2).is_some_and(|volumes| volumes.exists()))
    }

    async fn inspect_path(&mut self, path: PathBuf, query: Query) -> Option<Found> {
        self.hanging.retain(|_, inspection| !inspection.is_finished());
        if self.hanging.contains_key(&path) {
            return None;
        }
        let own = path.clone();
        let mut inspection = spawn_blocking(move || inspect(&own, query));
        let Ok(found) = timeout_at(Instant::now() + TIMEOUT, &mut inspection).await else {
            warn!(path = %path.display(), "the file system does not respond");
            self.hanging.insert(path, inspection);
            return None;
        };
        found.ok()
    }
}
