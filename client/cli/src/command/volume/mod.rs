//! `weft volume`.

mod backup_restore;
mod disks;
mod jobs;
mod move_promote;
mod removed;
mod update;
mod use_copy;

pub(super) use update::owner_update;

use crate::cli_context::CliContext;
use crate::multi_target::each_together;
use crate::output::filter::{Attribute, FilterKey};
use crate::output::row_format::DisplayFields;
use crate::output::{DetailArgs, ListArgs, ReadArgs, Row, with_filter_keys};
use crate::render::volume as render;
use crate::render::volume::VolumeRow;
use crate::render::volume_size::Size;
use crate::value::label::Label;
use crate::{fetch, output};
use clap::{Args, Subcommand};
use weft_client::Control;
use weft_proto::wire;

/// Subcommands of `weft volume`. Targets are names, IDs or unique ID prefixes.
#[derive(Debug, Subcommand)]
pub(crate) enum VolumeCommand {
    /// Create a volume; volumes that a service mounts are created automatically
    Create(CreateArgs),
    /// List volumes, with their size and growth
    #[command(visible_alias = "list")]
    #[command(mut_arg("filter", with_filter_keys::<VolumeRow>))]
    Ls(LsArgs),
    /// Display detailed information on one or more volumes
    Inspect(InspectArgs),
    /// Remove one or more volumes and their data
    #[command(visible_alias = "remove")]
    Rm(RmArgs),
    /// Choose which node's copy of a volume or bind mount a service uses; nothing is deleted
    Use(use_copy::UseArgs),
    /// Hand a volume to another stack, or change its labels, which set up backups and a standby
    Update(update::UpdateArgs),
    /// Move a volume to another node, with the tasks that use it
    Move(move_promote::MoveArgs),
    /// Back up one or more volumes now
    Backup(backup_restore::BackupArgs),
    /// Restore one or more volumes from backups or spare copies, or undo their removal
    Restore(backup_restore::RestoreArgs),
    /// Switch a volume and its tasks to the node of its standby
    Promote(move_promote::PromoteArgs),
    /// Delete the spare copies of a volume on a node
    Discard(backup_restore::DiscardArgs),
    /// List the moves, backups and restores that are running, and the last finished ones
    Jobs(jobs::JobsArgs),
    /// Cancel a move, backup or restore
    Cancel(jobs::CancelArgs),
}

/// Options of `weft volume ls`.
#[derive(Debug, Args)]
pub(crate) struct LsArgs {
    /// Also list the nodes' other volumes, and bind mounts with data
    #[arg(short, long)]
    all: bool,
    /// List the removed volumes that can still be restored
    #[arg(long, conflicts_with = "all")]
    removed: bool,
    /// List the disks that have volumes, and what fills them (not for users of one stack)
    #[arg(long, conflicts_with_all = ["all", "removed"])]
    disks: bool,
    #[command(flatten)]
    list: ListArgs,
}

/// Options of `weft volume create`.
#[derive(Debug, Args)]
pub(crate) struct CreateArgs {
    /// Volume name (2 to 255 letters, digits, '_', '.' and '-') [default: generated]
    #[arg(value_name = "VOLUME")]
    name: Option<String>,
    /// Volume driver; must be available in the nodes' container engines
    #[arg(short, long, value_name = "DRIVER", default_value = LOCAL)]
    driver: String,
    /// Set a driver option, e.g. type=nfs (repeatable)
    #[arg(short, long, value_name = "KEY=VALUE")]
    opt: Vec<Label>,
    /// Add a label (repeatable)
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<Label>,
}

const LOCAL: &str = "local";

/// Options of `weft volume inspect`.
#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// Volume names, IDs or unique ID prefixes, or paths of bind mounts
    #[arg(required = true, value_name = "VOLUME")]
    targets: Vec<String>,
    #[command(flatten)]
    details: DetailArgs,
    #[command(flatten)]
    read: ReadArgs,
}

/// Options of `weft volume rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Volume names, IDs or unique ID prefixes, or NAME@TIME from `weft volume ls --removed`
    #[arg(required = true, value_name = "VOLUME")]
    targets: Vec<String>,
    /// Force the removal of volumes on a permanently lost node; services waiting for that node
    /// restart with empty volumes
    #[arg(short, long)]
    force: bool,
    /// Delete the data at once, instead of keeping it for a day
    #[arg(long)]
    purge: bool,
}

impl Row for VolumeRow {
    const FILTERS: &'static [FilterKey] = &[
        ("dangling", &["true", "false", "1", "0"]),
        ("driver", &[]),
        ("label", &[]),
        ("name", &[]),
        ("node", &[]),
    ];

    /// The name, as in Docker, where volumes have no ID.
    fn id(&self) -> &str {
        &self.name
    }

    fn attribute(&self, key: &str) -> Attribute<'_> {
        match key {
            // Scripts remove what is dangling, and other programs may use the nodes' other volumes.
            "dangling" if self.used_by.is_empty() && self.id.is_some() => {
                Attribute::Equal(vec!["true", "1"])
            }
            "dangling" => Attribute::Equal(vec!["false", "0"]),
            "driver" => Attribute::Equal(vec![&self.driver]),
            "name" => Attribute::Contains(&self.name),
            "node" => {
                let names =
                    self.nodes.iter().flat_map(|node| [node.hostname.as_str(), node.id.as_str()]);
                Attribute::Equal(names.collect())
            }
            _ => Attribute::Labels(&self.labels),
        }
    }

    fn expand(&mut self) {}

    fn shown(&self) -> DisplayFields {
        let names: Vec<&str> = self.nodes.iter().map(|node| node.hostname.as_str()).collect();
        vec![
            ("Nodes", names.join(", ")),
            ("Size", self.sizes(|size| Some(size.amount()))),
            ("Growth", self.sizes(Size::growth)),
        ]
    }
}

pub(super) async fn run(context: &CliContext, command: VolumeCommand) -> anyhow::Result<()> {
    match command {
        VolumeCommand::Create(args) => create(context, args).await,
        VolumeCommand::Ls(args) => ls(context, args).await,
        VolumeCommand::Inspect(args) => inspect(context, &args).await,
        VolumeCommand::Rm(args) => rm(context, args).await,
        VolumeCommand::Use(args) => use_copy::run(context, args).await,
        VolumeCommand::Update(args) => update::run(context, args).await,
        VolumeCommand::Move(args) => move_promote::relocate(context, args).await,
        VolumeCommand::Backup(args) => backup_restore::backup(context, args).await,
        VolumeCommand::Restore(args) => backup_restore::restore(context, args).await,
        VolumeCommand::Promote(args) => move_promote::promote(context, args).await,
        VolumeCommand::Discard(args) => backup_restore::discard(context, args).await,
        VolumeCommand::Jobs(args) => jobs::list(context, &args).await,
        VolumeCommand::Cancel(args) => jobs::cancel(context, args.target).await,
    }
}

/// Builds the spec from the options.
fn spec(args: CreateArgs) -> wire::VolumeSpec {
    wire::VolumeSpec {
        name: args.name.unwrap_or_default(),
        driver: match args.driver.as_str() {
            LOCAL => String::new(),
            other => other.to_owned(),
        },
        options: args.opt.into_iter().map(Into::into).collect(),
        labels: args.label.into_iter().map(Into::into).collect(),
    }
}

async fn create(context: &CliContext, args: CreateArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let request =
        wire::CreateVolumeRequest { spec: Some(spec(args)), request_id: context.request_id() };
    let volume = client.send(&request, Control::create_volume).await?.volume.unwrap_or_default();
    output::text(&volume.spec.unwrap_or_default().name)
}

async fn ls(context: &CliContext, args: LsArgs) -> anyhow::Result<()> {
    let LsArgs { all, removed, disks, list } = args;
    let client = context.connect().await?.with_read_options(list.read);
    if removed {
        return removed::ls(&client, list, context.now()).await;
    }
    if disks {
        return disks::ls(&client, list, context.now()).await;
    }
    let (mut rows, others): (Vec<VolumeRow>, Vec<VolumeRow>) =
        fetch::volumes(&client, "").await?.into_iter().partition(|row| all || row.is_of_cluster());
    if !list.shows_only_ids() {
        fetch::add_sizes(&client, "", &mut rows).await;
    }
    let mut in_table: Option<Vec<VolumeRow>> = None;
    list.print(rows, |rows| {
        in_table = Some(rows.to_vec());
        render::table(rows, context.now())
    })?;
    for row in in_table.iter().flatten() {
        output::problems(&format!("volume {}", row.name), &row.protection.problems);
    }
    if in_table.is_some() && !others.is_empty() {
        let unprotected = match others.iter().filter(|row| row.protection.no_backup).count() {
            0 => String::new(),
            count => format!(", {count} of them with data and no backup"),
        };
        eprintln!(
            "Not shown: {} more on the nodes{unprotected}; list them with --all.",
            others.len()
        );
    }
    Ok(())
}

async fn inspect(context: &CliContext, args: &InspectArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.read);
    let mut volumes = Vec::new();
    let request = async |target: &String| {
        let mut rows = fetch::volumes(&client, target).await?;
        fetch::add_sizes(&client, target, &mut rows).await;
        anyhow::Ok(rows)
    };
    let missing = each_together(&args.targets, request, |listed| {
        volumes.extend(listed);
        Ok(())
    })
    .await;
    args.details.print(&volumes, render::inspect)?;
    missing
}

async fn rm(context: &CliContext, args: RmArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let RmArgs { targets, force, purge } = args;
    let remove = async |target: String| {
        let request = wire::RemoveVolumeRequest {
            target,
            force,
            purge,
            stack: String::new(),
            request_id: context.request_id(),
        };
        anyhow::Ok(client.send(&request, Control::remove_volume).await?)
    };
    each_together(targets, remove, |response| {
        // Use standard error: scripts parse the names.
        for note in &response.notes {
            eprintln!("{note}");
        }
        output::text(&response.name)
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_cli::Cli;
    use clap::Parser;

    #[test]
    fn every_flag_reaches_the_spec() {
        let parsed = |line: &str| {
            let words = ["weft", "volume", "create"].into_iter();
            let cli = Cli::try_parse_from(words.chain(line.split_whitespace())).unwrap();
            let crate::command::Command::Volume(VolumeCommand::Create(args)) = cli.command else {
                panic!("not volume create");
            };
            spec(args)
        };
        let label =
            |key: &str, value: &str| wire::Label { key: key.to_owned(), value: value.to_owned() };
        assert_eq!(parsed(""), wire::VolumeSpec::default());
        assert_eq!(
            parsed("-o type=nfs --opt o=addr=192.0.2.1,rw --label a=b -d local db"),
            wire::VolumeSpec {
                name: "db".to_owned(),
                driver: String::new(),
                options: vec![label("type", "nfs"), label("o", "addr=192.0.2.1,rw")],
                labels: vec![label("a", "b")],
            }
        );
        assert_eq!(parsed("--driver rexray x1").driver, "rexray");
    }
}
