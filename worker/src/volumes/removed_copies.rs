//! Keeps the data of removed volumes as spare copies, and gives it up after a day, for room, or when
//! the node leaves its cluster.
//!
//! A user has ordered its deletion, so the node needs no manager to carry that out later.

use crate::volumes::ledger::LedgerFile;
use crate::volumes::spare_dirs::blocking;
use crate::volumes::{NodeData, Role, Spare, SpareId};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};
use tracing::info;
use weft_proto::object::{Content, KEEP_RETIRED, RemovedVolume};
use weft_proto::time::Timestamp;
use weft_runtime::VolumeStorage;
use weft_runtime::engine::DiskSpace;

/// Copies of removed volumes that a node keeps. Each is part of its reports.
const MAX_COPIES: usize = 500;

impl NodeData {
    /// Takes the data of a volume and its spare copies away from its name, unless the disk is filling up.
    pub(super) async fn keep_removed(&self, removed: &RemovedVolume) -> Result<(), String> {
        let name = removed.name.as_str();
        // The engine would refuse to remove it, but not notice that its files are taken away.
        self.runtime.check_volume_unused(name).await?;
        let inventory = &mut *self.inventory.lock().await;
        let (located, content) = self.look_at(inventory, name).await?;
        let is_device = matches!(inventory.survey.storage(name), Some(VolumeStorage::Device(_)));
        if let Some(located) = located
            && matches!(content, Content::Data | Content::Replaced)
            && !is_device
        {
            if is_filling_up(located.path.clone()).await {
                return Ok(());
            }
            self.vacate(inventory, located, Role::Retired, removed.at).await?;
        }
        // After a crash before this point, the order is still pending and leads here again.
        for spare in inventory.ledger.spares.values_mut() {
            if spare.volume == name && spare.is_complete() {
                spare.volume = removed.reference();
                spare.removed = Some(removed.clone());
                spare.expires = None;
            }
        }
        self.commit(inventory).await
    }

    /// Gives up the next copy that has to go, and returns whether there was one. The caller deletes
    /// it before asking again, since that may make enough room.
    pub(crate) async fn expire_removed(&self, now: Timestamp) -> Result<bool, String> {
        let inventory = &mut *self.inventory.lock().await;
        let spares = &mut inventory.ledger.spares;
        // An unfinished exchange may be bringing one of them back.
        if !spares.values().any(Spare::is_of_removed) || !inventory.ledger.swaps.is_empty() {
            return Ok(false);
        }
        let mut filling = BTreeMap::new();
        for spare in spares.values_mut().filter(|spare| spare.is_of_removed()) {
            // By this node's clock, and from when it has learned of the removal.
            spare.expires.get_or_insert(now.after(KEEP_RETIRED));
            if !filling.contains_key(area(spare)) {
                filling.insert(area(spare).to_owned(), is_filling_up(spare.dir.clone()).await);
            }
        }
        let next = next_to_go(spares, now, |spare| filling.get(area(spare)) == Some(&true));
        if let Some(spare) = next.and_then(|id| spares.get_mut(&id)) {
            info!(volume = spare.volume, "deleting the data of a removed volume");
            spare.role = Role::Trash;
        }
        self.commit(inventory).await?;
        Ok(next.is_some())
    }
}

/// Deletes the spares that the node would have deleted later by itself: the data of removed volumes, and
/// what jobs have left. Call it when the node leaves its cluster, and no [`NodeData`] has the ledger open.
pub(crate) async fn delete_expiring(ledger: PathBuf) -> Result<(), String> {
    let mut file = LedgerFile::at(ledger);
    let mut ledger = file.read()?;
    let expires =
        |spare: &Spare| spare.is_of_removed() || matches!(spare.role, Role::Work | Role::Trash);
    let Some(first) = ledger.spares.values().find(|spare| expires(spare)) else { return Ok(()) };
    if !ledger.swaps.is_empty() {
        return Err(format!(
            "the data of removed volumes stays in {}, since an unfinished restore or move may \
             need it",
            area(first).display()
        ));
    }
    // Recorded first, so that what is half deleted never counts as a copy.
    let mut due = Vec::new();
    for (id, spare) in ledger.spares.iter_mut().filter(|(_, spare)| expires(spare)) {
        spare.role = Role::Trash;
        due.push((*id, spare.dir.clone()));
    }
    let unrecorded = |error: io::Error| format!("cannot record which data the node has: {error}");
    file.save(&ledger).await.map_err(unrecorded)?;
    for (id, dir) in due {
        let target = dir.clone();
        if let Err(error) = blocking(move || fs::remove_dir_all(target)).await
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(format!("cannot delete {}: {error}", dir.display()));
        }
        ledger.spares.remove(&id);
    }
    file.save(&ledger).await.map_err(unrecorded)
}

fn area(spare: &Spare) -> &Path {
    spare.dir.parent().unwrap_or(&spare.dir)
}

/// Chooses the oldest copy that has expired, is on a disk that is filling up, or is one too many.
fn next_to_go(
    spares: &BTreeMap<SpareId, Spare>,
    now: Timestamp,
    needs_room: impl Fn(&Spare) -> bool,
) -> Option<SpareId> {
    let kept: Vec<_> = spares.iter().filter(|(_, spare)| spare.is_of_removed()).collect();
    let too_many = kept.len() > MAX_COPIES;
    kept.into_iter()
        .filter(|(_, it)| too_many || it.expires.is_some_and(|at| at <= now) || needs_room(it))
        .min_by_key(|(_, spare)| (spare.expires, spare.at))
        .map(|(id, _)| *id)
}

/// Holds before the disk counts as nearly full, at which point images are removed and problems reported.
async fn is_filling_up(dir: PathBuf) -> bool {
    let check = move || {
        let is_short = |space: DiskSpace| space.free < space.reserve() + space.reserve() / 2;
        Ok(DiskSpace::of(&dir).is_some_and(is_short) || DiskSpace::is_exhausted(&dir))
    };
    blocking(check).await.unwrap_or(false)
}
