//! Decides what a job asks of this node now, and does that.

use crate::volume_jobs::job::{Job, Order};
use crate::volume_jobs::{
    backup, forget, list, receive, rest_server, restore, send, state_backup, switch, verify,
};
use std::io;
use std::time::Duration;
use tracing::{info, warn};
use weft_proto::NodeId;
use weft_proto::object::{JobEvent, JobKind, JobPhase};
use weft_proto::time::Timestamp;

/// Pause before a cleanup that has failed is tried again.
const RETRY_DELAY: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Duty {
    Send,
    Receive,
    Backup,
    StateBackup,
    Verify,
    List,
    /// With the start of the attempt, since a required restore has several.
    Restore(Timestamp),
    /// Serves a target on this node's disk.
    Serve,
    Install,
    Discard,
    /// Deletes a backup.
    Forget,
    CleanUp,
}

impl Duty {
    pub(super) fn of(order: &Order, me: NodeId) -> Option<Duty> {
        let job = &order.job;
        if !job.is_active() {
            return Some(Duty::CleanUp);
        }
        if job.phase == JobPhase::Switching {
            return (job.to == Some(me)).then_some(Duty::Install);
        }
        if job.worker() != Some(me) {
            return Some(if job.target.is_some() { Duty::Serve } else { Duty::Receive });
        }
        match job.kind {
            JobKind::Move | JobKind::Standby => Some(Duty::Send),
            JobKind::ClusterBackup | JobKind::Verify if job.is_listing() => Some(Duty::List),
            JobKind::Discard if job.target.is_some() => Some(Duty::Forget),
            JobKind::Backup => Some(Duty::Backup),
            JobKind::ClusterBackup => Some(Duty::StateBackup),
            JobKind::Verify => Some(Duty::Verify),
            JobKind::Restore => {
                (job.phase == JobPhase::Copying).then_some(Duty::Restore(job.since))
            }
            JobKind::Discard => Some(Duty::Discard),
            JobKind::Recover => None,
        }
    }

    /// Blocks until it is done or cancelled, and reports a failure.
    pub(super) fn perform(self, job: &Job) {
        let what = job.order().job.describe();
        let mut may_repeat = matches!(self, Duty::Send | Duty::Backup);
        while let Err(error) = self.attempt(job) {
            if job.is_cancelled() {
                return;
            }
            if std::mem::take(&mut may_repeat) && job.has_lost_room() {
                info!(%error, "a disk has filled up, so the {what} starts over");
                continue;
            }
            warn!(%error, duty = ?self, "the {what} has failed");
            if self != Duty::CleanUp {
                return drop(job.report_with(JobEvent::Failed, 0, explain(job, &error)));
            }
            if job.sleep(RETRY_DELAY).is_err() {
                return;
            }
        }
        if job.order().job.kind != JobKind::Standby && self != Duty::List {
            info!(duty = ?self, "this node has done its part in the {what}");
        }
    }

    fn attempt(self, job: &Job) -> io::Result<()> {
        match self {
            Duty::Send => send::run(job),
            Duty::Receive => receive::run(job),
            Duty::Backup => backup::run(job),
            Duty::StateBackup => state_backup::run(job),
            Duty::Verify => verify::run(job),
            Duty::List => list::run(job),
            Duty::Forget => forget::run(job),
            Duty::Restore(_) => restore::run(job),
            Duty::Serve => rest_server::serve(job),
            Duty::Install => switch::install(job),
            Duty::Discard => switch::discard(job),
            Duty::CleanUp => switch::clean_up(job),
        }
    }
}

fn explain(job: &Job, error: &io::Error) -> String {
    let is_in_memory = job.order().job.names().any(|name| job.in_memory(name).is_some());
    if is_in_memory && error.kind() == io::ErrorKind::StorageFull {
        "its disk is full, and the work files do not fit in its memory either: free some space. A \
         backup needs less after \"weft service stop\", unless the volume has weft.copy=stop"
            .to_owned()
    } else {
        error.to_string()
    }
}
