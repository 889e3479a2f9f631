//! Keeps the node's spare copies: directories on the file system of its volumes that no task can
//! mount, and that become a volume by a rename.

use crate::volumes::inspect::Found;
use crate::volumes::inventory::Inventory;
use crate::volumes::{NodeData, process_volumes};
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::sync::MutexGuard;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep};
use weft_proto::object::{
    Content, DataEpoch, DataId, RemovedCopy, RemovedVolume, Replica, SpareCopy, SpareRole,
};
use weft_proto::spec::DataSource;
use weft_proto::time::Timestamp;
use weft_runtime::VolumeStorage;

/// How long a job waits for the container engine. After a restart, it resumes before that is connected.
const ENGINE_WAIT: Duration = Duration::from_secs(30);

/// A volume that exists for a moment, to learn where the engine keeps volumes.
const PROBE: &str = "weft-probe";
/// The directories with spares: among the volumes of process tasks, and on the engine's own disk.
pub(super) const OWN_AREA: &str = ".spares";
pub(super) const ENGINE_AREA: &str = "weft-spares";

/// Identifies a spare on its node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct SpareId(u64);

/// Why a spare is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Role {
    /// A job is filling it. It is deleted if that ends without it.
    Incoming,
    Standby,
    Retired,
    Diverged,
    /// It has the manifests and spools with which a volume is copied.
    Work,
    /// It is being deleted.
    Trash,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Spare {
    pub(crate) volume: String,
    pub(crate) role: Role,
    pub(crate) dir: PathBuf,
    /// It is for tasks without an image.
    pub(crate) of_process: bool,
    /// The instant that it shows.
    pub(crate) at: Timestamp,
    pub(crate) bytes: u64,
    /// Identifies its content; 0 while that is incomplete.
    pub(crate) token: u64,
    /// The ID of the data that it is a copy of.
    pub(crate) lineage: u64,
    /// It has a committed journal, which must be applied before it is used.
    pub(crate) journal: bool,
    /// When it is deleted, if it is a work directory or of a removed volume. The managers decide
    /// about the others.
    pub(crate) expires: Option<Timestamp>,
    /// The replicas that used it as a volume, with their epochs then.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) replicas: BTreeMap<Replica, DataEpoch>,
    /// Set once its volume was removed. `volume` then has the reference, which frees the name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) removed: Option<RemovedVolume>,
}

impl Spare {
    /// Returns the directory with its files.
    pub(crate) fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Checks whether it has all files of a volume, as at one instant.
    pub(crate) fn is_complete(&self) -> bool {
        matches!(self.role, Role::Standby | Role::Retired | Role::Diverged)
    }

    /// Returns the name of the volume that it is a copy of, also if that was removed.
    pub(crate) fn origin(&self) -> &str {
        self.removed.as_ref().map_or(&self.volume, |removed| &removed.name)
    }

    /// Checks whether it keeps the data of a removed volume.
    pub(super) fn is_of_removed(&self) -> bool {
        self.removed.is_some() && self.is_complete()
    }

    pub(super) fn report_removed(&self) -> Option<RemovedCopy> {
        let volume = self.removed.clone()?;
        self.is_complete().then_some(RemovedCopy { volume, at: self.at })
    }

    /// Describes it for the managers. `measured` is the space that it takes on its disk.
    pub(super) fn report(&self, measured: Option<u64>) -> Option<SpareCopy> {
        if self.removed.is_some() {
            return None;
        }
        let role = match self.role {
            Role::Standby => SpareRole::Standby,
            Role::Retired => SpareRole::Retired,
            Role::Diverged => SpareRole::Diverged,
            Role::Incoming | Role::Work | Role::Trash => return None,
        };
        let data = DataId::known(self.lineage);
        // It takes at least what its files hold, also if it was last measured while it was filled.
        let bytes = self.bytes.max(measured.unwrap_or(0));
        Some(SpareCopy { volume: self.volume.clone(), role, at: self.at, bytes, data })
    }
}

/// A volume on this node.
#[derive(Clone, Debug)]
pub(crate) struct Located {
    pub(crate) name: String,
    pub(crate) path: PathBuf,
    pub(crate) of_process: bool,
    /// The ID of its data; 0 if it has none.
    pub(crate) lineage: u64,
    /// It had no data when it was located.
    pub(crate) is_empty: bool,
}

impl NodeData {
    /// Finds a volume whose data is intact.
    pub(crate) async fn locate(&self, name: &str) -> Result<Located, String> {
        let inventory = &mut *self.lock_for_job(name).await;
        let (located, content) = self.look_at(inventory, name).await?;
        match (located, content) {
            (Some(located), Content::Data | Content::Empty) => Ok(located),
            _ => Err(format!("volume {name} is {}", content.name())),
        }
    }

    /// Locks the inventory once a volume can be inspected, or the time for that is up.
    pub(super) async fn lock_for_job(&self, name: &str) -> MutexGuard<'_, Inventory> {
        let deadline = Instant::now() + ENGINE_WAIT;
        loop {
            let mut inventory = self.inventory.lock().await;
            if inventory.survey.is_complete()
                || self.look_at(&mut inventory, name).await.is_ok()
                || Instant::now() >= deadline
            {
                return inventory;
            }
            drop(inventory);
            sleep(Duration::from_millis(250)).await;
        }
    }

    /// Inspects a volume now. It has a location if it is a directory here.
    pub(super) async fn look_at(
        &self,
        inventory: &mut Inventory,
        name: &str,
    ) -> Result<(Option<Located>, Content), String> {
        inventory.load()?;
        self.finish_swaps(inventory).await?;
        inventory.survey.list(&*self.runtime).await;
        inventory.note_stops(&self.runtime.observe());
        let source = DataSource::Volume(name.to_owned());
        inventory.refresh(&source, false).await;
        let content = inventory.content(&source);
        let content = content.ok_or_else(|| format!("volume {name} cannot be inspected now"))?;
        let Some(Found::Local(files)) = inventory.found.get(&source) else {
            return Ok((None, content));
        };
        let record = inventory.ledger.records.get(&source);
        let of_process = record
            .map_or_else(|| inventory.survey.is_only_of_processes(&source), |it| it.of_process);
        let path = match inventory.survey.storage(name) {
            _ if of_process => Some(process_volumes::data(&self.dir, name)),
            Some(VolumeStorage::Directory(path) | VolumeStorage::Device(path)) => {
                Some(path.clone())
            }
            Some(VolumeStorage::Shared | VolumeStorage::Opaque) | None => None,
        };
        let lineage = files.id.map_or(0, |id| id.0);
        let (name, is_empty) = (name.to_owned(), content == Content::Empty);
        Ok((path.map(|path| Located { name, path, of_process, lineage, is_empty }), content))
    }

    /// Returns all spares.
    pub(crate) async fn spares(&self) -> BTreeMap<SpareId, Spare> {
        self.inventory.lock().await.ledger.spares.clone()
    }

    /// Changes the records of spares, atomically and durably.
    pub(crate) async fn update_spares(
        &self,
        update: impl FnOnce(&mut BTreeMap<SpareId, Spare>),
    ) -> Result<(), String> {
        let inventory = &mut *self.inventory.lock().await;
        inventory.load()?;
        update(&mut inventory.ledger.spares);
        self.commit(inventory).await
    }

    pub(super) async fn commit(&self, inventory: &mut Inventory) -> Result<(), String> {
        let saved = inventory.save().await;
        saved.map_err(|error| format!("cannot record which data it has: {error}"))?;
        self.publish(inventory);
        Ok(())
    }

    /// Creates an empty spare, without its directory `data`.
    pub(crate) async fn new_spare(
        &self,
        volume: &str,
        role: Role,
        of_process: bool,
    ) -> Result<(SpareId, Spare), String> {
        let inventory = &mut *self.inventory.lock().await;
        inventory.load()?;
        self.check_not_deleting(volume)?;
        let added = self.add_spare(inventory, volume, role, of_process, create_private).await?;
        self.commit(inventory).await?;
        Ok(added)
    }

    pub(super) async fn add_spare(
        &self,
        inventory: &mut Inventory,
        volume: &str,
        role: Role,
        of_process: bool,
        create: fn(&Path) -> io::Result<()>,
    ) -> Result<(SpareId, Spare), String> {
        let of_engine = match of_process {
            true => None,
            false => Some(self.engine_volumes(inventory).await?),
        };
        let (id, own) = (SpareId((inventory.new_id)()), self.dir.join(OWN_AREA));
        let name = format!("{:016x}", id.0);
        let dir = blocking(move || {
            let dir = area(own, of_engine.as_deref())?.join(name);
            create(&dir).map(|()| dir)
        });
        let spare = Spare {
            volume: volume.to_owned(),
            role,
            dir: dir.await.map_err(|error| format!("cannot create a copy of {volume}: {error}"))?,
            of_process,
            at: Timestamp::default(),
            bytes: 0,
            token: 0,
            lineage: 0,
            journal: false,
            expires: None,
            replicas: BTreeMap::new(),
            removed: None,
        };
        inventory.ledger.spares.insert(id, spare.clone());
        Ok((id, spare))
    }

    /// Returns the directory in which the engine keeps its volumes.
    async fn engine_volumes(&self, inventory: &mut Inventory) -> Result<PathBuf, String> {
        inventory.survey.list(&*self.runtime).await;
        let volume = match inventory.survey.any_directory() {
            Some(path) => path.clone(),
            None => {
                let path = self.engine_directory(PROBE).await?;
                self.runtime.remove_volume(PROBE).await?;
                path
            }
        };
        Ok(volumes_dir(&volume))
    }

    /// Creates a volume of the engine unless it exists, and returns its directory.
    pub(super) async fn engine_directory(&self, name: &str) -> Result<PathBuf, String> {
        match self.runtime.create_volume(name).await? {
            VolumeStorage::Directory(path) => Ok(path),
            VolumeStorage::Device(_) | VolumeStorage::Shared | VolumeStorage::Opaque => {
                Err(format!(
                    "its volume {name} has a driver or options, so its files are not Weft's to replace"
                ))
            }
        }
    }
}

/// Returns the directory with all volumes of an engine, from one like /var/lib/docker/volumes/NAME/_data.
pub(super) fn volumes_dir(volume: &Path) -> PathBuf {
    volume.ancestors().nth(2).unwrap_or(volume).to_owned()
}

/// Chooses a directory for spares from which they can be renamed to the engine's `volumes`. That
/// directory itself comes last, because Docker takes whatever is in it for a volume.
pub(super) fn area(own: PathBuf, volumes: Option<&Path>) -> io::Result<PathBuf> {
    create_private(&own)?;
    let Some(volumes) = volumes else { return Ok(own) };
    let mount = |path: &Path| {
        let found = statx(CWD, path, AtFlags::empty(), StatxFlags::MNT_ID)?;
        Ok::<_, io::Error>((found.stx_mnt_id, found.stx_dev_major, found.stx_dev_minor))
    };
    let root = volumes.parent().unwrap_or(volumes);
    Ok(if mount(&own)? == mount(volumes)? {
        own
    } else {
        if mount(root)? == mount(volumes)? { root } else { volumes }.join(ENGINE_AREA)
    })
}

/// Creates a directory that only root can enter, durably.
pub(super) fn create_private(dir: &Path) -> io::Result<()> {
    if dir.is_dir() {
        return Ok(());
    }
    DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    dir.ancestors().skip(1).take(3).try_for_each(|parent| File::open(parent)?.sync_all())
}

pub(super) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    spawn_blocking(work).await?
}
