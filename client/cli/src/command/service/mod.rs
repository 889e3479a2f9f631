//! `weft service`.

mod container_flags;
mod create;
mod flags;
mod health_flags;
mod image;
mod inspect;
mod list_changes;
pub(super) mod logs;
mod ls;
mod ps;
mod rm;
mod rollback;
mod scale;
mod start_stop;
mod update;
mod update_flags;
mod vip_scheduler;

use crate::cli_context::CliContext;
use crate::output::{ListArgs, with_filter_keys};
use crate::render::service::ServiceRow;
use crate::render::task::TaskRow;
use clap::Subcommand;
use start_stop::{Operation, StartStopArgs};

/// Subcommands of `weft service`. Targets are names, IDs or unique ID prefixes.
#[derive(Debug, Subcommand)]
pub(crate) enum ServiceCommand {
    /// Create a service
    Create(Box<create::CreateArgs>),
    /// Update a service; omitted options keep their current values
    Update(Box<rollback::UpdateOrRollback>),
    /// Revert a service to its previous spec, keeping the current number of replicas
    Rollback(rollback::RollbackArgs),
    /// Scale one or more services
    Scale(scale::ScaleArgs),
    /// Restart one or more services with a rolling update; stopped services are started
    Restart(StartStopArgs),
    /// Stop one or more services; they keep their spec and replica count, and updates do not start
    /// them
    Stop(StartStopArgs),
    /// Start one or more stopped services
    Start(StartStopArgs),
    /// List services
    #[command(visible_alias = "list")]
    #[command(mut_arg("filter", with_filter_keys::<ServiceRow>))]
    Ls(ListArgs),
    /// List the tasks of one or more services
    #[command(mut_arg("filter", with_filter_keys::<TaskRow>))]
    Ps(ps::PsArgs),
    /// Display detailed information on one or more services
    Inspect(inspect::InspectArgs),
    /// Fetch the logs of a service or task
    Logs(logs::LogsArgs),
    /// Remove one or more services
    #[command(visible_alias = "remove")]
    Rm(rm::RmArgs),
}

pub(super) async fn run(context: &CliContext, command: ServiceCommand) -> anyhow::Result<()> {
    match command {
        ServiceCommand::Create(args) => create::run(context, *args).await,
        ServiceCommand::Update(args) => rollback::update(context, *args).await,
        ServiceCommand::Rollback(args) => rollback::run(context, &args).await,
        ServiceCommand::Scale(args) => scale::run(context, &args).await,
        ServiceCommand::Restart(args) => start_stop::run(context, Operation::Restart, &args).await,
        ServiceCommand::Stop(args) => start_stop::run(context, Operation::Stop, &args).await,
        ServiceCommand::Start(args) => start_stop::run(context, Operation::Start, &args).await,
        ServiceCommand::Ls(list) => ls::run(context, list).await,
        ServiceCommand::Ps(args) => ps::run(context, args).await,
        ServiceCommand::Inspect(args) => inspect::run(context, &args).await,
        ServiceCommand::Logs(args) => logs::run(context, args).await,
        ServiceCommand::Rm(args) => rm::run(context, &args).await,
    }
}
