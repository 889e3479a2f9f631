//! Tells how well volumes are protected, for lists, metrics and `weft doctor`.

use crate::store::State;
use crate::volume_jobs::start::standby;
use crate::volume_jobs::{JobError, Planner, Settings, backup};
use crate::volumes::current_copies;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::object::{
    BackupTarget, JobKind, JobPhase, SpareCopy, SpareRole, Volume, VolumeJob,
};
use weft_proto::time::Timestamp;
use weft_proto::{BackupTargetId, NodeId, VolumeJobId};

/// How long after its time a backup counts as overdue.
const BACKUP_GRACE: Duration = Duration::from_secs(60 * 60);
/// How much older than two intervals a standby may be.
const STANDBY_GRACE: Duration = Duration::from_secs(5 * 60);
/// Interval between backups of the cluster's state.
pub(super) const STATE_INTERVAL: Duration = Duration::from_secs(60 * 60);

/// The protection of a volume, or of the cluster's state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Protection {
    /// The time of its newest backup, and the target that has that.
    pub backup: Option<(Timestamp, BackupTargetId)>,
    /// The time of its newest standby.
    pub standby: Option<Timestamp>,
    /// Why its backups are not as they should be, for users.
    pub backup_problem: Option<String>,
    /// The same for its standby.
    pub standby_problem: Option<String>,
}

/// What a job is about: a volume by its name, or with an empty one the state.
type Subject<'a> = (&'a str, Option<BackupTargetId>);

/// An index of the jobs, backups and spare copies in a state.
#[derive(Debug)]
pub struct History<'a> {
    pub(super) state: &'a State,
    /// The newest job of each kind that has finished.
    finished: BTreeMap<(Subject<'a>, JobKind), &'a VolumeJob>,
    /// The time of the newest backup.
    backups: BTreeMap<Subject<'a>, Timestamp>,
    spares: BTreeMap<&'a str, Vec<(NodeId, &'a SpareCopy)>>,
}

impl<'a> History<'a> {
    /// Builds the index.
    pub fn of(state: &'a State) -> Self {
        let mut finished: BTreeMap<_, &VolumeJob> = BTreeMap::new();
        for job in state.volume_jobs().filter(|job| !job.is_active()) {
            for name in subjects(job) {
                let known = finished.entry(((name, job.target), job.kind)).or_insert(job);
                if job.since > known.since {
                    *known = job;
                }
            }
        }
        let backups = state.backup_repositories().filter_map(|one| {
            let name = one.volume.as_deref().unwrap_or_default();
            Some(((name, Some(one.target)), one.backups.last()?.at))
        });
        let mut spares: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for node in state.nodes() {
            for spare in &node.description.data.spares {
                spares.entry(spare.volume.as_str()).or_default().push((node.id, spare));
            }
        }
        History { state, finished, backups: backups.collect(), spares }
    }

    pub(super) fn last(&self, subject: Subject<'a>, kind: JobKind) -> Option<&'a VolumeJob> {
        self.finished.get(&(subject, kind)).copied()
    }

    /// Checks whether a finished job is the newest of its kind for a volume or the state.
    pub fn is_newest(&self, job: &'a VolumeJob) -> bool {
        subjects(job)
            .any(|name| self.last((name, job.target), job.kind).is_some_and(|it| it.id == job.id))
    }

    pub(super) fn backed_up(&self, subject: Subject<'a>) -> Option<Timestamp> {
        self.backups.get(&subject).copied()
    }

    /// Lists the spare copies of a volume, with their nodes.
    pub fn spares(&self, name: &str) -> &[(NodeId, &'a SpareCopy)] {
        self.spares.get(name).map_or(&[], Vec::as_slice)
    }

    pub(super) fn standby(&self, name: &str) -> Option<Timestamp> {
        let standbys = self.spares(name).iter().filter(|(_, it)| it.role == SpareRole::Standby);
        standbys.map(|(_, spare)| spare.at).max()
    }

    fn failure(&self, subject: Subject<'a>, kind: JobKind) -> Option<String> {
        let job = self.last(subject, kind).filter(|job| job.phase == JobPhase::Failed)?;
        Some(format!("the last {} failed: {}", job.describe(), job.error))
    }

    /// Judges the protection of a volume.
    pub fn volume(&self, volume: &'a Volume, now: Timestamp) -> Protection {
        let (state, name) = (self.state, volume.spec.name.as_str());
        let targets = || state.backup_targets().map(|target| (name, Some(target.id)));
        let newest = targets().filter_map(|it| Some((self.backed_up(it)?, it.1?))).max();
        // A backup to another target that has failed is made up for by any later one.
        let still_counts = |subject| {
            self.last(subject, JobKind::Backup).is_some_and(|job| {
                job.target == own_target(state, volume)
                    || newest.is_none_or(|(at, _)| at <= job.since)
            })
        };
        let mut protection = Protection {
            backup: newest,
            standby: self.standby(name),
            backup_problem: targets().find_map(|subject| {
                let failure =
                    self.failure(subject, JobKind::Backup).filter(|_| still_counts(subject));
                failure.or_else(|| self.failure(subject, JobKind::Verify))
            }),
            standby_problem: None,
        };
        let settings = match Settings::read(&volume.spec.labels) {
            Ok(settings) => settings,
            Err(why) => return Protection { backup_problem: Some(why.to_string()), ..protection },
        };
        let is_wanted = settings.schedule.is_some() || settings.standby.is_some();
        if !is_wanted {
            return protection;
        }
        if current_copies(state, name).is_empty() {
            // A new volume is empty too, and so is one that a restore is about to fill.
            if settings.schedule.is_some() && newest.is_some() && state.active_job(name).is_none() {
                protection.backup_problem.get_or_insert_with(|| {
                    format!(
                        "volume {name} gets no backup: it is empty now; if it should have data, \
                         run \"weft volume restore {name}\""
                    )
                });
            }
            return protection;
        }
        let planner = Planner { state, id: VolumeJobId::FIRST, now };
        let refusal = |what, planned: Result<VolumeJob, JobError>| match planned {
            Ok(_) | Err(JobError::Busy(_)) => None,
            Err(why) => Some(format!("volume {name} gets no {what}: {why}")),
        };
        if let (Some(schedule), None) = (&settings.schedule, &protection.backup_problem) {
            let last = self.backed_up((name, own_target(state, volume)));
            let due = last.map_or(Some(volume.meta.updated_at), |last| schedule.next_after(last));
            let overdue = due.filter(|due| now.since(*due) > BACKUP_GRACE);
            protection.backup_problem = refusal("backup", backup(planner, name, None))
                .or_else(|| overdue.map(|_| format!("the backup of volume {name} is overdue")));
        }
        if let Some(interval) = settings.standby {
            let age = now.since(protection.standby.unwrap_or(volume.meta.updated_at));
            let is_old = age > interval.saturating_mul(2).saturating_add(STANDBY_GRACE);
            protection.standby_problem = refusal("standby", standby(planner, name))
                .or_else(|| self.failure((name, None), JobKind::Standby))
                .or_else(|| is_old.then(|| format!("the standby of volume {name} is overdue")));
        }
        protection
    }

    /// Judges the backups of the cluster's state in a target.
    pub fn target(&self, target: &BackupTarget, now: Timestamp) -> Protection {
        let (subject, name) = (("", Some(target.id)), &target.name);
        let last = self.backed_up(subject);
        let age = now.since(last.unwrap_or(target.meta.created_at));
        let problem = if target.paused {
            Some(format!(
                "scheduled backups to {name} are paused: \"weft backup target update {name} \
                 --resume\" starts them"
            ))
        } else {
            self.failure(subject, JobKind::ClusterBackup).or_else(|| {
                (age > STATE_INTERVAL + BACKUP_GRACE)
                    .then(|| format!("the backup of the cluster's state to {name} is overdue"))
            })
        };
        Protection {
            backup: last.map(|at| (at, target.id)),
            backup_problem: problem,
            ..Protection::default()
        }
    }
}

fn own_target(state: &State, volume: &Volume) -> Option<BackupTargetId> {
    let name = Settings::read(&volume.spec.labels).ok()?.target?;
    Some(state.backup_target_named(&name)?.id)
}

fn subjects(job: &VolumeJob) -> impl Iterator<Item = &str> {
    job.names().chain(job.volumes.is_empty().then_some(""))
}
