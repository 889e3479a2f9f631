//! Looks up volume jobs, backup targets and their repositories.

use crate::store::state::State;
use std::sync::Arc;
use weft_proto::object::{BackupRepository, BackupTarget, LostCopy, VolumeJob};
use weft_proto::{BackupTargetId, VolumeJobId};

impl State {
    /// Returns all backup targets, by ID.
    pub fn backup_targets(&self) -> impl Iterator<Item = &Arc<BackupTarget>> {
        self.backup_targets.values()
    }

    /// Returns a backup target.
    pub fn backup_target(&self, id: BackupTargetId) -> Option<&Arc<BackupTarget>> {
        self.backup_targets.get(&id)
    }

    /// Returns the backup target with a name.
    pub fn backup_target_named(&self, name: &str) -> Option<&Arc<BackupTarget>> {
        self.backup_targets().find(|target| target.name.as_str() == name)
    }

    /// Returns the repositories of all targets, by ID.
    pub fn backup_repositories(&self) -> impl Iterator<Item = &Arc<BackupRepository>> {
        self.backup_repositories.values()
    }

    /// Returns the repository of a volume in a target, or with `None` that of the cluster's state.
    pub fn backup_repository(
        &self,
        target: BackupTargetId,
        volume: Option<&str>,
    ) -> Option<&Arc<BackupRepository>> {
        self.backup_repositories()
            .find(|one| one.target == target && one.volume.as_deref() == volume)
    }

    /// Returns all volume jobs, by ID.
    pub fn volume_jobs(&self) -> impl Iterator<Item = &Arc<VolumeJob>> {
        self.volume_jobs.values()
    }

    /// Returns a volume job.
    pub fn volume_job(&self, id: VolumeJobId) -> Option<&Arc<VolumeJob>> {
        self.volume_jobs.get(&id)
    }

    /// Returns the few jobs that are active, or after which a node has yet to clean up.
    pub fn open_jobs(&self) -> impl Iterator<Item = &Arc<VolumeJob>> {
        self.open_jobs.values()
    }

    /// Returns the job that has a volume now. One that lists its backups does not.
    pub fn active_job(&self, volume: &str) -> Option<&Arc<VolumeJob>> {
        self.open_jobs().find(|job| job.is_active() && !job.is_listing() && job.has(volume))
    }

    /// Returns the copies that were lost with their nodes. Some may have been replaced since.
    pub fn lost_copies(&self) -> &[LostCopy] {
        self.cluster().map_or(&[], |cluster| &cluster.lost_copies)
    }

    pub(super) fn put_volume_job(&mut self, job: Arc<VolumeJob>) {
        if job.is_active() || !job.cleanup.is_empty() {
            self.open_jobs.insert_mut(job.id, Arc::clone(&job));
        } else {
            self.open_jobs.remove_mut(&job.id);
        }
        self.volume_jobs.insert_mut(job.id, job);
    }
}
