//! `weft service rm`.

use crate::cli_context::CliContext;
use crate::convergence::wait;
use crate::convergence::wait::WaitArgs;
use crate::multi_target::{both, each_together, keep_in};
use crate::{fetch, output};
use clap::Args;
use std::collections::BTreeSet;
use weft_client::Control;
use weft_proto::object::Service;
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
    let remove = async |target: &String| {
        let (service, _) = fetch::service(&client, target).await?;
        let (tasks, _) = fetch::tasks(&client, service.id.as_str()).await?;
        let nodes: BTreeSet<NodeId> = tasks.iter().filter_map(|task| task.node).collect();
        let request = wire::RemoveServiceRequest {
            target: service.id.to_string(),
            request_id: context.request_id(),
        };
        let response = client.send(&request, Control::remove_service).await?;
        anyhow::Ok((target.clone(), service, nodes, response))
    };
    let error = each_together(&args.targets, remove, keep_in(&mut removed)).await;
    let gone: BTreeSet<String> =
        removed.iter().map(|(_, service, ..)| service.id.to_string()).collect();
    let mut stopping = Vec::with_capacity(removed.len());
    for (target, service, nodes, response) in removed {
        let wire::RemoveServiceResponse { mut warnings, warned_service_ids, .. } = response;
        // A service that is gone too misses nothing, whichever of them went first.
        let is_affected = |id: &String| id == service.id.as_str() || !gone.contains(id);
        let mut warned = warned_service_ids.iter();
        warnings.retain(|_| warned.next().is_none_or(is_affected));
        output::warnings(&warnings);
        output::text(&target)?;
        stopping.push((service, nodes));
    }
    let stopped = async |(service, nodes): (Service, BTreeSet<NodeId>)| {
        wait::removed_everywhere(context, &client, &args.wait, &service, &nodes).await
    };
    let waited = each_together(stopping, stopped, Ok);
    both(error, waited.await)
}
