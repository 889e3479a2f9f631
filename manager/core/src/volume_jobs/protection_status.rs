//! Tells how well volumes are protected, for lists, metrics and `weft doctor`.

use crate::store::State;
use crate::volume_jobs::catalog::describe_missing;
use crate::volume_jobs::history::Subject;
use crate::volume_jobs::start::{check_writable, standby};
use crate::volume_jobs::volume_labels::{check_schedule, names_target};
use crate::volume_jobs::{History, JobError, Planner, Settings, backup};
use crate::volumes::path_changes::bypasses_of;
use crate::volumes::{advice, awaited, current_copies, fate};
use std::time::Duration;
use weft_proto::object::{BackupTarget, JobKind, JobPhase, TargetAccess, Task, Volume, VolumeJob};
use weft_proto::spec::DataSource;
use weft_proto::time::Timestamp;
use weft_proto::{BackupTargetId, VolumeJobId};

/// How long after its time a backup counts as overdue.
const BACKUP_GRACE: Duration = Duration::from_secs(60 * 60);
/// How much older than two intervals a standby may be.
const STANDBY_GRACE: Duration = Duration::from_secs(5 * 60);
/// Interval between backups of the cluster's state.
pub(super) const STATE_INTERVAL: Duration = Duration::from_secs(60 * 60);
/// Takes a volume out of the default target's schedule.
const WITHOUT_BACKUPS: &str =
    "; if it needs no backup, give it the label weft.backup.schedule=manual";

/// The protection of a volume, or of the cluster's state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Protection {
    /// The time of the newest backup of its present data, and the target that has that.
    pub backup: Option<(Timestamp, BackupTargetId)>,
    /// The time of its newest standby.
    pub standby: Option<Timestamp>,
    /// Why its backups are not as they should be, for users.
    pub backup_problem: Option<String>,
    /// The same for its standby.
    pub standby_problem: Option<String>,
}

impl<'a> History<'a> {
    /// Describes the failure of the last job of a kind, or its warning.
    fn failure(&self, subject: Subject<'_>, kind: JobKind) -> Option<String> {
        if let Some(job) = self.failed(subject, kind) {
            return Some(format!("the last {} failed: {}", job.describe(), job.error));
        }
        let job = self.last(subject, kind).filter(|job| job.phase == JobPhase::Done)?;
        (!job.error.is_empty()).then(|| format!("the last {}: {}", job.describe(), job.error))
    }

    /// Describes what is wrong with the backups that a repository should have.
    fn damage(&self, target: &BackupTarget, name: &str) -> Option<String> {
        let subject = (name, Some(target.id));
        let repository = self.repository(subject)?;
        let unlisted = self.seen(subject).filter(|job| job.phase == JobPhase::Failed);
        describe_missing(target, repository)
            .or_else(|| self.failure(subject, JobKind::Verify))
            .or_else(|| unlisted.map(|job| format!("the {} failed: {}", job.describe(), job.error)))
    }

    /// Judges the protection of a volume.
    pub fn volume(&self, volume: &'a Volume, now: Timestamp) -> Protection {
        let (state, name) = (self.state, volume.spec.name.as_str());
        let last = |target: &BackupTarget| {
            Some((*self.of_present((name, Some(target.id))).last()?, target.id))
        };
        let newest = state.backup_targets().filter_map(|target| last(target)).max();
        let settings = Settings::of(state, name);
        let own =
            settings.as_ref().ok().and_then(|it| state.backup_target_named(it.target.as_ref()?));
        // A backup to another target that has failed is made up for by any later one.
        let still_counts = |subject| {
            self.last(subject, JobKind::Backup).is_some_and(|job| {
                job.target == own.map(|own| own.id) || newest.is_none_or(|(at, _)| at <= job.since)
            })
        };
        let source = DataSource::Volume(name.to_owned());
        let lost = awaited(state, &source)
            .pop()
            .filter(|it| !it.was_empty && state.active_job(name).is_none());
        let lost =
            lost.map(|lost| format!("its data {}; {}", fate(&lost), advice(state, &source, "")));
        let failure = state.backup_targets().find_map(|target| {
            let subject = (name, Some(target.id));
            let failure = self.failure(subject, JobKind::Backup).filter(|_| still_counts(subject));
            failure.or_else(|| self.damage(target, name))
        });
        let invalid = settings
            .as_ref()
            .err()
            .cloned()
            .or_else(|| check_schedule(state, &volume.spec.labels).err());
        let mut protection = Protection {
            backup: newest,
            standby: self.standby(name),
            backup_problem: lost.or(invalid.map(|why| why.to_string())).or(failure),
            standby_problem: None,
        };
        if (own.is_some() || newest.is_some()) && protection.backup_problem.is_none() {
            let has_target =
                |name: &str| Settings::of(state, name).is_ok_and(|it| it.target.is_some());
            // A dump has the data, wherever its files are.
            let is_dumped = settings.as_ref().is_ok_and(|it| it.dump.is_some());
            let missed = bypasses_of(state, volume)
                .into_iter()
                .find(|it| !is_dumped && !has_target(&it.anonymous));
            protection.backup_problem =
                missed.map(|it| format!("its backups miss data: {}", it.text));
        }
        if let Ok(settings) = &settings {
            self.add_delays(volume, settings, now, &mut protection);
        }
        protection
    }

    /// Adds why a volume does not get the backups or the standby that its settings ask for.
    fn add_delays(
        &self,
        volume: &Volume,
        settings: &Settings,
        now: Timestamp,
        protection: &mut Protection,
    ) {
        let (state, name) = (self.state, volume.spec.name.as_str());
        let by_default = !names_target(&volume.spec.labels);
        let has_several_copies = || current_copies(state, name).len() > 1;
        // Nobody has asked for a backup of the caches on several nodes.
        let applies = |_: &_| {
            settings.target.is_some()
                && !(by_default && has_several_copies() && is_no_data(state, name))
        };
        let schedule = settings.schedule.as_ref().filter(applies);
        if schedule.is_none() && settings.standby.is_none() {
            return;
        }
        if current_copies(state, name).is_empty() {
            // A new volume is empty too, and so is one that a restore is about to fill.
            if schedule.is_some() && protection.backup.is_some() && state.active_job(name).is_none()
            {
                protection.backup_problem.get_or_insert_with(|| {
                    format!(
                        "volume {name} gets no backup: it is empty now; if it should have data, \
                         run \"weft volume restore {name}\""
                    )
                });
            }
            return;
        }
        let planner = Planner { state, id: VolumeJobId::FIRST, now };
        let refusal = |what, planned: Result<VolumeJob, JobError>| match planned {
            Ok(_) | Err(JobError::Busy(_)) => None,
            Err(why) => Some(format!("volume {name} gets no {what}: {why}")),
        };
        if let (Some(schedule), None) = (schedule, &protection.backup_problem) {
            let own = settings.target.as_ref().and_then(|own| state.backup_target_named(own));
            let last = self.backed_up((name, own.map(|own| own.id)));
            let set_up = own.map(|own| own.meta.updated_at).max(Some(volume.meta.updated_at));
            let due = last.map_or(set_up, |last| schedule.next_after(last));
            let overdue = due.filter(|due| now.since(*due) > BACKUP_GRACE);
            let way_out = if by_default && has_several_copies() { WITHOUT_BACKUPS } else { "" };
            protection.backup_problem = refusal("backup", backup(planner, name, None))
                .map(|why| format!("{why}{way_out}"))
                .or_else(|| overdue.map(|_| format!("the backup of volume {name} is overdue")));
        }
        if let Some(interval) = settings.standby {
            let age = now.since(protection.standby.unwrap_or(volume.meta.updated_at));
            let is_old = age > interval.saturating_mul(2).saturating_add(STANDBY_GRACE);
            protection.standby_problem = refusal("standby", standby(planner, name))
                .or_else(|| self.failure((name, None), JobKind::Standby))
                .or_else(|| is_old.then(|| format!("the standby of volume {name} is overdue")));
        }
    }

    /// Judges the backups of the cluster's state in a target, and those of removed volumes.
    pub fn target(&self, target: &BackupTarget, now: Timestamp) -> Protection {
        let (subject, name) = (("", Some(target.id)), &target.name);
        let last = self.backed_up(subject);
        let age = now.since(last.unwrap_or(target.meta.created_at));
        let delay = match target.access {
            TargetAccess::ReadOnly => None,
            TargetAccess::Unconfirmed => check_writable(target).err().map(|why| why.to_string()),
            TargetAccess::Writable if target.paused => Some(format!(
                "scheduled backups to {name} are paused: \"weft backup target update {name} \
                 --resume\" starts them"
            )),
            TargetAccess::Writable => self.failure(subject, JobKind::ClusterBackup).or_else(|| {
                (age > STATE_INTERVAL + BACKUP_GRACE)
                    .then(|| format!("the backup of the cluster's state to {name} is overdue"))
            }),
        };
        let own = self.state.backup_repositories().filter(|it| it.target == target.id);
        let names = own.map(|it| it.volume.as_deref().unwrap_or_default());
        let mut orphans = names.filter(|name| self.state.volume_named(name).is_none());
        Protection {
            backup: last.map(|at| (at, target.id)),
            backup_problem: delay.or_else(|| orphans.find_map(|name| self.damage(target, name))),
            ..Protection::default()
        }
    }
}

/// Checks whether services mount a volume, and all of them list it in `weft.data.ignore`.
fn is_no_data(state: &State, name: &str) -> bool {
    let source = DataSource::Volume(name.to_owned());
    state.data_sources().services_with(&source).next().is_none()
        && state.services().any(|service| {
            let task = Task::planned(service.id, &service.spec, 1);
            task.volumes(None).iter().any(|(mounted, _)| mounted == name)
        })
}
