//! Reads a cluster's state and its pushed images from a backup target, for `weft cluster restore
//! --from`. There is no cluster yet that could do this.

use crate::cli_context::CliContext;
use crate::render::time;
use crate::value::backup_time::BackupTime;
use crate::value::credentials;
use anyhow::{Context, bail, ensure};
use clap::Args;
use std::path::{Path, PathBuf};
use weft_client::{Client, RequestError};
use weft_proto::backup::Backup;
use weft_proto::convert::wire_credentials;
use weft_proto::object::{BackupLocation, repository_password, repository_path};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_restic::{Repository, STATE_FILE, Snapshot};

/// Where pushed images are, in a snapshot and below the state directory.
const IMAGES: &str = "/images";

/// Options that select a backup in a target.
#[derive(Debug, Args)]
pub(super) struct SourceArgs {
    /// Restore the cluster and its volumes from a backup target: s3://BUCKET/PATH, dir:///PATH, or a
    /// location of restic
    #[arg(long, value_name = "LOCATION", requires = "key_file", conflicts_with = "file")]
    from: Option<String>,
    /// File with the recovery key of the target, or with the unlock key of an encrypted backup file
    #[arg(long, value_name = "FILE")]
    pub(super) key_file: Option<PathBuf>,
    /// With --from: server of an s3:// location [default: Amazon S3]
    #[arg(long, value_name = "URL", conflicts_with = "file")]
    endpoint: Option<String>,
    /// With --from: read credentials from standard input, as KEY=VALUE lines
    #[arg(long, conflicts_with = "file")]
    credentials_stdin: bool,
    /// With --from: take the newest backup of the state up to this time: e.g. 2026-12-21T16:00Z,
    /// 16:00 (UTC), or 2h for two hours ago [default: the newest]
    #[arg(long, value_name = "TIME", conflicts_with = "file")]
    at: Option<BackupTime>,
    /// With --from: restore no volumes, and keep the workers in the cluster
    #[arg(long, conflicts_with = "file")]
    state_only: bool,
    /// Leave all services stopped
    #[arg(long)]
    pub(super) stopped: bool,
}

/// Returns the backup file in a target, and unless only the state is wanted, how the nodes reach that.
/// The pushed images go straight to the daemon's state directory.
pub(super) async fn fetch(
    context: &CliContext,
    client: &Client,
    args: &SourceArgs,
) -> anyhow::Result<(Vec<u8>, Option<wire::RestoreSource>)> {
    let state_dir = unused_state_dir(client).await?;
    let (from, key_file) =
        args.from.as_ref().zip(args.key_file.as_ref()).context("--from needs --key-file")?;
    let path = repository_path(None);
    let location = location(from, args.endpoint.as_deref().unwrap_or_default())?;
    let repository = location.repository(&path).context("the location is on a node")?;
    let key = credentials::recovery_key(key_file)?;
    let credentials = credentials::from_stdin(args.credentials_stdin)?;
    let now = context.now();
    let until = args.at.map(|at| Timestamp::from_millis(at.millis(now)));
    let source = (!args.state_only).then(|| wire::RestoreSource {
        location: location.to_string(),
        credentials: wire_credentials(&credentials),
        recovery_key: key.expose().to_owned(),
        at_ms: until.map_or(0, Timestamp::as_millis),
    });
    let repository = Repository::new(repository, repository_password(&key, &path), credentials);
    let downloading = move || download(&repository, until, now, &state_dir);
    Ok((tokio::task::spawn_blocking(downloading).await??, source))
}

/// Checks that the daemon is in no cluster, before anything is written to its directory.
async fn unused_state_dir(client: &Client) -> anyhow::Result<PathBuf> {
    let info = client.local().info(wire::InfoRequest {}).await;
    let info = info.map_err(RequestError::from)?.into_inner();
    ensure!(
        info.state == "none",
        "this node is already part of a cluster: restore on a new machine, or run \"weft cluster \
         leave\" first"
    );
    Ok(info.state_dir.into())
}

fn location(text: &str, endpoint: &str) -> anyhow::Result<BackupLocation> {
    if text.starts_with("node:") {
        bail!(
            "without a cluster, there are no nodes: such a target is the directory backups/NAME in \
             its node's state directory; pass that, or a copy of it, as dir:///PATH"
        );
    }
    BackupLocation::of_user(text, endpoint).map_err(anyhow::Error::msg).context("invalid --from")
}

fn download(
    repository: &Repository,
    until: Option<Timestamp>,
    now: Timestamp,
    state_dir: &Path,
) -> anyhow::Result<Vec<u8>> {
    let snapshots = repository.snapshots()?;
    let snapshot = newest(&snapshots, until)?;
    eprintln!("Reading the backup of {}", time::with_age(now, snapshot.at));
    let failed = "cannot read the cluster's state; --at selects an earlier backup";
    let state = repository.dump(&snapshot.id, &format!("/{STATE_FILE}")).context(failed)?;
    Backup::decode(&state).context(failed)?;
    repository
        .restore(&snapshot.id, state_dir, Some(IMAGES))
        .with_context(|| format!("cannot restore the pushed images to {}", state_dir.display()))?;
    // restic syncs nothing, and the daemon trusts the blobs that it finds.
    nix::unistd::sync();
    Ok(state)
}

fn newest(snapshots: &[Snapshot], until: Option<Timestamp>) -> anyhow::Result<&Snapshot> {
    let verified = || snapshots.iter().filter(|snapshot| snapshot.is_verified());
    let oldest = verified().map(|snapshot| snapshot.at).min();
    let oldest = oldest.context("the target has no verified backup of a cluster's state")?;
    verified()
        .filter(|snapshot| until.is_none_or(|until| snapshot.at <= until))
        .max_by_key(|snapshot| snapshot.at)
        .with_context(|| {
            format!("there is no backup that old: the oldest is from {}", time::rfc3339(oldest))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_verified_snapshot_up_to_the_time_is_taken() {
        let snapshot = |at: i64, tag: &str| Snapshot {
            id: at.to_string(),
            at: Timestamp::from_millis(at),
            tags: vec![tag.to_owned()],
        };
        let verified = weft_restic::VERIFIED;
        let all = [snapshot(10, verified), snapshot(20, verified), snapshot(30, "other")];
        let taken = |until: Option<i64>| {
            newest(&all, until.map(Timestamp::from_millis)).ok().map(|found| found.id.clone())
        };
        assert_eq!(taken(None).as_deref(), Some("20"));
        assert_eq!(taken(Some(19)).as_deref(), Some("10"));
        assert_eq!(taken(Some(9)), None);
        assert!(newest(&all[2..], None).is_err());
    }
}
