//! Tells what follows from a job that is done: whether its tasks are back, and what users should know.

use crate::store::State;
use crate::volume_jobs::{Present, catalog};
use crate::volumes::{VolumeTable, mounts_volume};
use std::time::Duration;
use weft_proto::object::{BackupRepository, JobKind, JobPhase, JobVolume, Task, VolumeJob};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;

/// How long after a switch a new task counts as one that the job had held back, and may go without a
/// node. The scheduler needs one round.
const RESTART_TIME: Duration = Duration::from_secs(10);

/// The tasks of volumes that a job has moved or replaced.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Restart {
    /// Those that are not ready yet.
    pub starting: Vec<String>,
    /// Why one has failed.
    pub error: Option<String>,
    /// Why others do not start.
    pub waiting: Vec<String>,
    /// How long after the switch the last one became ready.
    pub took: Duration,
}

/// Returns how far the tasks of a job are since it has switched their volumes.
pub fn restart(state: &State, job: &VolumeJob, now: Timestamp) -> Restart {
    let mut restart = Restart::default();
    if job.phase != JobPhase::Done || !job.kind.switches() || job.dry_run {
        return restart;
    }
    let is_held_back = |task: &Task| {
        task.meta.created_at <= job.since.after(RESTART_TIME)
            && task.node.is_none_or(|node| Some(node) == job.to)
            && state.service(task.service).is_some_and(|it| !it.stopped && !it.spec.mode.is_job())
            && job.names().any(|name| mounts_volume(state, task, name))
    };
    let table = VolumeTable::new(state);
    for task in state.tasks().filter(|task| is_held_back(task)) {
        let (name, status) = (task.name(), &task.status);
        if matches!(status.state, TaskState::Failed | TaskState::Rejected) && status.at >= job.since
        {
            restart.error = Some(format!("task {name} has failed: {}", status.error));
        } else if !task.is_wanted() || status.state.is_terminal() {
            continue;
        } else if status.state == TaskState::Running {
            restart.took = restart.took.max(status.at.since(job.since));
        } else if task.node.is_some() {
            restart.starting.push(name);
        } else if let Err(wait) = table.check_jobs(task).and_then(|()| table.home(task, now)) {
            restart.waiting.push(format!("task {name} does not start: {}", wait.reason.text));
        } else if now.since(job.since) > RESTART_TIME {
            restart.waiting.push(format!("task {name} has no node: {}", status.message));
        } else {
            restart.starting.push(name);
        }
    }
    restart
}

/// Returns what the repositories of a backup or restore have that its user may not expect.
pub fn warnings(state: &State, job: &VolumeJob) -> Vec<String> {
    let target = job.target.and_then(|id| state.backup_target(id));
    let Some(target) = target.filter(|_| job.phase == JobPhase::Done) else { return Vec::new() };
    let of_volume = |volume: &JobVolume| {
        let repository = state.backup_repository(target.id, Some(&volume.origin))?;
        let former = former(state, job, volume, repository).map(|at| {
            let (name, at) = (&volume.origin, at.rfc3339());
            format!(
                "volume {name} had other data before, whose last backup is kept: \"weft volume \
                 restore {name} --at {at}\" brings that back"
            )
        });
        let newest = repository.backups.last().map(|backup| backup.at);
        let is_rollback =
            job.kind == JobKind::Restore && volume.name == volume.origin && volume.at < newest;
        let rollback = is_rollback.then(|| {
            format!(
                "volume {0} has newer backups, which a restore takes until it is backed up again: \
                 \"weft volume backup {0}\" does that now",
                volume.name
            )
        });
        Some(
            former.into_iter().chain(rollback).chain(catalog::describe_missing(target, repository)),
        )
    };
    // The advice would replace the volume that has only given its backup, which may be another stack's.
    let is_concerned = |it: &&JobVolume| it.name == it.origin || job.from.is_none();
    job.volumes.iter().filter(is_concerned).filter_map(of_volume).flatten().collect()
}

/// Returns the time of the last backup of former data, if the job has followed it or passed it over.
fn former(
    state: &State,
    job: &VolumeJob,
    volume: &JobVolume,
    repository: &BackupRepository,
) -> Option<Timestamp> {
    let mut own = repository.backups.iter().rev().filter(|backup| !backup.foreign);
    let newest = own.next()?;
    if job.kind == JobKind::Backup {
        let present = Present::of(state, &volume.origin);
        own.next().filter(|before| !present.is_in(before)).map(|before| before.at)
    } else if job.kind == JobKind::Restore && volume.at == Some(newest.at) {
        let before = own.find(|it| it.data != newest.data && it.data.is_some())?;
        (before.restored_as != newest.data).then_some(before.at)
    } else {
        None
    }
}
