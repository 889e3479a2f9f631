//! `weft route`.

mod certificates;
mod create_rm;
mod explain;
mod import;
mod ls;
mod planned;
mod stats;

pub(in crate::command) use explain::explain_url;

use crate::cli_context::CliContext;
use crate::output::{ListArgs, with_filter_keys};
use crate::render::host_certificate::CertificateRow;
use crate::render::route::RouteRow;
use clap::Subcommand;
use std::process::ExitCode;

/// Subcommands of `weft route`.
#[derive(Debug, Subcommand)]
pub(crate) enum RouteCommand {
    /// List HTTP routes and unsupported routing labels
    #[command(visible_alias = "list")]
    #[command(mut_arg("filter", with_filter_keys::<RouteRow>))]
    Ls(ListArgs),
    /// Explain which route matches a request, and why the others do not
    Explain(explain::ExplainArgs),
    /// Show response times as percentiles, and the slowest and the failing paths
    Stats(stats::StatsArgs),
    /// Check the routes in stack files without deploying them
    Import(import::ImportArgs),
    /// Add a route to a service without restarting its tasks
    Create(create_rm::CreateArgs),
    /// Remove a route from a service without restarting its tasks
    #[command(visible_alias = "remove")]
    Rm(create_rm::RmArgs),
    /// List host names with their certificates, the last error and the next attempt
    #[command(visible_alias = "certs")]
    #[command(mut_arg("filter", with_filter_keys::<CertificateRow>))]
    Certificates(ListArgs),
    /// Order automatic certificates now, and wait for the result
    Renew(certificates::RenewArgs),
}

pub(super) async fn run(context: &CliContext, command: RouteCommand) -> anyhow::Result<ExitCode> {
    match command {
        RouteCommand::Ls(list) => ls::run(context, list).await?,
        RouteCommand::Explain(args) => return explain::run(context, &args).await,
        RouteCommand::Stats(args) => stats::run(context, &args).await?,
        RouteCommand::Import(args) => import::run(context, &args).await?,
        RouteCommand::Create(args) => create_rm::create(context, &args).await?,
        RouteCommand::Rm(args) => create_rm::remove(context, &args).await?,
        RouteCommand::Certificates(list) => certificates::list(context, list).await?,
        RouteCommand::Renew(args) => certificates::renew(context, args).await?,
    }
    Ok(ExitCode::SUCCESS)
}
