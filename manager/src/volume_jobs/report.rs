//! Records what nodes report about their jobs.

use crate::store::State;
use crate::volume_jobs::advance::{fail, switch};
use crate::volume_jobs::participants;
use weft_proto::command::Change;
use weft_proto::object::{
    BackupRecord, BackupRepository, JobEvent, JobKind, JobPhase, JobProgress, Meta, Volume,
    VolumeJob,
};
use weft_proto::spec::stack_of;
use weft_proto::time::Timestamp;
use weft_proto::{BackupRepositoryId, NodeId};

/// Maximum number of characters in a text from a node.
const MAX_TEXT: usize = 2_000;
/// Maximum number of backups in one repository; retention keeps fewer.
const MAX_BACKUPS: usize = 2_000;

/// A node's report.
#[derive(Clone, Debug)]
pub struct Report {
    /// The node.
    pub node: NodeId,
    /// What has happened.
    pub event: JobEvent,
    /// The job's progress.
    pub progress: JobProgress,
    /// Identifies the complete copy.
    pub token: u64,
    /// Why the job has failed.
    pub error: String,
    /// All backups that are now in the job's repositories, in the order of its volumes.
    pub backups: Vec<Vec<BackupRecord>>,
}

/// Returns the changes that follow from a report; nothing if it is late, or from another node.
pub fn record(
    state: &State,
    job: &VolumeJob,
    report: &Report,
    now: Timestamp,
    new_id: &mut dyn FnMut() -> BackupRepositoryId,
) -> Vec<Change> {
    if !participants(state, job).contains(&report.node) {
        return Vec::new();
    }
    if !job.is_active() {
        return if report.event == JobEvent::Cleaned {
            cleaned(state, job, report.node)
        } else {
            Vec::new()
        };
    }
    if report.event == JobEvent::Failed {
        let host = state.node(report.node).map(|node| node.description.hostname.as_str());
        let error = format!("node {}: {}", host.unwrap_or_default(), cut(&report.error));
        // Some of its backups may be stored.
        return [catalog(state, job, report, new_id), fail(state, job, error, now)].concat();
    }
    if job.worker() != Some(report.node) {
        return Vec::new();
    }
    let progress = JobProgress { step: cut(&report.progress.step), ..report.progress.clone() };
    let mut next = VolumeJob { progress, ..job.clone() };
    let mut changes = catalog(state, job, report, new_id);
    match (report.event, job.kind, job.phase) {
        (JobEvent::Ready, _, JobPhase::Copying) if !job.dry_run => {
            (next.phase, next.since, next.token) = (JobPhase::Preparing, now, report.token);
        }
        (JobEvent::Captured, JobKind::Move, JobPhase::Stopping) => {
            next.token = report.token;
            switch(state, &mut next);
        }
        (JobEvent::Captured, JobKind::Backup | JobKind::Standby, JobPhase::Stopping) => {
            (next.phase, next.since) = (JobPhase::Finishing, now);
        }
        (JobEvent::Done, ..) if job.dry_run || !job.kind.switches() => {
            (next.phase, next.since) = (JobPhase::Done, now);
        }
        _ => {}
    }
    changes.extend((next != *job).then(|| Change::update(next)));
    changes
}

fn cleaned(state: &State, job: &VolumeJob, node: NodeId) -> Vec<Change> {
    let mut next = job.clone();
    next.cleanup.remove(&node);
    let volumes = job.names().filter_map(|name| state.volume_named(name));
    // The replacement that a move had prepared has left a record of the node.
    let stale =
        volumes.filter(|volume| volume.copies.get(&node).is_some_and(|it| it.slots.is_empty()));
    let without = stale.map(|volume| {
        let mut volume = Volume::clone(volume);
        volume.copies.remove(&node);
        Change::update(volume)
    });
    without.chain([Change::update(next)]).collect()
}

/// Replaces the lists of backups with what the node has found in the repositories.
fn catalog(
    state: &State,
    job: &VolumeJob,
    report: &Report,
    new_id: &mut dyn FnMut() -> BackupRepositoryId,
) -> Vec<Change> {
    let Some(target) = job.target.filter(|id| state.backup_target(*id).is_some()) else {
        return Vec::new();
    };
    let of_state = (job.kind == JobKind::ClusterBackup).then_some(None);
    let change = |(volume, backups): (Option<&str>, &Vec<BackupRecord>)| {
        let backups = backups[backups.len().saturating_sub(MAX_BACKUPS)..].to_vec();
        if let Some(known) = state.backup_repository(target, volume) {
            let is_new = backups != known.backups;
            return is_new
                .then(|| Change::update(BackupRepository { backups, ..(**known).clone() }));
        }
        let stack = volume.and_then(|name| stack_of(&state.volume_named(name)?.spec.labels));
        let is_removed = volume.is_some_and(|name| state.volume_named(name).is_none());
        Some(Change::create(BackupRepository {
            meta: Meta::default(),
            id: new_id(),
            target,
            volume: volume.map(str::to_owned),
            stack: stack.map(str::to_owned).or_else(|| job.stack.clone().filter(|_| is_removed)),
            backups,
        }))
    };
    let origins = job.volumes.iter().map(|volume| Some(volume.origin.as_str()));
    origins.chain(of_state).zip(&report.backups).filter_map(change).collect()
}

fn cut(text: &str) -> String {
    text.chars().take(MAX_TEXT).collect()
}
