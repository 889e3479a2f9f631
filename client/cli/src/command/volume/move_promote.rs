//! `weft volume move` and `weft volume promote`.

use crate::cli_context::CliContext;
use crate::command::volume::jobs;
use crate::convergence::volume_job::{JobRunner, request};
use crate::output;
use clap::Args;
use std::time::Duration;
use weft_proto::object::JobKind;
use weft_proto::wire::StartVolumeJobRequest;

const MOVE_EXAMPLES: &str = "\
Examples:
  # Show the size and the expected downtime, then move
  weft volume move db n3 --dry-run
  weft volume move db n3

  # Give up if the tasks would be stopped for longer
  weft volume move db n3 --max-downtime 30s

The data is copied while the tasks run. They stop for the last changes, and start on the new node. Volumes
that the same tasks use move too. If the move fails, the tasks stay where they were.";

const PROMOTE_EXAMPLES: &str = "\
Examples:
  # Keep a standby, updated every five minutes
  weft volume update db --label-add weft.standby=5m

  # Its node has failed: see what would be lost, switch the machine off, and go on
  weft volume promote db --dry-run
  weft volume promote db --force

While the volume's node is up, this is a move to the node of the standby, and nothing is lost.";

/// Options of `weft volume move`.
#[derive(Debug, Args)]
#[command(after_long_help = MOVE_EXAMPLES)]
pub(crate) struct MoveArgs {
    /// Volume name, ID or unique ID prefix
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// Host name or ID of the node to move it to [default: one that can run its services]
    #[arg(value_name = "NODE")]
    node: Option<String>,
    /// Node whose copy is moved, if replicas on several nodes have data in the volume
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
    /// Give up, and restart the tasks where they were, once they have been stopped for this long
    /// [default: 5m]
    #[arg(long, value_name = "DURATION", value_parser = downtime)]
    max_downtime: Option<Duration>,
    /// Show the size and the expected downtime, and change nothing
    #[arg(long, conflicts_with = "detach")]
    dry_run: bool,
    /// Cancel the job that is running for the volume
    #[arg(long, conflicts_with_all = ["from", "max_downtime", "dry_run"])]
    cancel: bool,
    /// Print the job's ID and exit instead of waiting for it
    #[arg(short, long)]
    detach: bool,
}

/// Options of `weft volume promote`.
#[derive(Debug, Args)]
#[command(after_long_help = PROMOTE_EXAMPLES)]
pub(crate) struct PromoteArgs {
    /// Volume name, ID or unique ID prefix
    #[arg(value_name = "VOLUME")]
    volume: String,
    /// Confirm that the node with the current data, which is down, is switched off
    #[arg(short, long)]
    force: bool,
    /// Show what would be lost, and change nothing
    #[arg(long, conflicts_with = "detach")]
    dry_run: bool,
    /// Print the job's ID and exit instead of waiting for it
    #[arg(short, long)]
    detach: bool,
}

/// In a request, zero means the default.
fn downtime(text: &str) -> Result<Duration, &'static str> {
    let limit = weft_units::duration(text)?;
    if limit.as_millis() == 0 { Err("every move has some downtime: allow more") } else { Ok(limit) }
}

pub(super) async fn relocate(context: &CliContext, args: MoveArgs) -> anyhow::Result<()> {
    if args.cancel {
        return jobs::cancel(context, args.volume).await;
    }
    let client = context.connect().await?;
    let limit = args.max_downtime.unwrap_or_default();
    let request = StartVolumeJobRequest {
        node: args.node.unwrap_or_default(),
        from_node: args.from.unwrap_or_default(),
        max_downtime_ms: u64::try_from(limit.as_millis()).unwrap_or(u64::MAX),
        dry_run: args.dry_run,
        ..request("move", vec![args.volume])
    };
    JobRunner::new(context, &client)?.run(request, args.detach).await.map(drop)
}

pub(super) async fn promote(context: &CliContext, args: PromoteArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let mut runner = JobRunner::new(context, &client)?;
    let request =
        StartVolumeJobRequest { force: args.force, ..request("promote", vec![args.volume]) };
    // With force, because users need to know the loss before they decide to confirm it.
    let question = StartVolumeJobRequest { dry_run: true, force: true, ..request.clone() };
    let planned = runner.start(question).await?;
    let loss = if planned.job.kind == JobKind::Move {
        // This dry run is a job, which has the volume until it ends.
        runner.wait(&planned.job, args.dry_run).await?;
        "The volume's node is up, so nothing is lost.".to_owned()
    } else {
        planned.loss(context.now())
    };
    if args.detach {
        // Scripts parse the ID.
        eprintln!("{loss}");
    } else {
        output::text(&loss)?;
    }
    if !args.dry_run {
        runner.run(request, args.detach).await?;
    }
    Ok(())
}
