//! `weft stack refresh`.

use crate::cli_context::CliContext;
use crate::command::stack::members::{self, ListedVolume};
use crate::command::stack::refresh_plan::{Pair, Plan, Side, doubt, plan};
use crate::convergence::volume_job::{JobRunner, request};
use crate::output;
use crate::value::backup_time::BackupTime;
use anyhow::{Context as _, ensure};
use clap::Args;
use std::collections::{BTreeMap, BTreeSet};
use weft_client::Client;
use weft_deploy::ownership::Declarations;
use weft_proto::object::Service;
use weft_proto::wire::StartVolumeJobRequest;
use weft_proto::{Name, NodeId};

const EXAMPLES: &str = "\
Examples:
  # Show which volume would get which backup
  weft stack refresh staging --from production --dry-run

  # Back production up now, and give staging that data
  weft stack refresh staging --from production --backup

Each volume gets the data of the one that the other stack's service of the same name has at the same
path. Its tasks stop for the switch. The data that is replaced is kept until \"weft volume discard\".";

/// Options of `weft stack refresh`.
#[derive(Debug, Args)]
#[command(after_long_help = EXAMPLES)]
pub(crate) struct RefreshArgs {
    /// Stack whose data is replaced
    #[arg(value_name = "STACK")]
    stack: Name,
    /// Stack whose backups it gets; its data stays as it is
    #[arg(long, value_name = "STACK")]
    from: Name,
    /// Back the other stack's volumes up first, instead of taking existing backups
    #[arg(long, conflicts_with_all = ["at", "dry_run"])]
    backup: bool,
    /// Take the newest backups up to this time: e.g. 2026-12-21T16:00Z, 16:00 (UTC), or 2h for two
    /// hours ago [default: the newest]
    #[arg(long, value_name = "TIME")]
    at: Option<BackupTime>,
    /// Take each volume's newest backup, even if those are from different instants
    #[arg(long)]
    newest: bool,
    /// Also replace directories into which deployments put files, such as code or settings
    #[arg(long)]
    with_deployed_files: bool,
    /// Confirm the direction, which the first refresh of a stack with data needs
    #[arg(long)]
    force: bool,
    /// Show which data would replace which, without changing anything
    #[arg(long)]
    dry_run: bool,
}

pub(super) async fn run(context: &CliContext, args: RefreshArgs) -> anyhow::Result<()> {
    let (stack, from) = (&args.stack, &args.from);
    ensure!(stack != from, "stack {stack} cannot get its own data: name another one with --from");
    let client = context.connect().await?;
    let volumes = members::all_volumes(&client).await?;
    let (own, theirs) = (services(&client, stack).await?, services(&client, from).await?);
    let declarations = Declarations::of(&own);
    let owned = volumes.iter().filter(|it| declarations.owner(&it.volume) == Some(stack.as_str()));
    let owned: BTreeSet<&str> = owned.map(|it| it.volume.spec.name.as_str()).collect();
    let sides = (Side { stack, services: &own }, Side { stack: from, services: &theirs });
    let Plan { pairs, skipped } = plan(sides, &volumes, &owned, args.with_deployed_files);
    output::warnings(&skipped);
    ensure!(!pairs.is_empty(), "no volume of stack {stack} can get data from stack {from}");
    if !args.force
        && let Some((doubt, pair)) = doubt(&pairs, &volumes)
    {
        let doubt = doubt.describe(pair, stack, from);
        ensure!(args.dry_run, "{doubt}");
        output::warnings(&[doubt]);
    }

    let mut runner = JobRunner::new(context, &client)?;
    if args.backup {
        back_up(&mut runner, &pairs).await?;
    }
    let at_ms = args.at.map_or(0, |at| at.millis(context.now()));
    let restore = |pairs: Vec<&Pair>| StartVolumeJobRequest {
        into_volumes: pairs.iter().map(|pair| pair.volume.clone()).collect(),
        at_ms,
        newest: args.newest || args.backup,
        ..request("restore-into", pairs.iter().map(|pair| pair.origin.clone()).collect())
    };
    let requests: Vec<_> = by_node(&pairs, &volumes).into_values().map(restore).collect();
    // A refusal for one node must not leave the stack half refreshed.
    let mut previews = Vec::new();
    for request in &requests {
        let preview = runner.start(StartVolumeJobRequest { dry_run: true, ..request.clone() });
        let preview = preview.await.with_context(|| format!("stack {stack} is unchanged"))?;
        previews.push(preview.preview(context.now()));
    }
    for Pair { volume, origin } in &pairs {
        output::text(&format!("{volume} <- {origin}"))?;
    }
    if args.dry_run {
        return output::lines(&previews);
    }
    for request in requests {
        runner.run(request, false).await?;
    }
    output::text(
        "The former data is kept: \"weft volume restore VOLUME --from-node NODE\" brings it back, \
         and \"weft volume discard VOLUME NODE\" deletes it.",
    )
}

async fn services(client: &Client, stack: &Name) -> anyhow::Result<Vec<Service>> {
    Ok(members::services(client, stack).await?.into_iter().map(|(service, _)| service).collect())
}

async fn back_up(runner: &mut JobRunner<'_>, pairs: &[Pair]) -> anyhow::Result<()> {
    // One job may take several of them.
    let mut covered: BTreeSet<String> = BTreeSet::new();
    for Pair { origin, .. } in pairs {
        if !covered.contains(origin) {
            let job = runner.run(request("backup", vec![origin.clone()]), false).await?;
            covered.extend(job.names().map(str::to_owned));
        }
    }
    Ok(())
}

/// Groups the volumes that are replaced by their node, since a job switches those of one node.
fn by_node<'a>(
    pairs: &'a [Pair],
    volumes: &[ListedVolume],
) -> BTreeMap<Option<NodeId>, Vec<&'a Pair>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for pair in pairs {
        let listed = volumes.iter().find(|it| it.volume.spec.name == pair.volume);
        let copies = listed.into_iter().flat_map(|it| &it.volume.copies);
        let node = copies.max_by_key(|(_, copy)| copy.slots.len()).map(|(node, _)| *node);
        groups.entry(node).or_default().push(pair);
    }
    groups
}
