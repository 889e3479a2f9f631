//! Prepares a backup of the state for machines that have none of the cluster's data.

use crate::store::State;
use crate::volume_jobs::group::Names;
use crate::volume_jobs::{Planner, Settings, group};
use crate::volumes::{awaited, current_copies};
use weft_proto::command::StoreSnapshot;
use weft_proto::object::{
    BackupLocation, BackupTarget, Credentials, ImageOrigin, JobKind, JobPhase, Object, VolumeJob,
};
use weft_proto::spec::DataSource;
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

/// Returns the state in a backup, without its jobs: their nodes may be far ahead by now. Nor does a job
/// then vouch for the catalog, so the targets are listed again.
pub fn from_backup(mut snapshot: StoreSnapshot) -> State {
    let is_kept = |job: &VolumeJob| job.required && job.is_active();
    snapshot.objects.retain(|object| !matches!(object, Object::VolumeJob(job) if !is_kept(job)));
    State::from_snapshot(snapshot)
}

/// Returns the state with a required restore for every volume that had data, and the names of those
/// that have a backup.
pub fn restore_everything(
    state: &State,
    source: &RestoreSource,
    now: Timestamp,
    new_id: &mut dyn FnMut() -> VolumeJobId,
) -> (StoreSnapshot, Vec<String>) {
    let is_source = |target: &BackupTarget| target.recovery_key == source.recovery_key;
    let mut snapshot = state.to_snapshot();
    snapshot.objects.retain_mut(|object| {
        if let Object::BackupTarget(target) = object
            && is_source(target)
        {
            target.location = source.location.clone();
            target.credentials.clone_from(&source.credentials);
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
    // The newest in each target.
    let backups = |name: &str| {
        let own = state.backup_repositories().filter(|one| one.volume.as_deref() == Some(name));
        own.filter_map(|one| one.backups.last()).collect::<Vec<_>>()
    };
    let had_data = |name: &String| {
        !current_copies(state, name).is_empty()
            || state.active_job(name).is_some_and(|job| job.required)
            || awaited(state, &DataSource::Volume(name.clone())).iter().any(|lost| !lost.was_empty)
            || !backups(name).is_empty()
    };
    // Volumes share a job only if nothing can keep one of them from being restored with the others.
    let is_plain = |name: &str| {
        let has_dump = Settings::of(state, name).is_ok_and(|settings| settings.dump.is_some());
        matches!(backups(name).as_slice(), [only] if !only.dump && !has_dump)
            && state.backup_targets().count() == 1
    };
    let local = state.volumes().filter(|volume| volume.is_kept_by_node());
    let mut left: Names = local.map(|volume| volume.spec.name.clone()).filter(had_data).collect();
    let mut restored = Vec::new();
    while let Some(first) = left.pop_first() {
        let target = target_of(&first);
        let same = left.iter().filter(|name| is_plain(&first) && is_plain(name)).cloned().collect();
        let names = group::closure(state, Names::from([first]), &same);
        left.retain(|name| !names.contains(name));
        let mut job = Planner { state, id: new_id(), now }.job(JobKind::Restore, &names);
        job.volumes.iter_mut().for_each(|volume| volume.at = source.at);
        job.meta.version = snapshot.revision;
        (job.meta.created_at, job.meta.updated_at) = (now, now);
        match target {
            Some(_) => restored.extend(names),
            None => "it has no backup".clone_into(&mut job.error),
        }
        let job =
            VolumeJob { phase: JobPhase::Waiting, required: true, newest: true, target, ..job };
        snapshot.objects.push(job.into());
    }
    (snapshot, restored)
}
