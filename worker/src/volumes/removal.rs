//! Deletes the volumes that users have removed.

use crate::volumes::{NodeData, VolumeRemovals, process_volumes};
use std::sync::Arc;
use tokio::task::spawn_blocking;
use tracing::{info, warn};
use weft_proto::VolumeId;
use weft_proto::object::{Content, RemovedVolume, VolumeRemoval};

impl NodeData {
    /// Deletes the volumes that no task uses any more. A later round tries the others again.
    pub(super) async fn delete(&self, wanted: &VolumeRemovals) {
        self.link.report.send_if_modified(|report| {
            let before = report.removed.len();
            report.removed.retain(|id| wanted.contains_key(id));
            report.removed.len() != before
        });
        for (id, removal) in wanted {
            let name = &removal.name;
            if self.link.report.borrow().removed.contains(id) || self.is_used(name) {
                continue;
            }
            if let Err(error) = self.delete_one(*id, removal).await {
                warn!(volume = %id, name, error, "volume not deleted yet");
            }
        }
    }

    /// Refuses new data under a name whose deletion is pending.
    pub(super) fn check_not_deleting(&self, name: &str) -> Result<(), String> {
        let removals = self.link.removals.borrow().clone().unwrap_or_default();
        let done = self.link.report.borrow().removed.clone();
        if removals.iter().any(|(id, it)| it.name == name && !done.contains(id)) {
            return Err(format!(
                "it has yet to delete an older volume {name}, and its log says why"
            ));
        }
        Ok(())
    }

    async fn delete_one(&self, id: VolumeId, removal: &VolumeRemoval) -> Result<(), String> {
        let name = removal.name.as_str();
        if self.has_other_data(removal).await? {
            warn!(volume = %id, name, "volume kept: it has other data than the one that was removed");
            self.link.report.send_modify(|report| _ = report.removed.insert(id));
            return Ok(());
        }
        // What is kept of a volume that was removed before has only spare copies.
        if !RemovedVolume::is_reference(name) {
            self.remove_volume(id, removal).await?;
        }
        let mut inventory = self.inventory.lock().await;
        inventory.forget(name);
        inventory.save().await.map_err(|error| error.to_string())?;
        // In one step: the next listing may fail, and tasks would be scheduled for a volume that is
        // gone.
        self.link.report.send_modify(|report| {
            report.removed.insert(id);
            report.data.spares.retain(|spare| spare.volume != name);
            report.data.removed.retain(|copy| copy.volume.reference() != name);
            report.data.copies.retain(|source, _| source.as_str() != name);
            if let Some(names) = &mut report.names {
                names.remove(name);
            }
        });
        info!(volume = %id, name, "volume deleted");
        Ok(())
    }

    async fn remove_volume(&self, id: VolumeId, removal: &VolumeRemoval) -> Result<(), String> {
        self.remove_exited_containers(&removal.name).await?;
        if let Some(removed) = &removal.keep {
            self.keep_removed(removed).await?;
        }
        let dir = self.dir.clone();
        let name = removal.name.clone();
        let deleted = spawn_blocking(move || process_volumes::remove(&dir, id, &name)).await;
        deleted.map_err(|error| error.to_string())?.map_err(|error| error.to_string())?;
        self.runtime.remove_volume(&removal.name).await
    }

    /// Checks whether other data has got the name since the user removed the volume.
    async fn has_other_data(&self, removal: &VolumeRemoval) -> Result<bool, String> {
        let Some(meant) = removal.data else { return Ok(false) };
        let inventory = &mut *self.inventory.lock().await;
        let (found, content) = self.look_at(inventory, &removal.name).await?;
        Ok(matches!(content, Content::Data | Content::Replaced)
            && found.is_some_and(|found| found.lineage != meant.0))
    }

    /// An engine keeps a volume while a container refers to it, and those of tasks stay for as long as
    /// the tasks are in the history of their service.
    async fn remove_exited_containers(&self, name: &str) -> Result<(), String> {
        let desired = Arc::clone(&self.desired.borrow());
        for (id, seen) in self.runtime.observe() {
            // Until the managers know how a task has ended, only its container does.
            let holds_it = desired.tasks.get(&id).is_some_and(|task| {
                task.spec.image.is_some()
                    && task.status.state.is_terminal()
                    && task.uses_volume(name, (self.node, &self.hostname))
            });
            if holds_it && seen.exit().is_some() {
                if let Some(logs) = &self.logs {
                    logs.keep(id, seen.exit()).await;
                }
                self.runtime.remove(id).await.map_err(|error| error.to_string())?;
            }
        }
        Ok(())
    }

    /// Returns true if a task that has not terminated here mounts a volume. A task that is no
    /// longer known is assumed to mount every volume.
    fn is_used(&self, name: &str) -> bool {
        let desired = Arc::clone(&self.desired.borrow());
        let seen = self.runtime.observe();
        seen.iter().filter(|(_, seen)| seen.exit().is_none()).any(|(id, _)| {
            let task = desired.tasks.get(id);
            task.is_none_or(|task| task.uses_volume(name, (self.node, &self.hostname)))
        })
    }
}
