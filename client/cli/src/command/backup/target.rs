//! `weft backup target`.

use crate::cli_context::CliContext;
use crate::command::backup::add_target::{AddArgs, add};
use crate::command::backup::target_requests::remove;
use crate::command::backup::update_target::{UpdateArgs, update};
use crate::output::FormatArgs;
use crate::render::backup as render;
use crate::{fetch, output};
use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use std::io::{self, IsTerminal};
use weft_client::{Client, RequestError};
use weft_proto::wire;

/// Subcommands of `weft backup target`.
#[derive(Debug, Subcommand)]
pub(crate) enum TargetCommand {
    /// Add a backup target and print its recovery key, or attach existing backups
    Add(AddArgs),
    /// List backup targets
    #[command(visible_alias = "list")]
    Ls(LsArgs),
    /// Remove a backup target from the cluster; the backups in it are not deleted
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Print the recovery key, which opens all backups in a target
    Key(KeyArgs),
    /// Pause or resume a backup target, or change its settings
    Update(UpdateArgs),
}

/// Options of `weft backup target ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    #[command(flatten)]
    output: FormatArgs,
}

/// Options of `weft backup target rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Name of the target
    #[arg(value_name = "NAME")]
    name: String,
    /// Remove it even if it has backups or volumes are backed up to it, and do not ask
    #[arg(short, long)]
    force: bool,
}

/// Options of `weft backup target key`.
#[derive(Debug, Args)]
pub(crate) struct KeyArgs {
    /// Name of the target
    #[arg(value_name = "NAME")]
    name: String,
}

pub(super) async fn run(context: &CliContext, command: TargetCommand) -> anyhow::Result<()> {
    let client = context.connect().await?;
    match command {
        TargetCommand::Add(args) => add(context, &client, args).await,
        TargetCommand::Ls(args) => ls(context, &client, &args).await,
        TargetCommand::Rm(args) => rm(context, &client, args).await,
        TargetCommand::Key(args) => key(&client, args.name).await,
        TargetCommand::Update(args) => update(context, &client, args).await,
    }
}

async fn ls(context: &CliContext, client: &Client, args: &LsArgs) -> anyhow::Result<()> {
    let rows = fetch::backup_targets(client).await?;
    let mut as_table = false;
    args.output.print(
        &rows,
        |_| Vec::new(),
        |rows| {
            as_table = true;
            render::targets(rows, context.now())
        },
    )?;
    for row in rows.iter().filter(|_| as_table) {
        output::problems(&format!("backup target {}", row.name), &row.problems);
    }
    Ok(())
}

/// The cluster forgets the recovery key with the target, and may have the last copy of it.
async fn rm(
    context: &CliContext,
    client: &Client,
    RmArgs { name, force }: RmArgs,
) -> anyhow::Result<()> {
    let [backups, _] = fetch::backups(client, "").await?;
    let count = backups.iter().filter(|backup| backup.target == name).count();
    if count > 0 && !force {
        ensure!(
            io::stdin().is_terminal() && io::stderr().is_terminal(),
            "backup target {name} has backups, and the cluster would forget their recovery \
             key: save it with \"weft backup target key {name}\", and add --force"
        );
        eprint!(
            "The cluster will forget the recovery key of {name}, without which nobody can read its \
             {count} backups.\n\"weft backup target key {name}\" prints the key. Remove the target? [y/N] "
        );
        let mut answer = String::new();
        io::stdin().read_line(&mut answer).context("cannot read the answer")?;
        ensure!(
            matches!(answer.trim().to_lowercase().as_str(), "y" | "yes"),
            "backup target {name} was not removed"
        );
    }
    let name = remove(context, client, name, force).await?;
    if count > 0 {
        eprintln!(
            "The backups stay where they are, but the cluster has forgotten their recovery key. With \
             your copy of it, \"weft backup target add {name} LOCATION --key-file FILE\" attaches them again."
        );
    }
    output::lines(&[name])
}

async fn key(client: &Client, target: String) -> anyhow::Result<()> {
    let response = client.control().get_recovery_key(wire::GetRecoveryKeyRequest { target }).await;
    output::lines(&[response.map_err(RequestError::from)?.into_inner().recovery_key])
}
