//! `weft backup target`.

use crate::cli_context::CliContext;
use crate::convergence::volume_job::{self, JobRunner, follow};
use crate::error::Interrupted;
use crate::interrupt::Interrupt;
use crate::output::FormatArgs;
use crate::render::backup as render;
use crate::value::credentials;
use crate::{fetch, output};
use anyhow::Context;
use clap::{ArgGroup, Args, Subcommand};
use weft_client::{Client, RequestError};
use weft_proto::convert::wire_credentials;
use weft_proto::wire;

const ADD_EXAMPLES: &str = "\
Examples:
  # s3.env has the lines AWS_ACCESS_KEY_ID=... and AWS_SECRET_ACCESS_KEY=...
  weft backup target add offsite s3://backups/prod --credentials-stdin < s3.env > recovery.key

  # A directory that every node has mounted
  weft backup target add nas dir:///mnt/nas/weft > recovery.key

  # The disk of a node
  weft backup target add spare node://n3 > recovery.key

Prints the recovery key once the cluster's state is backed up there. Keep the key outside the cluster: without
it, nobody can read the backups. The nodes need restic.";

/// Subcommands of `weft backup target`.
#[derive(Debug, Subcommand)]
pub(crate) enum TargetCommand {
    /// Add a backup target, and print its recovery key
    Add(AddArgs),
    /// List backup targets
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Remove a backup target from the cluster; the backups in it are not deleted
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Print the recovery key, which opens all backups in a target
    Key(KeyArgs),
    /// Pause or resume the schedules of a backup target, or replace its credentials
    Update(UpdateArgs),
}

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
}

/// Options of `weft backup target ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of `weft backup target rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Name of the target
    #[arg(value_name = "NAME")]
    name: String,
    /// Remove it even if volumes are backed up to it
    #[arg(short, long)]
    force: bool,
}

/// Options of `weft backup target key`.
#[derive(Debug, Args)]
pub(crate) struct KeyArgs {
    /// Name of the target
    #[arg(value_name = "NAME")]
    name: String,
}

/// Options of `weft backup target update`.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("change").required(true).multiple(true)))]
pub(crate) struct UpdateArgs {
    /// Name of the target
    #[arg(value_name = "NAME")]
    name: String,
    /// Start no more backups by a schedule
    #[arg(long, group = "change", conflicts_with = "resume")]
    pause: bool,
    /// Start backups by their schedules again
    #[arg(long, group = "change")]
    resume: bool,
    /// Replace all credentials with the KEY=VALUE lines on standard input
    #[arg(long, group = "change")]
    credentials_stdin: bool,
}

pub(super) async fn run(context: &CliContext, command: TargetCommand) -> anyhow::Result<()> {
    let client = context.connect().await?;
    match command {
        TargetCommand::Add(args) => add(context, &client, args).await,
        TargetCommand::Ls(args) => ls(context, &client, &args).await,
        TargetCommand::Rm(args) => {
            output::lines(&[remove(context, &client, args.name, args.force).await?])
        }
        TargetCommand::Key(args) => key(&client, args.name).await,
        TargetCommand::Update(args) => update(context, &client, args).await,
    }
}

async fn add(context: &CliContext, client: &Client, args: AddArgs) -> anyhow::Result<()> {
    let name = args.name;
    let request = wire::AddBackupTargetRequest {
        name: name.clone(),
        location: args.location,
        endpoint: args.endpoint.unwrap_or_default(),
        credentials: wire_credentials(&credentials::from_stdin(args.credentials_stdin)?),
        request_id: context.request_id(),
    };
    let sent = client.send(&request, |mut control, request| async move {
        control.add_backup_target(request).await
    });
    let added = sent.await?;
    let note = format!(
        "target {name} is added, and its first backup goes on: get its key with \"weft backup \
         target key {name}\", or stop the backup with \"weft volume cancel {}\"",
        added.job_id
    );
    let backup = follow(context, client, &added.job_id, "backup of the cluster's state", false);
    match Interrupt::listen()?.during(&note, backup).await {
        Ok(_) => {}
        Err(error) if error.is::<Interrupted>() => return Err(error),
        Err(error) => {
            let outcome = match remove(context, client, name.clone(), true).await {
                Ok(_) => format!("backup target {name} was not added"),
                Err(why) => format!(
                    "backup target {name} does not work, and is left until you run \"weft backup \
                     target rm {name}\" ({why})"
                ),
            };
            return Err(error.context(outcome));
        }
    }
    // Use standard error: scripts store the key.
    eprintln!(
        "Backup target {name} is added, and has the cluster's state. To back a volume up, give it \
         the label weft.backup.to={name}.\nKeep the recovery key outside the cluster: it opens all \
         backups in the target, and without it nobody can restore them."
    );
    output::lines(&[added.recovery_key])
}

async fn ls(context: &CliContext, client: &Client, args: &LsArgs) -> anyhow::Result<()> {
    let rows = fetch::backup_targets(client).await?;
    let mut as_table = false;
    args.output.print(
        &rows,
        |_| Vec::new(),
        |rows| {
            as_table = true;
            render::targets(rows, context.now())
        },
    )?;
    for row in rows.iter().filter(|_| as_table) {
        output::problems(&format!("backup target {}", row.name), &row.problems);
    }
    Ok(())
}

/// Returns the name of the removed target.
async fn remove(
    context: &CliContext,
    client: &Client,
    target: String,
    force: bool,
) -> Result<String, RequestError> {
    let request =
        wire::RemoveBackupTargetRequest { target, force, request_id: context.request_id() };
    let sent = client.send(&request, |mut control, request| async move {
        control.remove_backup_target(request).await
    });
    Ok(sent.await?.name)
}

async fn key(client: &Client, target: String) -> anyhow::Result<()> {
    let response = client.control().get_recovery_key(wire::GetRecoveryKeyRequest { target }).await;
    match response {
        Ok(response) => output::lines(&[response.into_inner().recovery_key]),
        Err(status) => Err(client.older_manager(status).await.into()),
    }
}

async fn update(context: &CliContext, client: &Client, args: UpdateArgs) -> anyhow::Result<()> {
    let request = wire::UpdateBackupTargetRequest {
        target: args.name,
        paused: (args.pause || args.resume).then_some(args.pause),
        credentials: wire_credentials(&credentials::from_stdin(args.credentials_stdin)?),
        request_id: context.request_id(),
    };
    let sent = client.send(&request, |mut control, request| async move {
        control.update_backup_target(request).await
    });
    let name = sent.await?.name;
    if args.credentials_stdin {
        try_credentials(context, client, &name).await.context(
            "the new credentials are stored, but a backup with them has failed: replace them again",
        )?;
    }
    output::lines(&[name])
}

/// Backs the state up, unless the target is paused: it may be in use by another cluster then.
async fn try_credentials(context: &CliContext, client: &Client, name: &str) -> anyhow::Result<()> {
    let targets = fetch::backup_targets(client).await?;
    if targets.iter().any(|target| target.name == name && target.paused) {
        return Ok(());
    }
    let mut runner = JobRunner::new(context, client)?;
    let request = wire::StartVolumeJobRequest {
        target: name.to_owned(),
        ..volume_job::request("cluster-backup", Vec::new())
    };
    let started = runner.start(request).await?;
    runner.wait(&started.job, false).await.map(drop)
}
