//! Fetches backups, their targets, and volume jobs.

use crate::render::backup::{BackupRow, TargetRow};
use crate::render::volume_job::ListedJob;
use weft_client::{Client, Control};
use weft_proto::wire;

/// Fetches the backups of a volume, or all with an empty name; and those that are missing.
pub(crate) async fn backups(client: &Client, volume: &str) -> anyhow::Result<[Vec<BackupRow>; 2]> {
    let request = wire::ListBackupsRequest { volume: volume.to_owned() };
    let listed = client.read(&request, Control::list_backups).await?;
    Ok([listed.backups, listed.missing].map(|rows| rows.into_iter().map(BackupRow::from).collect()))
}

/// Fetches all backup targets.
pub(crate) async fn backup_targets(client: &Client) -> anyhow::Result<Vec<TargetRow>> {
    let request = wire::ListBackupTargetsRequest {};
    let listed = client.read(&request, Control::list_backup_targets).await?;
    Ok(listed.targets.into_iter().map(TargetRow::from).collect())
}

/// Fetches a job, or with an empty ID the running ones and the last finished ones.
pub(crate) async fn volume_jobs(client: &Client, id: &str) -> anyhow::Result<Vec<ListedJob>> {
    let request = wire::ListVolumeJobsRequest { job_id: id.to_owned() };
    let jobs = client.read(&request, Control::list_volume_jobs).await?.jobs;
    Ok(jobs.into_iter().map(ListedJob::try_from).collect::<Result<_, _>>()?)
}
