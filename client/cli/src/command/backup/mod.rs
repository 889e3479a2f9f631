//! `weft backup`.

mod add_target;
mod target;
mod target_requests;
mod update_target;

use crate::cli_context::CliContext;
use crate::convergence::volume_job::{JobRunner, request};
use crate::output::FormatArgs;
use crate::render::backup as render;
use crate::{fetch, output};
use clap::{Args, Subcommand};
use std::collections::BTreeSet;
use weft_proto::wire::StartVolumeJobRequest;

/// Subcommands of `weft backup`.
#[derive(Debug, Subcommand)]
pub(crate) enum BackupCommand {
    /// Manage the places that hold backups
    #[command(subcommand)]
    Target(target::TargetCommand),
    /// List the verified backups of volumes and of the cluster's state
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Read all backups of a volume, to check that they are intact
    Verify(VerifyArgs),
    /// Delete a backup of a volume for good, such as the last one of its former data
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
}

/// Options of `weft backup rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Volume name, also of a removed volume
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// Snapshot ID or unique ID prefix, as in "weft backup ls"
    #[arg(value_name = "SNAPSHOT")]
    snapshot: String,
}

/// Options of `weft backup ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    /// Only list the backups of this volume, which may have been removed
    #[arg(value_name = "VOLUME")]
    volume: Option<String>,
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of `weft backup verify`.
#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// Volume name
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// Backup target [default: all that have backups of the volume]
    #[arg(long, value_name = "TARGET")]
    from: Option<String>,
}

pub(super) async fn run(context: &CliContext, command: BackupCommand) -> anyhow::Result<()> {
    match command {
        BackupCommand::Target(command) => target::run(context, command).await,
        BackupCommand::Ls(args) => ls(context, args).await,
        BackupCommand::Verify(args) => verify(context, args).await,
        BackupCommand::Rm(args) => rm(context, args).await,
    }
}

async fn ls(context: &CliContext, LsArgs { volume, output }: LsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let [rows, missing] = fetch::backups(&client, &volume.unwrap_or_default()).await?;
    let (now, whole) = (context.now(), output.shows_all());
    output.print(&rows, |_| Vec::new(), |rows| render::table(rows, now, whole))?;
    output::warnings(&Vec::from_iter(missing.iter().map(render::BackupRow::missing)));
    Ok(())
}

async fn verify(context: &CliContext, args: VerifyArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let mut targets = BTreeSet::from_iter(args.from);
    if targets.is_empty() {
        let known = fetch::backups(&client, &args.volume).await?;
        targets.extend(known.into_iter().flatten().map(|row| row.target));
    }
    // Without any, the manager says why.
    let last = targets.pop_last().unwrap_or_default();
    let of =
        |target| StartVolumeJobRequest { target, ..request("verify", vec![args.volume.clone()]) };
    let mut runner = JobRunner::new(context, &client)?;
    for target in targets {
        let started = runner.start(of(target)).await?;
        runner.wait(&started.job, false).await?;
    }
    runner.run(of(last), false).await.map(drop)
}

async fn rm(context: &CliContext, RmArgs { volume, snapshot }: RmArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let request = StartVolumeJobRequest { snapshot, ..request("remove-backup", vec![volume]) };
    JobRunner::new(context, &client)?.run(request, false).await.map(drop)
}
