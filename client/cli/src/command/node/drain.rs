//! `weft node drain`, and waiting until drained nodes can be rebooted.

use crate::cli_context::CliContext;
use crate::command::node::{drain_preview, move_volumes};
use crate::convergence::volume_job::JobRunner;
use crate::multi_target::{both, each};
use crate::output;
use clap::Args;
use std::time::Duration;
use weft_client::Client;
use weft_client::convergence::drain::{names, watch};
use weft_client::drain::set_availability;
use weft_proto::object::Node;
use weft_proto::wire;

/// Options for waiting.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct DrainArgs {
    /// With --availability drain, wait until the node is safe to reboot (see "weft node drain")
    #[arg(long, requires = "availability")]
    pub(super) wait: bool,
    /// Maximum time to wait, e.g. 30s or 10m
    #[arg(
        long,
        alias = "timeout",
        value_name = "DURATION",
        value_parser = weft_units::duration,
        default_value = "15m"
    )]
    pub(super) wait_timeout: Duration,
}

const EXAMPLES: &str = "\
Example:
  weft node drain n4 --wait && ssh n4 reboot
  weft node update n4 --availability active     # Once the node is back

Tasks move to other nodes, and each stops once its replacement is running. Tasks with a local volume stop, and
restart when the node is active again, unless --move-volumes takes their data to other nodes first.";

/// Options of `weft node drain`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct DrainNodesArgs {
    /// Node hostnames, IDs or unique ID prefixes; self is the node you are connected to
    #[arg(required = true, value_name = "NODE")]
    targets: Vec<String>,
    /// First move their volumes to other nodes, with the tasks that use them; if one cannot move, no
    /// node is drained
    #[arg(long)]
    move_volumes: bool,
    /// Show what would happen to each task and volume, without changing anything
    #[arg(long, conflicts_with = "wait")]
    dry_run: bool,
    /// Wait until the nodes are safe to reboot: no tasks remain on them, the names of "weft dns" no
    /// longer lead to them, and enough other managers are reachable
    #[arg(long)]
    wait: bool,
    /// Maximum time to wait, e.g. 30s or 10m
    #[arg(
        long = "wait-timeout",
        alias = "timeout",
        value_name = "DURATION",
        value_parser = weft_units::duration,
        default_value = "15m"
    )]
    timeout: Duration,
}

pub(super) async fn run(
    context: &CliContext,
    client: &Client,
    args: &DrainNodesArgs,
) -> anyhow::Result<()> {
    if args.dry_run {
        return drain_preview::run(context, client, &args.targets, args.move_volumes).await;
    }
    if !args.move_volumes {
        return drain(context, client, args).await;
    }
    let mut runner = JobRunner::new(context, client)?;
    runner.interrupt.include_termination()?;
    move_volumes::run(context, client, &mut runner, &args.targets).await?;
    let note = "the volumes have moved; \"weft node ls\" shows whether the nodes are drained";
    runner.interrupt.during(note, drain(context, client, args)).await
}

async fn drain(context: &CliContext, client: &Client, args: &DrainNodesArgs) -> anyhow::Result<()> {
    let mut drained = Vec::new();
    let error = each(&args.targets, async |target| {
        let response =
            set_availability(client, target, wire::Availability::Drain, context.request_id())
                .await?;
        let node = Node::try_from(response.node.unwrap_or_default())?;
        output::text(node.id.as_str())?;
        // Use standard error: scripts parse the ID.
        for note in &response.notes {
            eprintln!("{note}");
        }
        if !args.move_volumes && response.volumes_can_move {
            let host = &node.description.hostname;
            eprintln!("To move volumes with their tasks: weft node drain {host} --move-volumes");
        }
        drained.push(node);
        Ok(())
    })
    .await;
    if !args.wait || drained.is_empty() {
        return error;
    }
    both(error, wait(client, args.timeout, &drained).await)
}

/// Waits until the drained nodes are safe to reboot, and prints what is blocking them.
pub(super) async fn wait(client: &Client, limit: Duration, nodes: &[Node]) -> anyhow::Result<()> {
    for note in watch(client, limit, nodes, |reason| eprintln!("{reason}")).await? {
        eprintln!("weft: {note}");
    }
    eprintln!("{}: no tasks remain; safe to reboot", names(nodes));
    Ok(())
}
