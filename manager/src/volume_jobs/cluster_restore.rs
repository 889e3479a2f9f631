//! Prepares a backup of the state for machines that have none of the cluster's data.

use crate::store::State;
use crate::volume_jobs::group::{self, Names};
use crate::volume_jobs::{Planner, Settings};
use crate::volumes::current_copies;
use weft_proto::command::StoreSnapshot;
use weft_proto::object::{
    BackupLocation, BackupTarget, Credentials, ImageOrigin, JobKind, JobPhase, Object, VolumeJob,
};
use weft_proto::time::Timestamp;
use weft_proto::{BackupTargetId, SecretText, VolumeJobId};

/// The target from which a cluster is restored, as it is reached now.
#[derive(Clone, Debug)]
pub struct RestoreSource {
    /// Where it is.
    pub location: BackupLocation,
    /// How restic signs in.
    pub credentials: Credentials,
    /// Its key, by which it is found in the state.
    pub recovery_key: SecretText,
    /// No later backup of a volume is used.
    pub at: Option<Timestamp>,
}

/// Returns the state with a required restore for every volume that had data, and the names of those
/// that have a backup. All targets are paused, so that a rehearsal cannot prune the real backups.
pub fn restore_everything(
    state: &State,
    source: &RestoreSource,
    now: Timestamp,
    new_id: &mut dyn FnMut() -> VolumeJobId,
) -> (StoreSnapshot, Vec<String>) {
    let is_source = |target: &BackupTarget| target.recovery_key == source.recovery_key;
    let mut snapshot = state.to_snapshot();
    snapshot.objects.retain_mut(|object| {
        if let Object::BackupTarget(target) = object {
            target.paused = true;
            if is_source(target) {
                target.location = source.location.clone();
                target.credentials.clone_from(&source.credentials);
            }
        }
        if let Object::Volume(volume) = object {
            volume.copies.clear();
        }
        // The backup has no blobs of cached images.
        let is_cached =
            matches!(object, Object::Image(image) if image.origin == ImageOrigin::Cached);
        !is_cached && !matches!(object, Object::VolumeJob(_) | Object::Task(_))
    });
    let target_of = |name: &str| -> Option<BackupTargetId> {
        let own = Settings::of(state, name).ok().and_then(|settings| settings.target);
        let has_it = |target: &BackupTarget| {
            own.as_deref() == Some(target.name.as_str())
                || state.backup_repository(target.id, Some(name)).is_some()
        };
        let targets = state.backup_targets().filter(|target| has_it(target));
        targets.max_by_key(|target| is_source(target)).map(|target| target.id)
    };
    let had_data = |name: &String| {
        !current_copies(state, name).is_empty()
            || state.active_job(name).is_some_and(|job| job.required)
            || state.backup_repositories().any(|one| one.volume.as_ref() == Some(name))
    };
    let local = state.volumes().filter(|volume| volume.is_kept_by_node());
    let mut left: Names = local.map(|volume| volume.spec.name.clone()).filter(had_data).collect();
    let mut restored = Vec::new();
    while let Some(first) = left.pop_first() {
        let target = target_of(&first);
        // Volumes without a backup are given up one by one.
        let same = left.iter().filter(|name| target.is_some() && target_of(name) == target);
        let names = group::closure(state, Names::from([first]), &same.cloned().collect());
        left.retain(|name| !names.contains(name));
        let mut job = Planner { state, id: new_id(), now }.job(JobKind::Restore, &names);
        job.volumes.iter_mut().for_each(|volume| volume.at = source.at);
        job.meta.version = snapshot.revision;
        (job.meta.created_at, job.meta.updated_at) = (now, now);
        match target {
            Some(_) => restored.extend(names),
            None => "it has no backup".clone_into(&mut job.error),
        }
        let job = VolumeJob { phase: JobPhase::Waiting, required: true, target, ..job };
        snapshot.objects.push(job.into());
    }
    (snapshot, restored)
}
