//! Seals volumes, and exchanges their directories with spares.
//!
//! An exchange is recorded before it begins, and finished after a crash. The files that it replaces
//! become a spare, so no step deletes data.

use crate::volumes::inventory::Inventory;
use crate::volumes::record::Record;
use crate::volumes::reserve::create_or_take;
use crate::volumes::spare_dirs::{blocking, create_private};
use crate::volumes::{Located, NodeData, Role, SpareId, process_volumes};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::{fs, io};
use tracing::{debug, info};
use weft_proto::object::{Content, DataChoice};
use weft_proto::spec::DataSource;
use weft_proto::time::Timestamp;
use weft_proto::{TaskId, VolumeId, VolumeJobId};
use weft_runtime::TaskObservation;

/// An exchange that has been decided.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Swap {
    /// The volume's directory.
    path: PathBuf,
    of_process: bool,
    incoming: SpareId,
    outgoing: SpareId,
    /// What the outgoing files become.
    role: Role,
    /// Makes the incoming files current; `None` if there are none.
    choice: Option<DataChoice>,
}

impl NodeData {
    /// Lists the tasks that run or are starting, and may use one of the volumes.
    pub(crate) fn writers(&self, names: &[&str]) -> BTreeMap<TaskId, TaskObservation> {
        let desired = self.desired.borrow().clone();
        let mut seen = self.runtime.observe();
        seen.retain(|id, seen| {
            let uses = |name: &&str| {
                let task = desired.tasks.get(id);
                task.is_none_or(|task| task.uses_volume(name, (self.node, &self.hostname)))
            };
            matches!(seen, TaskObservation::Starting | TaskObservation::Running { .. })
                && names.iter().any(uses)
        });
        seen
    }

    /// Chooses the task that a volume belongs to: the oldest one that can write to it.
    pub(crate) fn owner_of(
        &self,
        name: &str,
        tasks: impl Iterator<Item = TaskId>,
    ) -> Option<TaskId> {
        let desired = self.desired.borrow().clone();
        let rank = |task: &&weft_proto::object::Task| {
            let mounts = task.data_mounts(Some((self.node, &self.hostname)));
            let reads = mounts.iter().any(|mount| mount.source.as_str() == name && !mount.writable);
            (reads, !task.is_wanted(), task.meta.created_at)
        };
        tasks.filter_map(|id| desired.tasks.get(&id)).min_by_key(rank).map(|task| task.id)
    }

    fn is_busy(&self, inventory: &mut Inventory, name: &str) -> bool {
        inventory.note_stops(&self.runtime.observe());
        inventory.is_admitted(&DataSource::Volume(name.to_owned()))
            || !self.writers(&[name]).is_empty()
    }

    /// Keeps tasks from starting on volumes, also after a restart. Returns false while one runs.
    pub(crate) async fn seal(&self, job: VolumeJobId, names: &[&str]) -> Result<bool, String> {
        let inventory = &mut *self.inventory.lock().await;
        inventory.load()?;
        if names.iter().any(|name| self.is_busy(inventory, name)) {
            return Ok(false);
        }
        inventory.ledger.seals.extend(names.iter().map(|name| ((*name).to_owned(), job)));
        self.commit(inventory).await.map(|()| true)
    }

    /// Checks whether the node has anything that only the managers can release.
    pub(crate) async fn is_waiting_for_jobs(&self) -> bool {
        let ledger = &self.inventory.lock().await.ledger;
        !ledger.seals.is_empty() || ledger.spares.values().any(|spare| spare.role == Role::Incoming)
    }

    /// Removes the seals of jobs that do not `hold` them any more, and gives up the incoming copies of
    /// volumes that are not `expected`.
    pub(crate) async fn release(
        &self,
        holds: impl Fn(VolumeJobId) -> bool,
        expected: impl Fn(&str) -> bool,
    ) -> Result<(), String> {
        let inventory = &mut *self.inventory.lock().await;
        inventory.load()?;
        self.finish_swaps(inventory).await?;
        let sealed = inventory.ledger.seals.len();
        inventory.ledger.seals.retain(|_, job| holds(*job));
        let spares = inventory.ledger.spares.values_mut();
        let unwanted = spares.filter(|it| it.role == Role::Incoming && !expected(&it.volume));
        unwanted.for_each(|spare| spare.role = Role::Trash);
        if inventory.ledger.seals.len() < sealed {
            // Wakes the tasks that wait.
            self.link.report.send_modify(|_| {});
        }
        self.commit(inventory).await
    }

    /// Returns the ID of the last choice of a volume; 0: none.
    pub(crate) async fn choice(&self, name: &str) -> u64 {
        let ledger = &self.inventory.lock().await.ledger;
        ledger.records.get(&DataSource::Volume(name.to_owned())).map_or(0, Record::choice)
    }

    /// Makes a spare the current copy of a volume. Returns false while a task uses that.
    pub(crate) async fn install(
        &self,
        name: &str,
        incoming: SpareId,
        choice: DataChoice,
        now: Timestamp,
    ) -> Result<bool, String> {
        let inventory = &mut *self.lock_for_job(name).await;
        self.check_not_deleting(name)?;
        let (present, content) = self.look_at(inventory, name).await?;
        if self.is_busy(inventory, name) {
            return Ok(false);
        }
        let spare = inventory.ledger.spares.get(&incoming).filter(|it| it.role != Role::Trash);
        let of_process = spare.ok_or("its copy was deleted")?.of_process;
        let path = match of_process {
            true => process_volumes::data(&self.dir, name),
            false => self.engine_directory(name).await?,
        };
        // Files that were not inspected may be somebody's data.
        let is_empty = match present.filter(|present| present.path == path) {
            Some(_) => matches!(content, Content::Empty | Content::Emptied),
            None => fs::read_dir(&path).map_or(true, |mut entries| entries.next().is_none()),
        };
        let role = if is_empty { Role::Trash } else { Role::Diverged };
        let outgoing = self.outgoing(inventory, name, of_process, now).await?;
        let swap = Swap { path, of_process, incoming, outgoing, role, choice: Some(choice) };
        self.swap(inventory, name, swap).await?;
        info!(volume = name, "volume replaced");
        Ok(true)
    }

    /// Takes the data of a volume that is current elsewhere out of the reach of tasks, and forgets the
    /// volume. With `None` for `role`, a volume with data stays. Returns false while a task uses it.
    pub(crate) async fn retire(
        &self,
        name: &str,
        role: Option<Role>,
        now: Timestamp,
    ) -> Result<bool, String> {
        let inventory = &mut *self.lock_for_job(name).await;
        let (present, content) = self.look_at(inventory, name).await?;
        let place = (self.node, self.hostname.as_str());
        let desired = self.desired.borrow().clone();
        let is_wanted =
            desired.tasks.values().any(|it| it.is_wanted() && it.uses_volume(name, place));
        if is_wanted || self.is_busy(inventory, name) {
            return Ok(false);
        }
        let role = if matches!(content, Content::Empty | Content::Emptied) {
            Some(Role::Trash)
        } else {
            role
        };
        match (present, role) {
            (Some(present), Some(role)) => {
                self.vacate(inventory, present, role, now).await?;
                self.remove_vacated(inventory).await;
            }
            (None, Some(_)) => {
                _ = inventory.ledger.records.remove(&DataSource::Volume(name.to_owned()))
            }
            (_, None) => {}
        }
        self.commit(inventory).await.map(|()| true)
    }

    /// Makes the files of a volume a spare, and leaves an empty directory in their place.
    pub(super) async fn vacate(
        &self,
        inventory: &mut Inventory,
        volume: Located,
        role: Role,
        now: Timestamp,
    ) -> Result<(), String> {
        let Located { name, path, of_process, .. } = volume;
        inventory.reserve = None;
        let (incoming, empty) =
            self.add_spare(inventory, &name, Role::Incoming, of_process, create_or_take).await?;
        let created = blocking(move || create_empty(&empty.data())).await;
        created.map_err(|error| format!("cannot retire volume {name}: {error}"))?;
        let outgoing = self.outgoing(inventory, &name, of_process, now).await?;
        let swap = Swap { path, of_process, incoming, outgoing, role, choice: None };
        self.swap(inventory, &name, swap).await
    }

    /// Adds the spare that will take a volume's files.
    async fn outgoing(
        &self,
        inventory: &mut Inventory,
        name: &str,
        of_process: bool,
        now: Timestamp,
    ) -> Result<SpareId, String> {
        inventory.reserve = None;
        let (id, _) =
            self.add_spare(inventory, name, Role::Incoming, of_process, create_or_take).await?;
        inventory.ledger.spares.entry(id).and_modify(|spare| spare.at = now);
        Ok(id)
    }

    async fn swap(&self, inventory: &mut Inventory, name: &str, swap: Swap) -> Result<(), String> {
        inventory.ledger.swaps.insert(name.to_owned(), swap);
        if let Err(error) = self.commit(inventory).await {
            inventory.ledger.swaps.remove(name);
            return Err(error);
        }
        self.finish_swaps(inventory).await?;
        self.commit(inventory).await
    }

    /// Carries out the exchanges that are recorded.
    pub(super) async fn finish_swaps(&self, inventory: &mut Inventory) -> Result<(), String> {
        for (name, swap) in inventory.ledger.swaps.clone() {
            let data = |id| inventory.ledger.spares.get(&id).map(|spare| spare.data());
            let (Some(incoming), Some(outgoing)) = (data(swap.incoming), data(swap.outgoing))
            else {
                return Err(format!("the record of the copies of volume {name} is damaged"));
            };
            let path = swap.path.clone();
            let exchanged = blocking(move || exchange(&incoming, &path, &outgoing)).await;
            exchanged.map_err(|error| format!("cannot replace volume {name}: {error}"))?;
            let (ledger, source) = (&mut inventory.ledger, DataSource::Volume(name.clone()));
            ledger.swaps.remove(&name);
            ledger.spares.entry(swap.incoming).and_modify(|spare| spare.role = Role::Trash);
            let replicas = ledger.records.remove(&source).unwrap_or_default().replicas;
            ledger
                .spares
                .entry(swap.outgoing)
                .and_modify(|spare| (spare.role, spare.replicas) = (swap.role, replicas));
            if let Some(choice) = &swap.choice {
                let record = ledger.records.entry(source.clone()).or_default();
                record.set_kind(swap.of_process);
                record.choose(choice);
                ledger.vacated.remove(&name);
            } else {
                ledger.vacated.insert(name);
            }
            inventory.survey.list(&*self.runtime).await;
            inventory.refresh(&source, false).await;
        }
        Ok(())
    }

    /// Removes the empty volumes that retired data has left.
    pub(super) async fn remove_vacated(&self, inventory: &mut Inventory) {
        for name in inventory.ledger.vacated.clone() {
            let source = DataSource::Volume(name.clone());
            let desired = self.desired.borrow().clone();
            let place = (self.node, self.hostname.as_str());
            if desired.tasks.values().any(|task| task.is_wanted() && task.uses_volume(&name, place))
            {
                continue;
            }
            inventory.refresh(&source, false).await;
            // It cannot be inspected now, as after a restart, before the engine is connected.
            if inventory.content(&source).is_none() {
                continue;
            }
            if inventory.is_vacant(&name) {
                let removed = if inventory.survey.is_only_of_processes(&source) {
                    let (dir, name) = (self.dir.clone(), name.clone());
                    let removed =
                        blocking(move || process_volumes::remove(&dir, VolumeId::FIRST, &name));
                    removed.await.map_err(|error| error.to_string())
                } else {
                    self.runtime.remove_volume(&name).await
                };
                if let Err(error) = removed {
                    debug!(volume = name, error, "an empty volume stays for now");
                    continue;
                }
                inventory.survey.list(&*self.runtime).await;
                inventory.found.remove(&source);
            }
            inventory.ledger.vacated.remove(&name);
        }
    }
}

/// Creates a directory as an engine does for a new volume.
fn create_empty(dir: &Path) -> io::Result<()> {
    create_or_take(dir)?;
    fs::set_permissions(dir, std::os::unix::fs::PermissionsExt::from_mode(0o755))
}

/// Moves `path` to `outgoing`, and `incoming` to `path`. It continues wherever it was interrupted.
fn exchange(incoming: &Path, path: &Path, outgoing: &Path) -> io::Result<()> {
    let sync = |dir: &Path| File::open(dir.parent().unwrap_or(dir))?.sync_all();
    if incoming.try_exists()? {
        create_private(path.parent().unwrap_or(path))?;
        if path.try_exists()? && !outgoing.try_exists()? {
            fs::rename(path, outgoing)?;
            sync(outgoing)?;
        }
        // This replaces only an empty directory.
        fs::rename(incoming, path)?;
    }
    sync(path).and_then(|()| sync(incoming))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exchange_is_finished_from_wherever_a_crash_left_it() {
        for steps_done in 0..=2 {
            let dir = tempfile::tempdir().unwrap();
            let [incoming, path, outgoing] = ["in", "volume", "out"].map(|it| dir.path().join(it));
            for (dir, text) in [(&incoming, "new"), (&path, "old")] {
                fs::create_dir(dir).unwrap();
                fs::write(dir.join("file"), text).unwrap();
            }
            for (from, to) in [(&path, &outgoing), (&incoming, &path)].into_iter().take(steps_done)
            {
                fs::rename(from, to).unwrap();
            }
            exchange(&incoming, &path, &outgoing).unwrap();
            let read = |dir: &Path| fs::read_to_string(dir.join("file")).unwrap();
            assert_eq!((read(&path), read(&outgoing)), ("new".to_owned(), "old".to_owned()));
        }
    }
}
