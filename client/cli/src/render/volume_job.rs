//! Formats volume jobs: moves, backups and restores.

use crate::render::{table, time};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::convert::ConvertError;
use weft_proto::object::{CopyMode, JobKind, JobPhase, VolumeJob};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_units::format::rounded_bytes;

/// A job with the host names of its nodes, which are empty if it has no such node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ListedJob {
    pub(crate) job: VolumeJob,
    from: String,
    to: String,
    /// The tasks that are not ready yet on the data that it has put in place.
    pub(crate) starting: Vec<String>,
    /// Why one of them has failed, if one has.
    pub(crate) task_error: String,
    warnings: Vec<String>,
}

impl TryFrom<wire::JobListing> for ListedJob {
    type Error = ConvertError;

    fn try_from(listing: wire::JobListing) -> Result<Self, ConvertError> {
        Ok(ListedJob {
            job: VolumeJob::try_from(listing.job.unwrap_or_default())?,
            from: table::one_line(&listing.from_hostname),
            to: table::one_line(&listing.to_hostname),
            starting: listing.starting.iter().map(|task| table::one_line(task)).collect(),
            task_error: table::one_line(&listing.task_error),
            warnings: listing.warnings,
        })
    }
}

/// Job in a list. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct JobRow {
    id: String,
    pub(crate) kind: JobKind,
    volumes: Vec<String>,
    from: String,
    to: String,
    pub(crate) phase: JobPhase,
    step: String,
    total_bytes: u64,
    done_bytes: u64,
    /// Expected; once the job is done, the actual downtime or pause.
    downtime_ms: u64,
    error: String,
    started_at: Timestamp,
    /// For each volume, the time of the backup or spare copy that it has got.
    restored_from: BTreeMap<String, Timestamp>,
}

impl ListedJob {
    pub(crate) fn row(&self) -> JobRow {
        let (job, progress) = (&self.job, &self.job.progress);
        JobRow {
            id: job.id.to_string(),
            kind: job.kind,
            volumes: job.names().map(str::to_owned).collect(),
            from: self.from.clone(),
            to: self.to.clone(),
            phase: job.phase,
            step: progress.step.clone(),
            total_bytes: progress.total_bytes,
            done_bytes: progress.done_bytes,
            downtime_ms: u64::try_from(progress.downtime.as_millis()).unwrap_or(u64::MAX),
            error: job.error.clone(),
            started_at: job.meta.created_at,
            restored_from: job
                .volumes
                .iter()
                .filter(|_| job.kind.switches() && job.phase == JobPhase::Done)
                .filter_map(|volume| Some((volume.name.clone(), volume.at?)))
                .collect(),
        }
    }

    /// Lists what users must know about a job that has succeeded.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let own = Some(&self.job.error).filter(|warning| !warning.is_empty());
        own.into_iter().chain(&self.warnings).map(|warning| table::one_line(warning)).collect()
    }

    /// Formats its volumes, as in `volumes db, files`.
    fn volumes(&self) -> String {
        let names: Vec<&str> = self.job.names().collect();
        format!("volume{} {}", if names.len() == 1 { "" } else { "s" }, names.join(", "))
    }

    /// The time of the backups or spare copies that it takes.
    fn data_time(&self, now: Timestamp) -> String {
        let times = self.job.volumes.iter().filter_map(|volume| volume.at);
        match times.clone().min().zip(times.max()) {
            None => "an unknown time".to_owned(),
            Some((oldest, newest)) if oldest == newest => time::with_age(now, oldest),
            Some((oldest, newest)) => format!(
                "different times, from {} to {}",
                time::with_age(now, oldest),
                time::with_age(now, newest)
            ),
        }
    }

    /// Says what a move is going to take; `None` until its node has measured that.
    pub(crate) fn plan(&self) -> Option<String> {
        let (job, progress) = (&self.job, &self.job.progress);
        let is_measured = match job.phase {
            JobPhase::Waiting | JobPhase::Failed | JobPhase::Cancelled => false,
            JobPhase::Copying => !progress.downtime.is_zero(),
            JobPhase::Preparing
            | JobPhase::Stopping
            | JobPhase::Switching
            | JobPhase::Finishing
            | JobPhase::Done => true,
        };
        if job.kind != JobKind::Move || !is_measured {
            return None;
        }
        // In the end, the actual downtime has replaced the estimate.
        let expected = if job.dry_run || job.is_active() {
            format!(
                "; expected downtime: a restart of the tasks, plus {}",
                time::span(progress.downtime)
            )
        } else {
            String::new()
        };
        Some(format!(
            "{} {} from {} to {}: {} in {} file{}{expected}.",
            if job.dry_run { "Would move" } else { "Moving" },
            self.volumes(),
            self.from,
            self.to,
            rounded_bytes(progress.total_bytes),
            progress.files,
            if progress.files == 1 { "" } else { "s" },
        ))
    }

    /// Says what is lost if standby copies take the place of its volumes.
    pub(crate) fn loss(&self, now: Timestamp) -> String {
        format!(
            "The standby of {} on {} is from {}: what was written since then is lost.",
            self.volumes(),
            self.to,
            self.data_time(now)
        )
    }

    /// Says what a restore would do.
    pub(crate) fn preview(&self, now: Timestamp) -> String {
        let source = if self.job.kind == JobKind::Restore { "backup" } else { "copy" };
        let (volumes, to, at) = (self.volumes(), &self.to, self.data_time(now));
        let restore = format!("Would restore {volumes} on {to} from the {source} of {at}.");
        match self.from.as_str() {
            "" => restore,
            from => format!(
                "{restore} Its tasks would restart, and the present data would stay on {from} as a \
                 diverged copy."
            ),
        }
    }

    /// Says what a job that has succeeded has done.
    pub(crate) fn outcome(&self, now: Timestamp) -> String {
        let (volumes, from, to) = (self.volumes(), &self.from, &self.to);
        let size = rounded_bytes(self.job.progress.total_bytes);
        let downtime = time::span(self.job.progress.downtime);
        let pause = match self.job.mode {
            CopyMode::Pause => format!("pause {downtime}"),
            CopyMode::Stop => format!("downtime {downtime}"),
            CopyMode::Live => "no pause".to_owned(),
        };
        let at = self.data_time(now);
        match self.job.kind {
            JobKind::Move => format!("Moved {volumes} from {from} to {to}; downtime {downtime}."),
            JobKind::Restore => format!("Restored {volumes} on {to} from the backup of {at}."),
            JobKind::Recover => format!("Restored {volumes} on {to} from the copy of {at}."),
            JobKind::Backup => format!("Backed up {volumes}: {size}, {pause}."),
            JobKind::Standby => {
                format!("Copied {volumes} to the standby on {to}: {size}, {pause}.")
            }
            JobKind::ClusterBackup => format!("Backed up the cluster's state: {size}."),
            JobKind::Verify => format!("All backups of {volumes} are intact."),
            JobKind::Discard if self.job.target.is_some() => {
                format!("Deleted the backup of {volumes} from {at}.")
            }
            JobKind::Discard => format!("Deleted the spare copies of {volumes} on {to}."),
        }
    }
}

/// Formats the table; `whole` shows IDs in full.
pub(crate) fn table(rows: &[JobRow], now: Timestamp, whole: bool) -> String {
    let or_none = |text: &str| if text.is_empty() { "-" } else { text }.to_owned();
    let source = |row: &JobRow| {
        let times: BTreeSet<_> = row.restored_from.values().map(|at| time::rfc3339(*at)).collect();
        if times.is_empty() { row.from.clone() } else { Vec::from_iter(times).join(", ") }
    };
    let line = |row: &JobRow| {
        let size = rounded_bytes(row.total_bytes);
        let progress = match row.total_bytes {
            0 => "-".to_owned(),
            _ if row.phase >= JobPhase::Done => size,
            _ => format!("{}/{size}", rounded_bytes(row.done_bytes)),
        };
        // `weft volume cancel` takes no prefix of an ID.
        let is_active = row.phase < JobPhase::Done;
        [
            table::id(&row.id, whole || is_active),
            row.kind.to_string(),
            or_none(&row.volumes.join(", ")),
            or_none(&source(row)),
            or_none(&row.to),
            row.phase.to_string(),
            progress,
            time::ago(now, row.started_at),
            row.error.clone(),
        ]
    };
    let header = ["ID", "KIND", "VOLUMES", "FROM", "TO", "PHASE", "SIZE", "STARTED", "ERROR"];
    table::table(header, rows.iter().map(line))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use weft_proto::VolumeJobId;
    use weft_proto::object::JobVolume;

    fn listed(kind: JobKind) -> ListedJob {
        let start = Timestamp::from_millis(0);
        let volumes = vec![JobVolume::named("db")];
        let job = VolumeJob::new(VolumeJobId::from_entropy(1), kind, volumes, start);
        let (from_hostname, to_hostname) = ("n1".to_owned(), "n2".to_owned());
        let job = Some((&job).into());
        let mut listed = ListedJob::try_from(wire::JobListing {
            job,
            from_hostname,
            to_hostname,
            ..Default::default()
        })
        .unwrap();
        listed.job.volumes[0].at = Some(start);
        listed
    }

    #[test]
    fn a_move_is_announced_once_it_is_measured() {
        let mut listed = listed(JobKind::Move);
        assert_eq!(listed.plan(), None);
        let progress = &mut listed.job.progress;
        (progress.total_bytes, progress.files) = (2 << 30, 7);
        progress.downtime = Duration::from_secs(3);
        assert_eq!(
            listed.plan().unwrap(),
            "Moving volume db from n1 to n2: 2.0GiB in 7 files; expected downtime: a restart of the \
             tasks, plus 3s."
        );
        listed.job.phase = JobPhase::Done;
        assert!(!listed.plan().unwrap().contains("expected"));
        let outcome = listed.outcome(Timestamp::from_millis(0));
        assert_eq!(outcome, "Moved volume db from n1 to n2; downtime 3s.");
    }

    #[test]
    fn the_preview_of_a_restore_says_which_data_replaces_which() {
        let preview = listed(JobKind::Restore).preview(Timestamp::from_millis(300_000));
        for part in ["Would restore volume db on n2 from the backup", "5 minutes ago", "stay on n1"]
        {
            assert!(preview.contains(part), "{preview}");
        }
    }

    #[test]
    fn the_loss_of_a_promotion_has_the_time_and_the_age_of_the_standby() {
        let loss = listed(JobKind::Recover).loss(Timestamp::from_millis(300_000));
        assert!(loss.contains("on n2 is from 1970-01-01T00:00:00.000Z (5 minutes ago)"), "{loss}");
    }
}
