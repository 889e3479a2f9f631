//! Starts the jobs that are due, and deletes the records of old ones.

use crate::volume_jobs::start::standby;
use crate::volume_jobs::status::STATE_INTERVAL;
use crate::volume_jobs::{History, Planner, Settings, backup, cluster_backup, discard, group};
use std::time::Duration;
use weft_proto::VolumeJobId;
use weft_proto::command::Change;
use weft_proto::object::{BackupTarget, JobKind, JobPhase, SpareRole, Volume, VolumeJob};
use weft_proto::time::Timestamp;

/// Pause before a backup that has failed is tried again, unless its schedule is earlier.
const RETRY_DELAY: Duration = Duration::from_secs(10 * 60);
/// Shortest pause between backups of the state, which follow changes to it.
const STATE_DELAY: Duration = Duration::from_secs(5 * 60);
/// How long the record of every job is kept, for the command that waits for it.
const KEEP_ANY: Duration = Duration::from_secs(60);
/// How long the newest record of its kind is kept, unless schedules and warnings depend on it.
const KEEP_NEWEST: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns a job that is due. A node runs one scheduled job of each kind at a time.
pub fn due<'a>(history: &History<'a>, id: VolumeJobId, now: Timestamp) -> Option<VolumeJob> {
    let state = history.state;
    let planner = Planner { state, id, now };
    let volumes = state.volumes().filter(|volume| state.active_job(&volume.spec.name).is_none());
    let of_volumes = volumes.flat_map(|volume| of_volume(history, planner, volume));
    let targets = state.backup_targets().filter(|target| is_state_due(history, target, now));
    let of_state = targets.filter_map(|target| Some((now, cluster_backup(planner, target).ok()?)));
    let is_free = |job: &VolumeJob| {
        let same = |other: &VolumeJob| (other.kind, other.worker()) == (job.kind, job.worker());
        !state.open_jobs().any(|other| other.is_active() && same(other))
    };
    let candidates = of_volumes.chain(of_state).filter(|(_, job)| is_free(job));
    candidates.min_by_key(|(since, _)| *since).map(|(_, job)| job)
}

/// Returns the jobs of a volume that are due, each with the time since when.
fn of_volume<'a>(
    history: &History<'a>,
    planner: Planner<'_>,
    volume: &'a Volume,
) -> Vec<(Timestamp, VolumeJob)> {
    let (state, name) = (history.state, volume.spec.name.as_str());
    let Ok(settings) = Settings::read(&volume.spec.labels) else { return Vec::new() };
    let is_due = |at: &Timestamp| *at <= planner.now;
    let mut jobs = Vec::new();
    let target = settings.target.as_ref().and_then(|name| state.backup_target_named(name));
    if let (Some(schedule), Some(target)) = (&settings.schedule, target.filter(|it| !it.paused)) {
        let subject = (name, Some(target.id));
        let job = history.last(subject, JobKind::Backup);
        let last = history.backed_up(subject).max(job.map(|job| job.meta.created_at));
        let next = last.map_or(Some(Timestamp::default()), |last| schedule.next_after(last));
        let retry = job.filter(|job| job.phase == JobPhase::Failed);
        let at = next.into_iter().chain(retry.map(|job| job.since.after(RETRY_DELAY))).min();
        jobs.extend(at.filter(is_due).and_then(|at| Some((at, backup(planner, name, None).ok()?))));
    }
    let last = history.last((name, None), JobKind::Standby);
    if let Some(interval) = settings.standby {
        let at = Some(last.map_or(Timestamp::default(), |job| job.since.after(interval)));
        jobs.extend(at.filter(is_due).and_then(|at| Some((at, standby(planner, name).ok()?))));
    }
    jobs.extend(needless_standby(history, planner, name).map(|job| (planner.now, job)));
    jobs
}

/// Plans to delete a standby whose volume is intact, and has a newer one or wants none.
fn needless_standby(history: &History<'_>, planner: Planner<'_>, name: &str) -> Option<VolumeJob> {
    let state = history.state;
    let mut standbys = history.spares(name).iter().filter(|(_, it)| it.role == SpareRole::Standby);
    standbys.find_map(|(node, spare)| {
        let from = group::readable(state, name, group::only_copy(state, name).ok()?).ok()?;
        let is_wanted = group::on_node(state, name, from)
            .iter()
            .any(|name| Settings::of(state, name).map_or(true, |it| it.standby.is_some()));
        let is_needless = !is_wanted || history.standby(name) > Some(spare.at);
        is_needless.then(|| discard(planner, name, *node, Some(spare.at)).ok())?
    })
}

/// The state is backed up every hour, soon after users have changed it, and at once when it has a
/// volume whose backups a restore would otherwise not know of.
fn is_state_due(history: &History<'_>, target: &BackupTarget, now: Timestamp) -> bool {
    let state = history.state;
    let Some(last) = history.last(("", Some(target.id)), JobKind::ClusterBackup) else {
        return !target.paused;
    };
    let is_newer = |at: Timestamp| at > last.meta.created_at;
    let changed = || {
        state.services().any(|one| is_newer(one.meta.updated_at))
            || state.volumes().any(|one| is_newer(one.meta.updated_at))
            || state.secrets_and_configs().any(|one| is_newer(one.meta.updated_at))
    };
    let mut repositories = state.backup_repositories().filter(|one| one.volume.is_some());
    let age = now.since(last.since);
    !target.paused
        && if last.phase == JobPhase::Done {
            age >= STATE_INTERVAL
                || age >= STATE_DELAY && changed()
                || repositories.any(|one| is_newer(one.meta.created_at))
        } else {
            age >= RETRY_DELAY
        }
}

/// Returns the changes that delete the records of jobs that nothing needs any more.
pub fn expired(history: &History<'_>, now: Timestamp) -> Vec<Change> {
    let state = history.state;
    let is_needed = |job: &VolumeJob| {
        let has_subject = job.target.is_none_or(|id| state.backup_target(id).is_some())
            && (job.volumes.is_empty()
                || job.names().any(|name| state.volume_named(name).is_some()));
        has_subject && !job.kind.switches() && job.kind != JobKind::Discard
    };
    state
        .volume_jobs()
        .filter(|job| !job.is_active() && job.cleanup.is_empty() && now.since(job.since) > KEEP_ANY)
        .filter(|job| {
            !history.is_newest(job) || !is_needed(job) && now.since(job.since) > KEEP_NEWEST
        })
        .map(|job| Change::remove(VolumeJob::clone(job)))
        .collect()
}
