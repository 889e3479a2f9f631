//! Serves the volumes with their copies, and their backups.

use crate::error::Result;
use crate::json::Json;
use crate::row::stack;
use crate::state::User;
use crate::views::pairs;
use axum::extract::Path;
use serde::Serialize;
use std::cmp::Reverse;
use std::time::Duration;
use tokio::time::timeout;
use weft_client::STALE;
use weft_proto::wire;

/// How long the list waits for finished jobs, which need a quorum. Half of the interval
/// at which the page asks.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(2);

/// A volume. Times are in milliseconds of Unix time, and 0 if there is none.
#[derive(Debug, Serialize)]
pub(super) struct VolumeRow {
    /// Empty if only nodes know of it.
    id: String,
    name: String,
    stack: String,
    /// Empty for `local`.
    driver: String,
    options: Vec<String>,
    labels: Vec<String>,
    created: i64,
    /// As in `service db`.
    users: Vec<String>,
    /// Names of the services among them.
    services: Vec<String>,
    copies: Vec<CopyRow>,
    spares: Vec<SpareRow>,
    /// Time of the newest verified backup.
    backed_up: i64,
    backup_target: String,
    /// The job that is running, or else the last one.
    job: Option<JobRow>,
    problems: Vec<String>,
}

#[derive(Debug, Serialize)]
struct CopyRow {
    /// ID of the node.
    node: String,
    hostname: String,
    /// As in [`wire::CopyListing`].
    state: String,
    replicas: Vec<String>,
    node_down: bool,
}

#[derive(Debug, Serialize)]
struct SpareRow {
    hostname: String,
    /// `standby`, `retired` or `diverged`.
    role: String,
    at: i64,
    bytes: u64,
}

#[derive(Debug, Serialize)]
struct JobRow {
    kind: String,
    phase: String,
    /// Start of the phase.
    since: i64,
    done_bytes: u64,
    total_bytes: u64,
    error: String,
}

#[derive(Debug, Serialize)]
pub(super) struct BackupRow {
    snapshot: String,
    target: String,
    at: i64,
    bytes: u64,
    /// It has the output of a command instead of the volume's files.
    dump: bool,
}

pub(super) async fn list(user: User) -> Result<Json<Vec<VolumeRow>>> {
    let mut control = user.cluster.control().await?;
    let request = wire::ListVolumesRequest { target: String::new(), all: true, read: STALE };
    let volumes = control.list_volumes(request).await?.into_inner().volumes;
    let history = control.list_volume_jobs(wire::ListVolumeJobsRequest::default());
    // The list is most needed when a node is lost, so it does without them.
    let jobs = match timeout(HISTORY_TIMEOUT, history).await {
        Ok(Ok(listed)) => listed.into_inner().jobs,
        Ok(Err(_)) | Err(_) => Vec::new(),
    };
    let rows = volumes.into_iter().filter(is_of_cluster).map(|it| row(it, &jobs));
    Ok(Json(rows.collect()))
}

/// Lists the backups of a volume, the newest first.
pub(super) async fn backups(
    user: User,
    Path(volume): Path<String>,
) -> Result<Json<Vec<BackupRow>>> {
    let mut control = user.cluster.control().await?;
    let listed = control.list_backups(wire::ListBackupsRequest { volume }).await?.into_inner();
    let mut rows = Vec::new();
    for listing in listed.backups {
        let backup = listing.backup.unwrap_or_default();
        rows.push(BackupRow {
            snapshot: backup.snapshot,
            target: listing.target,
            at: backup.at_ms,
            bytes: backup.bytes,
            dump: backup.dump,
        });
    }
    rows.sort_by_key(|backup| Reverse(backup.at));
    Ok(Json(rows))
}

/// As in `weft volume ls`: the cluster has recorded it, or it is a volume that a service mounts.
fn is_of_cluster(listing: &wire::VolumeListing) -> bool {
    listing.volume.is_some() || (!listing.source.starts_with('/') && !listing.users.is_empty())
}

fn row(listing: wire::VolumeListing, jobs: &[wire::JobListing]) -> VolumeRow {
    let services = listing.services;
    let volume = listing.volume.unwrap_or_default();
    let spec = volume.spec.unwrap_or_default();
    let name = listing.source;
    let copies: Vec<CopyRow> = listing.copies.into_iter().map(CopyRow::from).collect();
    let protection = listing.protection.unwrap_or_default();
    let spares: Vec<SpareRow> = protection.spares.into_iter().map(SpareRow::from).collect();
    // Jobs are listed oldest first.
    let last = jobs
        .iter()
        .filter_map(|it| it.job.as_ref())
        .rfind(|job| job.volumes.iter().any(|it| it.name == name));
    let job = protection.job.and_then(|it| it.job).or_else(|| last.cloned());
    VolumeRow {
        id: volume.id,
        name,
        stack: stack(&spec.labels),
        driver: spec.driver,
        options: pairs(&spec.options),
        labels: pairs(&spec.labels),
        created: volume.meta.map_or(0, |meta| meta.created_at_ms),
        users: listing.users,
        services,
        copies,
        spares,
        backed_up: protection.backup_at_ms,
        backup_target: protection.backup_target,
        job: job.map(JobRow::from),
        problems: protection.problems,
    }
}

impl From<wire::CopyListing> for CopyRow {
    fn from(copy: wire::CopyListing) -> Self {
        CopyRow {
            node: copy.node_id,
            hostname: copy.hostname,
            state: copy.state,
            replicas: copy.replicas,
            node_down: copy.node_down,
        }
    }
}

impl From<wire::SpareListing> for SpareRow {
    fn from(listing: wire::SpareListing) -> Self {
        let spare = listing.spare.unwrap_or_default();
        SpareRow {
            hostname: listing.hostname,
            role: spare.role,
            at: spare.at_ms,
            bytes: spare.bytes,
        }
    }
}

impl From<wire::VolumeJob> for JobRow {
    fn from(job: wire::VolumeJob) -> Self {
        let progress = job.progress.unwrap_or_default();
        JobRow {
            kind: job.kind,
            phase: job.phase,
            since: job.since_ms,
            done_bytes: progress.done_bytes,
            total_bytes: progress.total_bytes,
            error: job.error,
        }
    }
}
