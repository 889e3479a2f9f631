//! Deletes the snapshots that the managers name. The node itself never chooses a backup to delete.

use crate::volume_jobs::job::Job;
use crate::volume_jobs::repository::{Open, open_all};
use std::io;
use weft_proto::object::JobEvent;

/// Deletes the backup that a user has given up.
pub(super) fn run(job: &Job) -> io::Result<()> {
    let order = job.order();
    let (repositories, response) = open_all(job, order.target()?)?;
    for repository in &repositories {
        forget(job, repository, &response.expired)?;
    }
    job.report(JobEvent::Done)
}

/// Deletes snapshots, and then the data that only they had.
pub(super) fn forget(job: &Job, repository: &Open<'_>, snapshots: &[String]) -> io::Result<()> {
    if snapshots.is_empty() {
        return Ok(());
    }
    job.step("removing old backups");
    let args: Vec<&str> =
        ["forget"].into_iter().chain(snapshots.iter().map(String::as_str)).collect();
    // Not with --prune: restic 0.17 and 0.18 would delete the data of a snapshot that stays.
    let forgotten = repository.locking(|| repository.restic.call(&args).run());
    let left = repository.list(job)?.iter().filter(|it| snapshots.contains(&it.id)).count();
    if left > 0 {
        let said = forgotten.err().map(|error| format!(": {error}")).unwrap_or_default();
        return Err(io::Error::other(format!(
            "the target has not deleted {left} of {} snapshots; if it is meant to refuse that, run \
             \"weft backup target update {} --append-only\"{said}",
            snapshots.len(),
            job.order().target()?.name
        )));
    }
    repository.locking(|| repository.restic.call(&["prune"]).run()).map_err(|error| {
        io::Error::other(format!("the room of deleted backups cannot be freed: {error}"))
    })
}
