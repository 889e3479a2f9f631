//! Fetches backups, their targets, and volume jobs.

use crate::render::backup::{BackupRow, TargetRow};
use crate::render::volume_job::ListedJob;
use tonic::{Response, Status};
use weft_client::{Client, RequestError};
use weft_proto::wire;

/// Fetches the backups of a volume, or all with an empty name; and those that are missing.
pub(crate) async fn backups(client: &Client, volume: &str) -> anyhow::Result<[Vec<BackupRow>; 2]> {
    let request = wire::ListBackupsRequest { volume: volume.to_owned() };
    let listed = read(client, client.control().list_backups(request).await).await?;
    Ok([listed.backups, listed.missing].map(|rows| rows.into_iter().map(BackupRow::from).collect()))
}

/// Fetches all backup targets.
pub(crate) async fn backup_targets(client: &Client) -> anyhow::Result<Vec<TargetRow>> {
    let response = client.control().list_backup_targets(wire::ListBackupTargetsRequest {}).await;
    Ok(read(client, response).await?.targets.into_iter().map(TargetRow::from).collect())
}

/// Fetches a job, or with an empty ID the running ones and the last finished ones.
pub(crate) async fn volume_jobs(client: &Client, id: &str) -> anyhow::Result<Vec<ListedJob>> {
    let request = wire::ListVolumeJobsRequest { job_id: id.to_owned() };
    let response = client.control().list_volume_jobs(request).await;
    let jobs = read(client, response).await?.jobs;
    Ok(jobs.into_iter().map(ListedJob::try_from).collect::<Result<_, _>>()?)
}

async fn read<T>(
    client: &Client,
    response: Result<Response<T>, Status>,
) -> Result<T, RequestError> {
    match response {
        Ok(response) => Ok(response.into_inner()),
        Err(status) => Err(client.older_manager(status).await),
    }
}
