//! `weft service rm`.

use crate::cli_context::CliContext;
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::multi_target::{both, each};
use crate::{fetch, output};
use clap::Args;
use std::collections::BTreeSet;
use weft_client::Control;
use weft_proto::{NodeId, wire};

/// Options of `weft service rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Service names, IDs or unique ID prefixes
    #[arg(required = true, value_name = "SERVICE")]
    targets: Vec<String>,
    #[command(flatten)]
    wait: WaitArgs,
}

pub(super) async fn run(context: &CliContext, args: &RmArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let mut removed = Vec::with_capacity(args.targets.len());
    let error = each(&args.targets, async |target| {
        let (service, _) = fetch::service(&client, target).await?;
        let (tasks, _) = fetch::tasks(&client, service.id.as_str()).await?;
        let nodes: BTreeSet<NodeId> = tasks.iter().filter_map(|task| task.node).collect();
        let request = wire::RemoveServiceRequest {
            target: service.id.to_string(),
            request_id: context.request_id(),
        };
        output::warnings(&client.send(&request, Control::remove_service).await?.warnings);
        output::text(target)?;
        removed.push((service, nodes));
        Ok(())
    })
    .await;
    let waited = each(&removed, async |(service, nodes)| {
        wait::removed_everywhere(context, &client, &args.wait, service, nodes).await
    });
    both(error, waited.await)
}
