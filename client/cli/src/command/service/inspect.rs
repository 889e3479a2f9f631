//! `weft service inspect`.

use crate::cli_context::CliContext;
use crate::fetch;
use crate::multi_target::{each_together, keep_in};
use crate::output::{DetailArgs, ReadArgs};
use crate::render::service::Counts;
use crate::render::{service as render, service_details};
use clap::Args;
use serde::Serialize;
use std::collections::BTreeMap;
use std::net::Ipv6Addr;
use weft_client::in_use::InUse;
use weft_proto::NetworkId;
use weft_proto::object::Service;
use weft_proto::time::Timestamp;

/// Options of `weft service inspect`.
#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// Service names, IDs or unique ID prefixes
    #[arg(required = true, value_name = "SERVICE")]
    targets: Vec<String>,
    #[command(flatten)]
    details: DetailArgs,
    #[command(flatten)]
    read: ReadArgs,
}

/// Service with all details. The keys of its JSON are stable.
#[derive(Debug, Serialize)]
struct ServiceDetails<'a> {
    #[serde(flatten)]
    service: &'a Service,
    #[serde(flatten)]
    counts: Counts,
    #[serde(flatten)]
    in_use: &'a InUse,
    /// IPv6 virtual IPs, by network.
    vips6: BTreeMap<NetworkId, Ipv6Addr>,
    /// Start of the next scheduled run, in milliseconds of Unix time.
    next_run: Option<Timestamp>,
}

pub(super) async fn run(context: &CliContext, args: &InspectArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.read);
    let mut services = Vec::new();
    let request = async |target: &String| fetch::service_in_use(&client, target).await;
    let missing = each_together(&args.targets, request, keep_in(&mut services)).await;
    if services.is_empty() {
        return missing;
    }
    let networks = fetch::networks(&client, "")
        .await?
        .into_iter()
        .map(|network| (network.id, network))
        .collect();
    let now = context.now();
    let shown = services.iter().map(|(service, counts, in_use)| ServiceDetails {
        service,
        counts: *counts,
        in_use,
        vips6: render::vips6(service, &networks),
        next_run: render::next_run(service, now),
    });
    args.details.print(&shown.collect::<Vec<_>>(), |shown| {
        service_details::inspect(shown.service, shown.counts, shown.in_use, now, &networks)
    })?;
    missing
}
