//! `weft stack`.

mod binds;
mod check;
mod config;
mod defaults;
mod deploy;
mod diff;
#[cfg(test)]
mod diff_tests;
pub(super) mod files;
mod kept_labels;
mod ls;
mod members;
mod move_label;
mod obstacles;
mod offline;
mod preflight;
mod refresh;
mod refresh_plan;
mod releases;
mod requests;
mod rm;
mod rm_volumes;
mod secret_env;
mod sops;
mod unused_binds;
mod unused_volumes;

use crate::cli_context::CliContext;
use crate::command::service::logs;
use crate::convergence::release::detach_help;
use crate::fetch;
use crate::multi_target::collect_together;
use crate::output::{ListArgs, with_filter_keys};
use crate::render::service::ServiceRow;
use crate::render::{service, task};
use clap::{Args, Subcommand};
use weft_proto::Name;

/// Subcommands of `weft stack`.
#[derive(Debug, Subcommand)]
pub(crate) enum StackCommand {
    /// Deploy a new stack or update an existing stack
    #[command(visible_alias = "up")]
    #[command(mut_arg("detach", detach_help))]
    Deploy(Box<deploy::DeployArgs>),
    /// Validate Compose files and print the result of merging and interpolation
    Config(config::ConfigArgs),
    /// List stacks
    #[command(visible_alias = "list")]
    Ls(ls::LsArgs),
    /// List the tasks of a stack
    #[command(mut_arg("filter", with_filter_keys::<task::TaskRow>))]
    Ps(StackArgs),
    /// List the services of a stack
    #[command(mut_arg("filter", with_filter_keys::<ServiceRow>))]
    Services(StackArgs),
    /// Fetch the logs of all services of a stack
    Logs(logs::StackLogsArgs),
    /// List the releases of a stack
    History(releases::HistoryArgs),
    /// Show what differs between two releases of a stack
    Diff(releases::DiffArgs),
    /// Return a stack to the images, secrets, configs and settings of an earlier release
    #[command(mut_arg("detach", detach_help))]
    Rollback(releases::RollbackArgs),
    /// Continue a release that holds as a canary
    #[command(mut_arg("detach", detach_help))]
    Promote(releases::OpenReleaseArgs),
    /// End a release where it is, and stop its running jobs
    Cancel(releases::OpenReleaseArgs),
    /// Remove old releases from the history, so that their secrets and images can expire
    Forget(releases::ForgetArgs),
    /// Replace the data of a stack with that of another one, from its backups
    Refresh(refresh::RefreshArgs),
    /// Remove one or more stacks; volumes are kept unless --volumes is given
    #[command(visible_aliases = ["remove", "down"])]
    Rm(rm::RmArgs),
}

/// Options of `weft stack ps` and `weft stack services`.
#[derive(Debug, Args)]
pub(crate) struct StackArgs {
    /// Stack name
    #[arg(value_name = "STACK")]
    stack: Name,
    #[command(flatten)]
    list: ListArgs,
}

pub(super) async fn run(context: &CliContext, command: StackCommand) -> anyhow::Result<()> {
    match command {
        StackCommand::Deploy(args) => deploy::run(context, *args).await,
        StackCommand::Config(args) => config::run(&args, context.offline_check),
        StackCommand::Ls(args) => ls::run(context, args).await,
        StackCommand::Ps(args) => ps(context, args).await,
        StackCommand::Services(args) => services(context, args).await,
        StackCommand::Logs(args) => logs::of_stack(context, args).await,
        StackCommand::History(args) => releases::history(context, args).await,
        StackCommand::Diff(args) => releases::diff(context, args).await,
        StackCommand::Rollback(args) => releases::roll_back(context, args).await,
        StackCommand::Promote(args) => releases::promote(context, args).await,
        StackCommand::Cancel(args) => releases::cancel(context, args).await,
        StackCommand::Forget(args) => releases::forget(context, args).await,
        StackCommand::Refresh(args) => refresh::run(context, args).await,
        StackCommand::Rm(args) => rm::run(context, args).await,
    }
}

async fn services(context: &CliContext, args: StackArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.list.read);
    let services = members::services_in_use(&client, &args.stack).await?;
    let mut rows = service::rows(&services);
    service::schedule_runs(&mut rows, context.now());
    args.list.print(rows, service::table)
}

async fn ps(context: &CliContext, args: StackArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.list.read);
    let services = members::services(&client, &args.stack).await?;
    let ids = services.iter().map(|(service, _)| service.id.to_string());
    let listed = collect_together(ids, async |id: String| fetch::rows(&client, &id).await).await?;
    let rows: Vec<task::TaskRow> = listed.into_iter().flatten().collect();
    let table = |rows: &[task::TaskRow]| task::table(rows, context.now());
    args.list.print(rows, table)
}
