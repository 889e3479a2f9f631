//! Starts the jobs that are due, and deletes the records of old ones.

use crate::store::State;
use crate::volume_jobs::backup_and_spare_expiry::needless_spares;
use crate::volume_jobs::protection_status::STATE_INTERVAL;
use crate::volume_jobs::start::{scheduled_backup, standby};
use crate::volume_jobs::volume_labels::names_target;
use crate::volume_jobs::{History, Planner, Settings, cluster_backup, discard, group, listing};
use crate::volumes::{awaited, is_anonymous_of, set_lost, slot_in_name, ways_back};
use std::collections::BTreeSet;
use std::time::Duration;
use weft_proto::VolumeJobId;
use weft_proto::command::Change;
use weft_proto::object::{BackupTarget, CopyMode, JobKind, JobPhase, LostCopy, Volume, VolumeJob};
use weft_proto::spec::{DataSource, Retention};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// Pause before a backup that has failed is tried again, unless its schedule is earlier.
pub(super) const RETRY_DELAY: Duration = Duration::from_secs(10 * 60);
/// How long a program may take to set its files up, as `initdb` does.
const SETUP_TIME: Duration = Duration::from_secs(10 * 60);
/// How long a job makes others of its kind wait for its node: without any progress, and at most.
const STALLED_TURN: Duration = Duration::from_secs(60);
const LONGEST_TURN: Duration = Duration::from_secs(15 * 60);
/// Shortest pause between backups of the state, which follow changes to it.
const STATE_DELAY: Duration = Duration::from_secs(5 * 60);
/// Time after a recovery within which each node has reported or counts as unresponsive.
const REPORT_TIME: Duration = Duration::from_secs(20);
/// How long the record of every job is kept, for the command that waits for it.
const KEEP_ANY: Duration = Duration::from_secs(60);
/// How long the newest record of its kind is kept, unless schedules and warnings depend on it.
const KEEP_NEWEST: Duration = Duration::from_secs(24 * 60 * 60);

/// Returns a job that is due. On a node, the scheduled jobs of a kind take turns, but one that hangs
/// or takes long stops no other.
pub fn due<'a>(history: &History<'a>, id: VolumeJobId, now: Timestamp) -> Option<VolumeJob> {
    let state = history.state;
    let planner = Planner { state, id, now };
    let volumes = state.volumes().filter(|volume| state.active_job(&volume.spec.name).is_none());
    let of_volumes = volumes.flat_map(|volume| of_volume(history, planner, volume));
    let targets = state.backup_targets().filter(|target| is_state_due(history, target, now));
    let of_state = targets.filter_map(|target| Some((now, cluster_backup(planner, target).ok()?)));
    let listings =
        state.backup_targets().filter_map(|it| Some((now, listing::due(history, planner, it)?)));
    let queue = |job: &VolumeJob| (job.kind, job.worker(), job.target.filter(|_| job.is_listing()));
    let has_turn = |job: &VolumeJob| {
        job.is_active()
            && now.since(job.meta.updated_at) < STALLED_TURN
            && now.since(job.meta.created_at) < LONGEST_TURN
    };
    let is_free =
        |job: &VolumeJob| !state.open_jobs().any(|it| has_turn(it) && queue(it) == queue(job));
    let candidates = of_volumes.chain(of_state).chain(listings).filter(|(_, job)| is_free(job));
    candidates.min_by_key(|(since, _)| *since).map(|(_, job)| job)
}

/// Returns the jobs of a volume that are due, each with the time since when.
fn of_volume(
    history: &History<'_>,
    planner: Planner<'_>,
    volume: &Volume,
) -> Vec<(Timestamp, VolumeJob)> {
    let name = volume.spec.name.as_str();
    let Ok(settings) = Settings::of(history.state, name) else { return Vec::new() };
    let mut jobs = Vec::from_iter(due_backup(history, planner, name, &settings));
    if let Some(interval) = settings.standby {
        let last = history.last((name, None), JobKind::Standby);
        let at = last.map_or(Timestamp::default(), |job| job.since.after(interval));
        jobs.extend(
            (at <= planner.now).then(|| Some((at, standby(planner, name).ok()?))).flatten(),
        );
    }
    let mut needless = needless_spares(history, name, planner.now).into_iter();
    let deletion =
        needless.find_map(|(node, spare)| discard(planner, name, node, Some(spare.at)).ok());
    jobs.extend(deletion.map(|job| (planner.now, job)));
    jobs
}

/// Plans a volume's scheduled backup. It takes the other volumes of its tasks along only where that is
/// what their own schedules ask for, since an extra backup may push an older one out.
fn due_backup(
    history: &History<'_>,
    planner: Planner<'_>,
    name: &str,
    settings: &Settings,
) -> Option<(Timestamp, VolumeJob)> {
    let due_since = |name: &str, settings: &Settings| {
        next_backup(history, name, settings).filter(|at| *at <= planner.now)
    };
    let since = due_since(name, settings)?;
    let target = history.state.backup_target_named(settings.target.as_ref()?)?;
    let is_retry = history.failed((name, Some(target.id)), JobKind::Backup).is_some();
    // A dump is of another instant anyway, and may fail or hang.
    let joins = |other: &str| {
        Settings::of(history.state, other).is_ok_and(|its| {
            // Without a schedule or a retention of its own, it relies on that of the others.
            let follows = its.schedule.is_none()
                && its.keep == Retention::default()
                && its.mode != CopyMode::Stop
                && history
                    .state
                    .volume_named(other)
                    .is_some_and(|it| names_target(&it.spec.labels));
            let is_due = due_since(other, &its).is_some()
                || (follows || its.schedule == settings.schedule) && !is_retry;
            is_due && its.dump.is_none() && settings.dump.is_none()
        })
    };
    Some((since, scheduled_backup(planner, name, joins).ok()?))
}

/// Returns when a volume's next backup is due.
fn next_backup(history: &History<'_>, name: &str, settings: &Settings) -> Option<Timestamp> {
    let (state, schedule) = (history.state, settings.schedule.as_ref()?);
    let target = state.backup_target_named(settings.target.as_ref()?).filter(|it| !it.paused)?;
    let (volume, subject) = (&state.volume_named(name)?.meta, (name, Some(target.id)));
    let job = history.last(subject, JobKind::Backup).filter(|job| job.since >= volume.created_at);
    let backups = history.of_present(subject);
    let Some(last) = backups.last().copied().max(job.map(|job| job.meta.created_at)) else {
        let tasks = group::live_tasks(state, [name].into_iter());
        let starting = tasks.filter(|task| task.status.state == TaskState::Starting);
        return Some(
            starting.map(|task| task.status.at.after(SETUP_TIME)).max().unwrap_or_default(),
        );
    };
    let newest = history.repository(subject).and_then(|it| Some(it.backups.last()?.at));
    let early = match (job, backups.as_slice()) {
        (Some(job), _) if history.failed(subject, JobKind::Backup).is_some() => {
            Some(job.since.after(RETRY_DELAY))
        }
        // The volume has got other data since, or has gone back to an earlier backup. A restore of the
        // newest would undo that.
        (Some(job), own)
            if job.phase == JobPhase::Done && own.last().is_none_or(|at| Some(*at) < newest) =>
        {
            Some(job.since.after(RETRY_DELAY))
        }
        // Without a health check, nothing tells whether its program was still setting it up.
        (Some(job), [first])
            if job.since < volume.updated_at.after(SETUP_TIME) && *first >= volume.updated_at =>
        {
            Some(job.since.after(SETUP_TIME))
        }
        _ => None,
    };
    schedule.next_after(last).into_iter().chain(early).min()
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
            || state.secret_records().any(|one| is_newer(one.meta.updated_at))
    };
    let mut repositories = state.backup_repositories().filter(|one| one.volume.is_some());
    let age = now.since(last.since);
    !target.paused
        && if last.phase == JobPhase::Done {
            age >= STATE_INTERVAL
                || age >= STATE_DELAY && changed()
                || is_newer(target.meta.updated_at)
                || repositories.any(|one| is_newer(one.meta.created_at))
        } else {
            age >= RETRY_DELAY
        }
}

/// Returns the change that forgets the lost copies which no task has to wait for any more: those that
/// were replaced, and those that were empty and turn out to have no backup and no
/// copy on another node.
pub(super) fn settled_losses(history: &History<'_>, now: Timestamp) -> Option<Change> {
    let state = history.state;
    let planner = Planner { state, id: VolumeJobId::FIRST, now };
    let may_have_data = |lost: &LostCopy| {
        let name = lost.source.as_str();
        // Many images declare a volume that stays empty, and one dead worker would hold them all.
        let is_named = state.volume_named(name).is_some_and(|volume| volume.slot.is_none());
        // Nothing can mount or remove the unrecorded volume that an image declared for a removed service.
        let is_reachable = slot_in_name(name).is_none()
            || state.volume_named(name).is_some()
            || state.services().any(|service| is_anonymous_of(state, name, service.id));
        !lost.was_empty && is_reachable
            || is_named && may_be_unreported(state, now)
            || !ways_back(state, &lost.source, &[]).is_empty()
            || state
                .backup_targets()
                .any(|target| listing::is_awaited(history, planner, target, name))
    };
    let mut seen = BTreeSet::new();
    let sources = state.lost_copies().iter().map(|lost| &lost.source).filter(|it| seen.insert(*it));
    // The copy that seems to replace a record may be gone from a node that has yet to report.
    let open = |source: &DataSource| {
        let is_unconfirmed = state.nodes().any(|node| {
            node.recovery.as_ref().is_some_and(|check| check.differences.is_none())
                && node.description.data.copies.contains_key(source)
        });
        if is_unconfirmed {
            state.lost_copies().iter().filter(|it| it.source == *source).cloned().collect()
        } else {
            awaited(state, source)
        }
    };
    set_lost(state, sources.flat_map(open).filter(may_have_data).collect())
}

/// Checks whether a node may have got data that the state does not know of. A restored state shows its
/// nodes as they were, until the new manager has heard from them or given up.
fn may_be_unreported(state: &State, now: Timestamp) -> bool {
    let Some(recovered) = state.managers().map(|node| node.meta.created_at).min() else {
        return false;
    };
    let mut former = state.nodes().filter(|node| node.meta.created_at < recovered);
    former.any(|node| now.since(recovered) < REPORT_TIME || !group::responds(node))
}

/// Returns the changes that delete the records of jobs that nothing needs any more.
pub(super) fn expired(history: &History<'_>, now: Timestamp) -> Vec<Change> {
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
