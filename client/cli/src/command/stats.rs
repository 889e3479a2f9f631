//! `weft stats`.

use crate::cli_context::CliContext;
use crate::output;
use crate::output::{Format, ReadArgs};
use crate::render::stats as render;
use clap::Args;
use serde::Serialize;
use weft_client::Control;
use weft_proto::wire;

/// Options of `weft stats`.
#[derive(Debug, Args)]
#[command(after_help = "Lists services, those that use the most memory first. CPUS is the number \
                        of cores in use during the last seconds. Nodes that do not respond are \
                        named on standard error.\n\nExample:\n  weft stats --tasks")]
pub(crate) struct StatsArgs {
    /// Only show these services (name or ID)
    #[arg(value_name = "SERVICE")]
    services: Vec<String>,
    /// List nodes, with everything that runs on the machine, and their fullest disk
    #[arg(long, conflicts_with_all = ["tasks", "routes"])]
    nodes: bool,
    /// List tasks
    #[arg(long, conflicts_with = "routes")]
    tasks: bool,
    /// List the HTTP requests, errors and latency of each service in the last five minutes;
    /// `weft route stats` has percentiles and paths
    #[arg(long)]
    routes: bool,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
    #[command(flatten)]
    read: ReadArgs,
}

pub(super) async fn run(context: &CliContext, args: &StatsArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.read);
    let request = wire::GetStatsRequest {
        services: args.services.clone(),
        history: false,
        range_seconds: 0,
        response_times: false,
        read: client.read_options(),
    };
    let stats = client.read(&request, Control::get_stats).await?;
    client.report_revision(stats.shown.as_ref());
    if args.nodes {
        show(args.format, &render::rows(&stats.nodes), render::nodes)?;
    } else if args.tasks {
        show(args.format, &render::rows(&stats.tasks), render::tasks)?;
    } else if args.routes {
        show(args.format, &render::route_rows(&stats.routes), render::routes)?;
        if matches!(args.format, Format::Table) && !stats.routes.is_empty() {
            eprintln!("For percentiles, and slow and failing paths, run: weft route stats SERVICE");
        }
    } else {
        show(args.format, &render::rows(&stats.services), render::services)?;
    }
    for missing in &stats.missing {
        eprintln!("weft: {}", render::missing(missing));
    }
    Ok(())
}

fn show<T: Serialize>(format: Format, rows: &[T], table: fn(&[T]) -> String) -> anyhow::Result<()> {
    match format {
        Format::Json => output::json(rows),
        Format::Table => output::text(&table(rows)),
    }
}
