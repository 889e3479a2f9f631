//! Opens, locks and checks a member's data directory.
//!
//! ```text
//! lock       held by the process that uses the directory
//! wal/       the log (see `segment`); wal.new while it is being created
//! snapshot/  the snapshot (see `snapshot`)
//! ```

use crate::config::RaftConfig;
use crate::disk::{Directory, sync_dir};
use crate::encryption::seal::Sealing;
use crate::error::{Damage, StartError};
use crate::log::engine::LogEngine;
use crate::log::loaded::LoadedLog;
use crate::log::reversion;
use crate::log::wal::{Sizes, Wal};
use crate::snapshot::{CURRENT, SnapshotStore};
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use weft_proto::wire;

const LOCK: &str = "lock";
pub(crate) const WAL_DIR: &str = "wal";
const NEW_WAL_DIR: &str = "wal.new";
const SNAPSHOT_DIR: &str = "snapshot";

/// The contents of an opened data directory.
pub(crate) struct OpenedDir {
    pub(crate) engine: Box<dyn LogEngine>,
    pub(crate) loaded: LoadedLog,
    pub(crate) snapshots: Arc<SnapshotStore>,
}

/// Reports whether `dir` holds a member's log, which can only be read with the keys it was sealed
/// with.
pub fn has_log(dir: &Path) -> bool {
    dir.join(WAL_DIR).exists()
}

pub(crate) fn owner(config: &RaftConfig) -> wire::RaftIdentity {
    wire::RaftIdentity { cluster: config.cluster.to_string(), raft_id: config.me.raft_id.0 }
}

/// Opens and checks a member's directory; creates it when it is new. Blocks on the disk.
pub(crate) fn open_dir(config: &RaftConfig) -> Result<OpenedDir, StartError> {
    let dir = &config.dir;
    let lock = lock(dir).map_err(|source| StartError::OpenLog { dir: dir.clone(), source })?;
    if let Some(source) = reversion::marked(dir) {
        return Err(StartError::Damaged { file: WAL_DIR.to_owned(), at: 0, source });
    }
    let owner = owner(config);
    let sealing = config.sealing.of(&owner);
    let wal = dir.join(WAL_DIR);
    if !wal.exists() {
        if dir.join(SNAPSHOT_DIR).join(CURRENT).exists() {
            // The log was removed, and with it the votes of this member.
            return Err(StartError::Damaged {
                file: WAL_DIR.to_owned(),
                at: 0,
                source: Damage::MissingFile,
            });
        }
        create_log(dir, &owner, &sealing)?;
    }
    let disk = Directory::open(&wal).map_err(|source| StartError::OpenLog { dir: wal, source })?;
    let (mut engine, contents) =
        Wal::open(Arc::new(disk), &owner, &sealing, Sizes::default(), None)?;
    engine.lock = Some(lock);
    let loaded = LoadedLog::load(&contents)?;
    open_with(Box::new(engine), loaded, dir, sealing)
}

pub(crate) fn open_with(
    engine: Box<dyn LogEngine>,
    loaded: LoadedLog,
    dir: &Path,
    sealing: Sealing,
) -> Result<OpenedDir, StartError> {
    let snapshots = open_snapshots(dir, sealing)?;
    let kept = snapshots.current().and_then(|s| s.meta.last_log_id);
    if let Some(purged) = loaded.purged
        && kept < Some(purged)
    {
        return Err(StartError::MissingSnapshot { purged: purged.index });
    }
    Ok(OpenedDir { engine, loaded, snapshots: Arc::new(snapshots) })
}

pub(crate) fn open_snapshots(dir: &Path, sealing: Sealing) -> Result<SnapshotStore, StartError> {
    let path = snapshot_dir(dir);
    let disk = Directory::open(&path)
        .map_err(|source| StartError::OpenSnapshot { path: path.clone(), source })?;
    SnapshotStore::open(Arc::new(disk), &path, sealing)
}

fn snapshot_dir(dir: &Path) -> PathBuf {
    dir.join(SNAPSHOT_DIR)
}

/// Creates an empty log, atomically: a directory without any segment counts as damaged, so the log
/// is created under another name and renamed.
fn create_log(dir: &Path, owner: &wire::RaftIdentity, sealing: &Sealing) -> Result<(), StartError> {
    let failed = |source| StartError::WriteLog { source };
    let new = dir.join(NEW_WAL_DIR);
    match std::fs::remove_dir_all(&new) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed(error)),
        Ok(()) | Err(_) => {}
    }
    let disk = Directory::open(&new).map_err(failed)?;
    let mut name = [0; 16];
    aws_lc_rs::rand::fill(&mut name)
        .map_err(|_| failed(io::Error::other("the system's random source failed")))?;
    let (engine, _) = Wal::open(Arc::new(disk), owner, sealing, Sizes::default(), Some(name))?;
    drop(engine);
    std::fs::rename(&new, dir.join(WAL_DIR)).and_then(|()| sync_dir(dir)).map_err(failed)
}

/// Locks the directory against other processes for as long as the file is open.
fn lock(dir: &Path) -> io::Result<File> {
    drop(Directory::open(dir)?);
    let file = File::create(dir.join(LOCK))?;
    file.try_lock()?;
    Ok(file)
}
