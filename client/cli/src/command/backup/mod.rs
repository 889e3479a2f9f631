//! `weft backup`.

mod target;

use crate::cli_context::CliContext;
use crate::convergence::volume_job::{JobRunner, request};
use crate::fetch;
use crate::output::FormatArgs;
use crate::render::backup as render;
use clap::{Args, Subcommand};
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
    /// Backup target [default: the volume's own, or the one with its newest backup]
    #[arg(long, value_name = "TARGET")]
    from: Option<String>,
}

pub(super) async fn run(context: &CliContext, command: BackupCommand) -> anyhow::Result<()> {
    match command {
        BackupCommand::Target(command) => target::run(context, command).await,
        BackupCommand::Ls(args) => ls(context, args).await,
        BackupCommand::Verify(args) => verify(context, args).await,
    }
}

async fn ls(context: &CliContext, LsArgs { volume, output }: LsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let rows = fetch::backups(&client, &volume.unwrap_or_default()).await?;
    let (now, whole) = (context.now(), output.shows_all());
    output.print(&rows, |_| Vec::new(), |rows| render::table(rows, now, whole))
}

async fn verify(context: &CliContext, args: VerifyArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let target = args.from.unwrap_or_default();
    let request = StartVolumeJobRequest { target, ..request("verify", vec![args.volume]) };
    JobRunner::new(context, &client)?.run(request, false).await.map(drop)
}
