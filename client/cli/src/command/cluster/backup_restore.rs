//! `weft cluster backup` and `weft cluster restore`.

use crate::cli_context::CliContext;
use crate::command::cluster::address::AddressArgs;
use crate::command::cluster::backup_source::{self, SourceArgs};
use crate::command::cluster::locked_backup;
use crate::convergence::volume_job::{self, JobRunner};
use crate::output::Format;
use crate::render::time;
use crate::{output, render};
use anyhow::{Context as _, bail};
use clap::Args;
use serde::Serialize;
use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use weft_client::RequestError;
use weft_client::terminal_text::one_line;
use weft_proto::backup::{Backup, BackupError};
use weft_proto::convert::MAX_BACKUP_BYTES;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::restore_part::Part;

/// Size of one message of the upload stream, in bytes.
const CHUNK_BYTES: usize = 256 << 10;

const RESTORE_EXAMPLES: &str = "\
Examples:
  # The managers are lost, and the workers still run
  weft cluster restore cluster.weft

  # All machines are lost: as root on a new one, with restic installed
  weft cluster restore --from s3://backups/prod --key-file recovery.key --credentials-stdin < s3.env

With --from, all former nodes are removed, and each volume is restored from its backup while its tasks wait.
Otherwise, tasks whose data was on a removed node wait for \"weft volume restore\". Nothing is written to a backup
target until \"weft backup target update NAME --resume\". If the workers run something newer than the backup has,
the command names that, and nothing changes until \"weft cluster resume\".";

/// Options of `weft cluster backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// Output file, or - for standard output
    #[arg(value_name = "FILE", required_unless_present = "to")]
    file: Option<PathBuf>,
    /// Back the state and the pushed images up to a backup target instead of a file
    #[arg(long, value_name = "TARGET", conflicts_with_all = ["file", "force"])]
    to: Option<String>,
    /// Overwrite an existing file
    #[arg(short, long)]
    force: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Options of `weft cluster restore`.
#[derive(Debug, Args)]
#[command(after_long_help = RESTORE_EXAMPLES)]
pub(crate) struct RestoreArgs {
    /// Backup file created by `weft cluster backup`
    #[arg(value_name = "FILE", required_unless_present = "from")]
    file: Option<PathBuf>,
    #[command(flatten)]
    source: SourceArgs,
    #[command(flatten)]
    address: AddressArgs,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Summary of a backup or restore. The keys of its JSON are stable.
#[derive(Debug, Serialize)]
struct Summary {
    cluster_id: String,
    revision: u64,
    taken_at: String,
    /// `taken_at` in milliseconds of Unix time, like other times in JSON.
    taken_at_ms: Timestamp,
    /// Size of the file in bytes.
    size: usize,
    /// On restore: ID of the new manager.
    node_id: Option<String>,
    /// On restore: its advertised address.
    address: Option<String>,
    /// On restore: nodes that were removed from the cluster.
    fenced: Vec<String>,
    /// On restore from a backup target: volumes that are being restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    volumes: Option<Vec<String>>,
    /// On restore: why the cluster is on hold until `weft cluster resume`; absent if it is not.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    differences: Vec<super::resume::Difference>,
}

pub(super) async fn backup(context: &CliContext, args: &BackupArgs) -> anyhow::Result<()> {
    let Some(file) = &args.file else {
        return backup_to_target(context, args.to.clone().unwrap_or_default(), args.format).await;
    };
    let to_stdout = file.as_os_str() == "-";
    if !to_stdout && !args.force && file.exists() {
        bail!(
            "{} already exists: choose another file, or overwrite it with --force",
            file.display()
        );
    }
    let request = wire::BackupRequest { at_ms: context.now().as_millis() };
    let mut parts = context
        .connect()
        .await?
        .control()
        .backup(request)
        .await
        .map_err(RequestError::from)?
        .into_inner();
    let mut bytes = Vec::new();
    while let Some(part) = parts.message().await.map_err(RequestError::from)? {
        bytes.extend_from_slice(&part.data);
    }
    // Verify the backup before writing it.
    let backup = Backup::decode(&bytes)?;
    let (bytes, advice) = locked_backup::seal(&backup, bytes)?;
    if to_stdout {
        let mut out = std::io::stdout().lock();
        out.write_all(&bytes)?;
        return Ok(out.flush()?);
    }
    write(file, &bytes).with_context(|| format!("cannot write {}", file.display()))?;
    let summary = Summary {
        cluster_id: backup.cluster.to_string(),
        revision: backup.snapshot.revision,
        taken_at: time::rfc3339(backup.taken_at),
        taken_at_ms: backup.taken_at,
        size: bytes.len(),
        node_id: None,
        address: None,
        fenced: Vec::new(),
        volumes: None,
        differences: Vec::new(),
    };
    match args.format {
        Format::Json => output::json(&summary),
        Format::Table => output::text(&format!(
            "Cluster {} was backed up to {} ({} bytes, revision {}).\n{advice}",
            backup.cluster.short(),
            file.display(),
            summary.size,
            summary.revision
        )),
    }
}

async fn backup_to_target(
    context: &CliContext,
    target: String,
    format: Format,
) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let mut runner = JobRunner::new(context, &client)?;
    let request =
        wire::StartVolumeJobRequest { target, ..volume_job::request("cluster-backup", Vec::new()) };
    let started = runner.start(request).await?;
    let done = runner.wait(&started.job, false).await?;
    match format {
        Format::Json => output::json(&done.row()),
        Format::Table => output::text(&done.outcome(context.now())),
    }
}

/// Writes the file atomically, readable by its owner only.
fn write(path: &Path, bytes: &[u8]) -> std::io::Result<()> {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".unfinished");
    let unfinished = path.with_file_name(name);
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&unfinished)?;
    file.set_permissions(std::os::unix::fs::PermissionsExt::from_mode(0o600))?;
    file.write_all(bytes)?;
    file.sync_all()?;
    std::fs::rename(&unfinished, path)?;
    let dir = path.parent().filter(|dir| !dir.as_os_str().is_empty());
    File::open(dir.unwrap_or(Path::new(".")))?.sync_all()
}

/// Reads a file, but only the start of one that is no backup, since that may have no end.
fn read_backup(path: &Path) -> anyhow::Result<Vec<u8>> {
    const START_BYTES: u64 = 64;
    let mut file = File::open(path)?.take(MAX_BACKUP_BYTES as u64 + 1);
    let mut bytes = Vec::new();
    Read::by_ref(&mut file).take(START_BYTES).read_to_end(&mut bytes)?;
    if !matches!(Backup::decode(&bytes), Err(BackupError::Foreign)) {
        file.read_to_end(&mut bytes)?;
    }
    if bytes.len() > MAX_BACKUP_BYTES {
        bail!("it is too large (limit {} GiB)", MAX_BACKUP_BYTES >> 30);
    }
    Ok(bytes)
}

pub(super) async fn restore(context: &CliContext, args: RestoreArgs) -> anyhow::Result<()> {
    let (bytes, backup, source, client) = if let Some(file) = &args.file {
        let bytes = read_backup(file).with_context(|| format!("cannot read {}", file.display()))?;
        // Invalid files are rejected before they are sent.
        let name = || file.display().to_string();
        let bytes =
            locked_backup::open(bytes, args.source.key_file.as_deref()).with_context(name)?;
        let backup = Backup::decode(&bytes).with_context(name)?;
        (bytes, backup, None, context.connect_to_node().await?)
    } else {
        let client = context.connect_to_node().await?;
        let (bytes, source) = backup_source::fetch(context, &client, &args.source).await?;
        let backup = Backup::decode(&bytes)?;
        (bytes, backup, source, client)
    };
    let (with_volumes, stopped) = (source.is_some(), args.source.stopped);
    let head = Part::Head(wire::RestoreHead {
        advertise_addr: args.address.advertise_addr,
        data_path_addr: args.address.data_path_addr,
        source,
        stopped,
    });
    let size = bytes.len();
    let data: Vec<Part> = bytes.chunks(CHUNK_BYTES).map(|part| Part::Data(part.to_vec())).collect();
    let parts =
        std::iter::once(head).chain(data).map(|part| wire::RestorePart { part: Some(part) });
    let request = futures::stream::iter(parts.collect::<Vec<_>>());
    let created = client.local().restore(request).await.map_err(RequestError::from)?.into_inner();
    let summary = Summary {
        cluster_id: created.cluster_id,
        revision: created.revision,
        taken_at: time::rfc3339(Timestamp::from_millis(created.taken_at_ms)),
        taken_at_ms: Timestamp::from_millis(created.taken_at_ms),
        size,
        node_id: Some(created.node_id),
        address: Some(created.addr.clone()),
        fenced: created.fenced,
        volumes: with_volumes.then_some(created.volumes),
        differences: Vec::new(),
    };
    output::warnings(&created.warnings);
    if stopped {
        eprintln!("All services are stopped: start them with \"weft service start\".");
    }
    match args.format {
        Format::Json => {
            let differences = super::resume::report_differences(&client).await;
            return output::json(&Summary { differences, ..summary });
        }
        Format::Table if with_volumes => output::text(&format!(
            "Cluster {} was restored to its state of {}, with this node as its only one.\n\n{}",
            backup.cluster.short(),
            summary.taken_at,
            next_steps(summary.volumes.as_deref().unwrap_or_default())
        )),
        Format::Table => output::text(&format!(
            "Cluster {} was restored to its state of {}. Other nodes still in the cluster: {}. \
             Nodes that know an address of this node reconnect automatically; the others stay \
             down until they leave (\"weft cluster leave --force\") and join again, and their \
             tasks are rescheduled.\n\n{}",
            backup.cluster.short(),
            summary.taken_at,
            created.workers,
            render::cluster::recovered(&summary.fenced, &created.addr)
        )),
    }?;
    super::resume::report_differences(&client).await;
    Ok(())
}

/// Says what is left after a restore with volumes.
fn next_steps(volumes: &[String]) -> String {
    let restoring = match volumes {
        [] => "No volume with data has a backup to restore.".to_owned(),
        names => format!(
            "These volumes are being restored, and their tasks wait for them: {}. Follow that with \
             \"weft volume jobs\".",
            one_line(&names.join(", "))
        ),
    };
    format!(
        "{restoring}\nVolumes that are newer than this backup of the state are not restored, even if the \
         target has their backups: restic can read those.\nA volume that had data but has no backup waits in \"weft volume jobs\" until you \
         run \"weft volume cancel VOLUME\".\nAll former nodes were removed, and must join again: \"weft cluster join-token \
         worker\" prints the command.\nAll backup targets are paused. Once the old \
         cluster is gone for good, run \"weft backup target update NAME --resume\"."
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn a_backup_file_has_mode_0600_even_when_it_replaces_another() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("backup");
        std::fs::write(&path, "old").unwrap();
        std::fs::set_permissions(&path, PermissionsExt::from_mode(0o644)).unwrap();
        write(&path, b"new").unwrap();
        assert_eq!(std::fs::read(&path).unwrap(), b"new");
        let mode = std::fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn a_file_without_an_end_is_no_backup() {
        let start = read_backup(Path::new("/dev/zero")).unwrap();
        assert!(matches!(Backup::decode(&start), Err(BackupError::Foreign)));
    }
}
