//! Keeps empty directories ready, so that a volume can be retired on a full disk. A new one would
//! take an inode and a block, whereas a rename takes neither.

use crate::volumes::NodeData;
use crate::volumes::inventory::Inventory;
use crate::volumes::spare_dirs::{OWN_AREA, area, blocking, create_private, volumes_dir};
use std::collections::BTreeMap;
use std::fs::{DirBuilder, File};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::{fs, io};
use tracing::debug;
use weft_proto::spec::DataSource;

/// The directory with the reserve, beside the spares.
const RESERVE: &str = "reserve";
/// Retiring a volume takes two spares, and the directory that replaces it.
const DIRS_PER_VOLUME: usize = 3;
/// Number of volumes that are provided for at most: 768 KiB on ext4.
const MAX_VOLUMES: usize = 64;

/// The volumes that a reserve is for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Reserve {
    of_processes: usize,
    /// With the directory in which the engine keeps them.
    of_engine: Option<(PathBuf, usize)>,
}

impl NodeData {
    /// Fits the reserve to the volumes that tasks have used. If that fails, the next call tries again.
    pub(super) async fn keep_reserve(&self, inventory: &mut Inventory) {
        let count = |of_process: bool| {
            let records = inventory.ledger.records.iter();
            let volumes = records.filter(|(source, _)| matches!(source, DataSource::Volume(_)));
            volumes.filter(|(_, record)| record.of_process == of_process).count()
        };
        let engine = inventory.survey.any_directory().filter(|_| count(false) > 0);
        let wanted = Reserve {
            of_processes: count(true),
            of_engine: engine.map(|volume| (volumes_dir(volume), count(false))),
        };
        if inventory.reserve.as_ref() == Some(&wanted) {
            return;
        }
        let (own, is_needed) = (self.dir.join(OWN_AREA), count(true) + count(false) > 0);
        let kept = blocking(move || {
            if is_needed { wanted.fill(&own) } else { remove(&own) }.map(|()| wanted)
        });
        inventory.reserve =
            kept.await.inspect_err(|error| debug!(%error, "no reserve for a full disk")).ok();
    }
}

impl Reserve {
    fn fill(&self, own: &Path) -> io::Result<()> {
        let mut areas = BTreeMap::from([(own.to_owned(), self.of_processes)]);
        if let Some((dir, volumes)) = &self.of_engine {
            *areas.entry(area(own.to_owned(), Some(dir))?).or_default() += volumes;
        }
        for (area, volumes) in areas {
            let reserve = area.join(RESERVE);
            create_private(&reserve)?;
            for number in 0..volumes.min(MAX_VOLUMES) * DIRS_PER_VOLUME {
                let dir = reserve.join(number.to_string());
                DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
            }
        }
        Ok(())
    }
}

/// Leaves nothing that would look like data on a node without volumes.
fn remove(area: &Path) -> io::Result<()> {
    let reserve = area.join(RESERVE);
    if reserve.exists() {
        fs::remove_dir_all(reserve)?;
        // It stays if it has spares.
        drop(fs::remove_dir(area));
    }
    Ok(())
}

/// Creates the directory of a spare, or one in that, durably. On a full disk it comes from the reserve.
pub(super) fn create_or_take(dir: &Path) -> io::Result<()> {
    let full = match create_private(dir) {
        Err(error) if matches!(error.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) => {
            error
        }
        created => return created,
    };
    let mut parents = dir.ancestors().skip(1).take(2);
    let ready = parents.find_map(|area| fs::read_dir(area.join(RESERVE)).ok()?.next()?.ok());
    fs::rename(ready.ok_or(full)?.path(), dir)?;
    File::open(dir.parent().unwrap_or(dir))?.sync_all()
}
