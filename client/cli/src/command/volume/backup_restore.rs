//! `weft volume backup`, `weft volume restore` and `weft volume discard`.

use crate::cli_context::CliContext;
use crate::convergence::volume_job::{JobRunner, request};
use crate::multi_target::each;
use crate::output;
use crate::value::backup_time::BackupTime;
use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use std::collections::BTreeSet;
use weft_proto::wire::StartVolumeJobRequest;

const BACKUP_EXAMPLES: &str = "\
Examples:
  weft volume backup db

  # Back it up every day from now on
  weft volume update db --label-add weft.backup.to=offsite

Volumes with the same target that the same tasks use are backed up with it, at the same instant.";

const RESTORE_EXAMPLES: &str = "\
Examples:
  # Go back to the last backup before 14:00 UTC
  weft volume restore db --at 14:00

  # Look at the backup of two days ago, and leave db as it is
  weft volume restore db --at 48h --as db-old

  # Give another volume the data of db's newest backup
  weft volume restore db --into db-test

  # Undo a removal, by a name from \"weft volume ls --removed\"
  weft volume restore db@2027-01-03T17:25:01.042Z

  # Undo a restore: the data that it replaced is a spare copy on its node
  weft volume restore db --from-node n2

The tasks stop for the switch. The data that is replaced is kept until \"weft volume discard\".";

const DISCARD_EXAMPLES: &str = "\
Example:
  weft volume inspect --pretty db     # Lists the spare copies
  weft volume discard db n2";

/// Options of `weft volume backup`.
#[derive(Debug, Args)]
#[command(after_long_help = BACKUP_EXAMPLES)]
pub(crate) struct BackupArgs {
    /// Volume names, IDs or unique ID prefixes
    #[arg(required = true, value_name = "VOLUME")]
    volumes: Vec<String>,
    /// Backup target [default: the volume's label weft.backup.to, the default target, or the only one]
    #[arg(long, value_name = "TARGET")]
    to: Option<String>,
    /// Print the jobs' IDs and exit instead of waiting for them
    #[arg(short, long)]
    detach: bool,
}

/// Options of `weft volume restore`.
#[derive(Debug, Args)]
#[command(after_long_help = RESTORE_EXAMPLES)]
pub(crate) struct RestoreArgs {
    /// Volume names, also of removed volumes; all are switched together
    #[arg(required = true, value_name = "VOLUME")]
    volumes: Vec<String>,
    /// Take the newest backup up to this time: e.g. 2026-12-21T16:00Z, 16:00 (UTC), or 2h for two
    /// hours ago [default: the newest]
    #[arg(long, value_name = "TIME")]
    at: Option<BackupTime>,
    /// Take each volume's newest backup, even if those are from different instants or a spare copy or
    /// removed data is newer
    #[arg(long, conflicts_with = "from_node")]
    newest: bool,
    /// Restore into a new volume with this name
    #[arg(long = "as", value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    new_name: Option<String>,
    /// Replace the data of this other volume instead
    #[arg(long, value_name = "VOLUME", conflicts_with_all = ["new_name", "from_node"])]
    into: Option<String>,
    /// Node that gets the data [default: the one that has the volume]
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// Backup target [default: the one with the volume's newest backup]
    #[arg(long, value_name = "TARGET")]
    from: Option<String>,
    /// Take a spare copy on this node instead of a backup; the tasks go on there
    #[arg(long, value_name = "NODE", conflicts_with_all = ["from", "node"])]
    from_node: Option<String>,
    /// Confirm that the node with the current data, which is down, is switched off
    #[arg(short, long)]
    force: bool,
    /// Show which data would replace which, without changing anything
    #[arg(long, conflicts_with = "detach")]
    dry_run: bool,
    /// Print the job's ID and exit instead of waiting for it
    #[arg(short, long)]
    detach: bool,
}

/// Options of `weft volume discard`.
#[derive(Debug, Args)]
#[command(after_long_help = DISCARD_EXAMPLES)]
pub(crate) struct DiscardArgs {
    /// Volume name, ID or unique ID prefix
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// Host name or ID of the node with the spare copies
    #[arg(value_name = "NODE")]
    node: String,
}

pub(super) async fn backup(context: &CliContext, args: BackupArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let mut runner = JobRunner::new(context, &client)?;
    let (target, detach) = (args.to.unwrap_or_default(), args.detach);
    // One job may take several of them.
    let mut covered: BTreeSet<String> = BTreeSet::new();
    each(args.volumes, async |volume: String| {
        if !covered.contains(&volume) {
            let request =
                StartVolumeJobRequest { target: target.clone(), ..request("backup", vec![volume]) };
            let job = runner.run(request, detach).await?;
            covered.extend(job.names().map(str::to_owned));
        }
        Ok(())
    })
    .await
}

pub(super) async fn restore(context: &CliContext, args: RestoreArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let action = match (&args.from_node, &args.into) {
        (Some(_), _) => "recover",
        (None, Some(_)) => "restore-into",
        (None, None) => "restore",
    };
    let request = StartVolumeJobRequest {
        node: args.from_node.or(args.node).unwrap_or_default(),
        target: args.from.unwrap_or_default(),
        at_ms: args.at.map_or(0, |at| at.millis(context.now())),
        new_name: args.new_name.unwrap_or_default(),
        into_volumes: args.into.into_iter().collect(),
        force: args.force,
        newest: args.newest,
        dry_run: args.dry_run,
        ..request(action, args.volumes)
    };
    let mut runner = JobRunner::new(context, &client)?;
    if args.dry_run {
        return output::text(&runner.start(request).await?.preview(context.now()));
    }
    runner.run(request, args.detach).await.map(drop)
}

pub(super) async fn discard(context: &CliContext, args: DiscardArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let request =
        StartVolumeJobRequest { node: args.node, ..request("discard", vec![args.volume]) };
    JobRunner::new(context, &client)?.run(request, false).await.map(drop)
}
