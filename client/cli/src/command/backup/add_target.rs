//! `weft backup target add`.

use crate::cli_context::CliContext;
use crate::command::backup::target_requests::{remove, send};
use crate::convergence::volume_job::follow;
use crate::error::Interrupted;
use crate::interrupt::Interrupt;
use crate::render::backup::TargetRow;
use crate::value::credentials;
use crate::{fetch, output};
use clap::Args;
use std::path::PathBuf;
use weft_client::{Client, Control};
use weft_proto::convert::wire_credentials;
use weft_proto::object::TargetAccess;
use weft_proto::wire;

const ADD_EXAMPLES: &str = "\
Examples:
  # s3.env has the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=...
  weft backup target add offsite s3://backups/prod --credentials-stdin < s3.env > recovery.key

  # A directory that every node has mounted, as the default in place of an earlier target
  weft backup target add nas dir:///mnt/nas/weft --default > recovery.key

  # The disk of a node
  weft backup target add spare node://n3 > recovery.key

  # The backups of another cluster, to restore a volume from them
  weft backup target add prod dir:///mnt/nas/weft --key-file recovery.key --read-only

Prints the recovery key once the cluster's state is backed up there. Keep the key outside the cluster: without
it, nobody can read the backups. The nodes need restic.";

/// Options of `weft backup target add`.
#[derive(Debug, Args)]
#[command(after_long_help = ADD_EXAMPLES)]
pub(crate) struct AddArgs {
    /// Name of the target, for the volume label weft.backup.to
    #[arg(value_name = "NAME")]
    name: String,
    /// Where it is: s3://BUCKET/PATH, dir:///PATH, node://NODE, or a location of restic such as
    /// sftp:USER@HOST:/PATH
    #[arg(value_name = "LOCATION")]
    location: String,
    /// Server of an s3:// location [default: Amazon S3]
    #[arg(long, value_name = "URL")]
    endpoint: Option<String>,
    /// Read credentials from standard input, as KEY=VALUE lines with the variables of restic
    #[arg(long)]
    credentials_stdin: bool,
    /// Back up every volume there that has no label weft.backup.to, as the first writable target does anyway
    #[arg(long, conflicts_with = "read_only")]
    default: bool,
    /// Never delete anything there, as for a server that refuses it
    #[arg(long)]
    append_only: bool,
    /// Attach the backups that are there, with the recovery key in this file. A cluster that still
    /// writes to them stops doing so, unless you add --read-only
    #[arg(long, value_name = "FILE")]
    key_file: Option<PathBuf>,
    /// Only restore from the attached backups
    #[arg(long, requires = "key_file")]
    read_only: bool,
}

pub(super) async fn add(
    context: &CliContext,
    client: &Client,
    args: AddArgs,
) -> anyhow::Result<()> {
    let name = args.name;
    let key = args.key_file.as_deref().map(credentials::recovery_key).transpose()?;
    let request = wire::AddBackupTargetRequest {
        name: name.clone(),
        location: args.location,
        endpoint: args.endpoint.unwrap_or_default(),
        credentials: wire_credentials(&credentials::from_stdin(args.credentials_stdin)?),
        recovery_key: key.as_ref().map(|key| key.expose().to_owned()).unwrap_or_default(),
        append_only: args.append_only,
        request_id: context.request_id(),
    };
    let is_default =
        args.default || !args.read_only && is_first(&fetch::backup_targets(client).await?);
    let is_default = is_default.then_some(true);
    let sent = client.send(&request, Control::add_backup_target);
    let added = sent.await?;
    let (what, note) = if key.is_some() {
        (
            "listing of the backups",
            format!("target {name} is added as read-only, and is being listed"),
        )
    } else {
        let note = format!(
            "target {name} is added, and its first backup goes on: get its key with \"weft backup \
             target key {name}\", or stop the backup with \"weft volume cancel {}\"",
            added.job_id
        );
        ("backup of the cluster's state", note)
    };
    let trial = follow(context, client, &added.job_id, what, false);
    match Interrupt::listen()?.during(&note, trial).await {
        Ok(_) => {}
        Err(error) if error.is::<Interrupted>() => {
            // The target stays, and there is no earlier default that works better.
            if !args.default && is_default.is_some() && key.is_none() {
                let settings = wire::UpdateBackupTargetRequest { is_default, ..Default::default() };
                send(context, client, &name, settings).await?;
            }
            return Err(error);
        }
        Err(error) => return Err(error.context(undo(context, client, &name).await)),
    }
    // Only a target that works takes over as the default.
    let paused = (key.is_some() && !args.read_only).then_some(false);
    if paused.is_some() || is_default.is_some() {
        let settings = wire::UpdateBackupTargetRequest { paused, is_default, ..Default::default() };
        if let Err(error) = send(context, client, &name, settings).await {
            return Err(error.context(undo(context, client, &name).await));
        }
    }
    if key.is_some() {
        eprintln!("The backups in {name} are attached: \"weft backup ls\" lists them.");
        return Ok(());
    }
    let next = match is_default.is_some() {
        true => "Volumes without the label weft.backup.to are backed up to it.".to_owned(),
        false => format!("To back a volume up, give it the label weft.backup.to={name}."),
    };
    // Use standard error: scripts store the key.
    eprintln!(
        "Backup target {name} is added, and has the cluster's state. {next}\nKeep the recovery key \
         outside the cluster: it opens all backups in the target, and without it nobody can restore them."
    );
    output::lines(&[added.recovery_key])
}

/// Checks whether a new target is the first that the cluster is meant to write to.
fn is_first(others: &[TargetRow]) -> bool {
    others.iter().all(|other| !other.default && other.access == Some(TargetAccess::ReadOnly))
}

/// Removes a target that does not work, and says how that went.
async fn undo(context: &CliContext, client: &Client, name: &str) -> String {
    match remove(context, client, name.to_owned(), true).await {
        Ok(_) => format!("backup target {name} was not added"),
        Err(why) => format!(
            "backup target {name} does not work, and is left until you run \"weft backup target rm \
             {name}\" ({why})"
        ),
    }
}
