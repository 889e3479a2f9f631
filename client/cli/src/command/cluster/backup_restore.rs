//! `weft cluster backup` and `weft cluster restore`.

use crate::cli_context::CliContext;
use crate::command::cluster::address::AddressArgs;
use crate::output::Format;
use crate::render::time;
use crate::{output, render};
use anyhow::{Context as _, bail};
use clap::Args;
use serde::Serialize;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use weft_client::RequestError;
use weft_proto::backup::Backup;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::restore_part::Part;

/// Size of one message of the upload stream, in bytes.
const CHUNK_BYTES: usize = 256 << 10;

/// Options of `weft cluster backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// Output file, or - for standard output
    #[arg(value_name = "FILE")]
    file: PathBuf,
    /// Overwrite an existing file
    #[arg(short, long)]
    force: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

/// Options of `weft cluster restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// Backup file created by `weft cluster backup`
    #[arg(value_name = "FILE")]
    file: PathBuf,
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
}

pub(super) async fn backup(context: &CliContext, args: &BackupArgs) -> anyhow::Result<()> {
    let to_stdout = args.file.as_os_str() == "-";
    if !to_stdout && !args.force && args.file.exists() {
        bail!(
            "{} already exists: choose another file, or overwrite it with --force",
            args.file.display()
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
    if to_stdout {
        let mut out = std::io::stdout().lock();
        out.write_all(&bytes)?;
        return Ok(out.flush()?);
    }
    write(&args.file, &bytes).with_context(|| format!("cannot write {}", args.file.display()))?;
    let summary = Summary {
        cluster_id: backup.cluster.to_string(),
        revision: backup.snapshot.revision,
        taken_at: time::rfc3339(backup.taken_at),
        taken_at_ms: backup.taken_at,
        size: bytes.len(),
        node_id: None,
        address: None,
        fenced: Vec::new(),
    };
    match args.format {
        Format::Json => output::json(&summary),
        Format::Table => output::text(&format!(
            "Cluster {} was backed up to {} ({} bytes, revision {}).\nThe file contains the \
             cluster's private keys: anyone who can read it can impersonate any node. Protect it \
             like a root password, and do not keep it on a node, where tasks can read it.",
            backup.cluster.short(),
            args.file.display(),
            summary.size,
            summary.revision
        )),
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

pub(super) async fn restore(context: &CliContext, args: RestoreArgs) -> anyhow::Result<()> {
    let bytes = std::fs::read(&args.file)
        .with_context(|| format!("cannot read {}", args.file.display()))?;
    // Invalid files are rejected before they are sent.
    let backup = Backup::decode(&bytes).with_context(|| args.file.display().to_string())?;
    let head = Part::Head(wire::RestoreHead {
        advertise_addr: args.address.advertise_addr,
        data_path_addr: args.address.data_path_addr,
    });
    let size = bytes.len();
    let data: Vec<Part> = bytes.chunks(CHUNK_BYTES).map(|part| Part::Data(part.to_vec())).collect();
    let parts =
        std::iter::once(head).chain(data).map(|part| wire::RestorePart { part: Some(part) });
    let request = futures::stream::iter(parts.collect::<Vec<_>>());
    let created = context
        .connect_to_node()
        .await?
        .local()
        .restore(request)
        .await
        .map_err(RequestError::from)?
        .into_inner();
    let summary = Summary {
        cluster_id: created.cluster_id,
        revision: created.revision,
        taken_at: time::rfc3339(Timestamp::from_millis(created.taken_at_ms)),
        taken_at_ms: Timestamp::from_millis(created.taken_at_ms),
        size,
        node_id: Some(created.node_id),
        address: Some(created.addr.clone()),
        fenced: created.fenced,
    };
    match args.format {
        Format::Json => output::json(&summary),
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
    }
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
}
