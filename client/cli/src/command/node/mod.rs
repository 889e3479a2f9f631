//! `weft node`.

mod add;
mod drain;
mod drain_preview;
mod machines;
mod move_volumes;
pub(super) mod probe;
mod role;
mod upgrade;

use crate::cli_context::CliContext;
use crate::command::node::drain::{DrainArgs, DrainNodesArgs};
use crate::command::node::role::RoleArgs;
use crate::multi_target::{each, each_together};
use crate::output::filter::{Attribute, FilterKey};
use crate::output::row_format::DisplayFields;
use crate::output::{DetailArgs, ListArgs, ReadArgs, Row, with_filter_keys};
use crate::render::node::NodeRow;
use crate::render::table::capitalize;
use crate::render::task::TaskRow;
use crate::render::{node as render, task};
use crate::value::availability::Availability;
use crate::value::label::Label;
use crate::{fetch, output};
use anyhow::bail;
use clap::{Args, Subcommand};
use std::io::IsTerminal;
use weft_client::{Client, Control, RequestError};
use weft_proto::object::Node;
use weft_proto::{Role, spec, wire};

/// Subcommands of `weft node`. Targets are host names, IDs or unique ID prefixes.
#[derive(Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// Install Weft on machines over SSH and join them to the cluster, or create one
    Add(Box<add::AddArgs>),
    /// Upgrade Weft on nodes over SSH, one at a time; their tasks keep running
    Upgrade(upgrade::UpgradeArgs),
    /// List nodes (* marks the node you are connected to)
    #[command(visible_alias = "list")]
    #[command(mut_arg("filter", with_filter_keys::<NodeRow>))]
    Ls {
        #[command(flatten)]
        list: ListArgs,
        /// Print STATUS as one word, such as "Ready" in place of "Ready,disk-full"
        #[arg(long)]
        plain_status: bool,
    },
    /// Display detailed information on one or more nodes
    Inspect(InspectArgs),
    /// List the tasks on one or more nodes
    #[command(mut_arg("filter", with_filter_keys::<TaskRow>))]
    Ps(PsArgs),
    /// Update a node's availability and labels
    Update(UpdateArgs),
    /// Move all tasks off one or more nodes for maintenance
    Drain(DrainNodesArgs),
    /// Promote one or more nodes to manager; their tasks keep running
    Promote(RoleArgs),
    /// Demote one or more managers to worker; their tasks keep running
    Demote(RoleArgs),
    /// Remove one or more nodes from the cluster
    Rm(RmArgs),
    /// Remove compromised nodes immediately, and revoke their certificates and join tokens
    Revoke(RevokeArgs),
    /// Approve one or more pending nodes (those that joined with an --approve token)
    Accept(ApprovalArgs),
    /// Reject one or more pending nodes
    Reject(ApprovalArgs),
}

/// Options of `weft node inspect`.
#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// Node hostnames, IDs or unique ID prefixes; self is the node you are connected to
    #[arg(required = true, value_name = "NODE")]
    targets: Vec<String>,
    #[command(flatten)]
    details: DetailArgs,
    #[command(flatten)]
    read: ReadArgs,
}

/// Options of `weft node ps`.
#[derive(Debug, Args)]
pub(crate) struct PsArgs {
    /// Node hostnames, IDs or unique ID prefixes [default: self, the node you are connected to]
    #[arg(value_name = "NODE", default_value = "self", hide_default_value = true)]
    targets: Vec<String>,
    #[command(flatten)]
    list: ListArgs,
}

/// Options of `weft node update`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true)]
pub(crate) struct UpdateArgs {
    /// Node hostname, ID or unique ID prefix
    #[arg(value_name = "NODE")]
    target: String,
    /// Availability of the node
    #[arg(long, value_enum)]
    availability: Option<Availability>,
    /// Add or update a label, for constraints like node.labels.KEY==VALUE (repeatable)
    #[arg(long, value_name = "KEY=VALUE")]
    label_add: Vec<Label>,
    /// Remove a label (repeatable)
    #[arg(long, value_name = "KEY")]
    label_rm: Vec<String>,
    #[command(flatten)]
    drain: DrainArgs,
}

/// Options of `weft node rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Node hostnames, IDs or unique ID prefixes
    #[arg(required = true, value_name = "NODE")]
    targets: Vec<String>,
    /// Also remove a manager that is down, a worker that is up, or a node with data. Tasks wait for data
    /// that was on it, and those on shared storage are replaced
    #[arg(short, long)]
    force: bool,
}

/// Options of `weft node revoke`.
#[derive(Debug, Args)]
pub(crate) struct RevokeArgs {
    /// Nodes to revoke; their tasks are rescheduled, and they can only rejoin as new nodes
    #[arg(required = true, value_name = "NODE")]
    targets: Vec<String>,
}

/// Options of `weft node accept` and `weft node reject`.
#[derive(Debug, Args)]
pub(crate) struct ApprovalArgs {
    /// Nodes listed as Pending by "weft node ls"; verify that the ID matches the one shown on the
    /// node
    #[arg(required = true, value_name = "NODE")]
    targets: Vec<String>,
}

impl Row for NodeRow {
    const FILTERS: &'static [FilterKey] = &[
        ("id", &[]),
        ("label", &[]),
        ("membership", &["accepted", "pending"]),
        ("name", &[]),
        ("node.label", &[]),
        ("role", &["manager", "worker"]),
    ];

    fn id(&self) -> &str {
        self.id.as_str()
    }

    fn attribute(&self, key: &str) -> Attribute<'_> {
        match key {
            "id" => Attribute::Prefix(vec![self.id.as_str()]),
            "membership" if self.status == "pending" => Attribute::Equal(vec!["pending"]),
            "membership" => Attribute::Equal(vec!["accepted"]),
            "name" => Attribute::Prefix(vec![&self.hostname]),
            "role" => Attribute::Equal(vec![&self.role]),
            _ => Attribute::Labels(&self.labels),
        }
    }

    fn expand(&mut self) {
        self.whole = true;
    }

    fn shown(&self) -> DisplayFields {
        vec![
            ("Availability", capitalize(&self.availability.to_string())),
            ("EngineVersion", self.version.clone()),
            ("ManagerStatus", self.manager.map(capitalize).unwrap_or_default()),
            ("Status", capitalize(&self.status)),
        ]
    }
}

pub(super) async fn run(context: &CliContext, command: NodeCommand) -> anyhow::Result<()> {
    // Not awaited here: `add` and `upgrade` find their own way to the cluster.
    let client = context.connect();
    match command {
        NodeCommand::Add(args) => add::run(context, &args).await,
        NodeCommand::Upgrade(args) => upgrade::run(context, &args).await,
        NodeCommand::Ls { list, plain_status } => {
            let nodes = fetch::nodes(&client.await?.with_read_options(list.read)).await?;
            let mut rows = render::rows(&nodes.all, &nodes.managers, &nodes.own);
            render::mark_unreachable(&mut rows, &nodes.all, nodes.data_ports);
            rows.extend(render::pending(&nodes.waiting));
            list.print(rows, |rows| {
                if plain_status {
                    return render::plain_table(rows, &nodes.managers);
                }
                // A script may compare the whole column.
                if !std::io::stdout().is_terminal()
                    && rows.iter().any(|row| !row.conditions.is_empty())
                {
                    output::warnings(&[
                        "STATUS has conditions after a comma; --plain-status omits them".to_owned(),
                    ]);
                }
                render::table(rows, &nodes.managers)
            })
        }
        NodeCommand::Inspect(args) => {
            inspect(context, &client.await?.with_read_options(args.read), &args).await
        }
        NodeCommand::Ps(args) => {
            ps(context, &client.await?.with_read_options(args.list.read), args).await
        }
        NodeCommand::Update(args) => update(context, &client.await?, args).await,
        NodeCommand::Drain(args) => drain::run(context, &client.await?, &args).await,
        NodeCommand::Promote(args) => role::run(&client.await?, &args, Role::Manager).await,
        NodeCommand::Demote(args) => role::run(&client.await?, &args, Role::Worker).await,
        NodeCommand::Rm(args) => rm(context, &client.await?, args.targets, args.force, false).await,
        NodeCommand::Revoke(args) => rm(context, &client.await?, args.targets, false, true).await,
        NodeCommand::Accept(args) => decide(&client.await?, args, true).await,
        NodeCommand::Reject(args) => decide(&client.await?, args, false).await,
    }
}

async fn inspect(context: &CliContext, client: &Client, args: &InspectArgs) -> anyhow::Result<()> {
    let nodes = fetch::nodes(client).await?;
    let mut found = Vec::new();
    let missing = each(&args.targets, async |target| {
        found.push(fetch::find_node(&nodes.all, &nodes.own, target)?);
        Ok(())
    })
    .await;
    let now = context.now();
    args.details.print(&found, |node| render::inspect(node, &nodes.all, &nodes.managers, now))?;
    missing
}

async fn ps(context: &CliContext, client: &Client, args: PsArgs) -> anyhow::Result<()> {
    let nodes = fetch::nodes(client).await?;
    let mut tasks = Vec::new();
    let list = async |target: &String| {
        let request = wire::ListTasksRequest {
            node: fetch::find_node(&nodes.all, &nodes.own, target)?.id.to_string(),
            read: client.read_options(),
            ..wire::ListTasksRequest::all()
        };
        anyhow::Ok(client.read(&request, Control::list_tasks).await?)
    };
    let missing = each_together(&args.targets, list, |mut response| {
        client.report_revision(response.shown.as_ref());
        tasks.extend(response.read_tasks()?);
        Ok(())
    })
    .await;
    if missing.is_ok() || !tasks.is_empty() {
        let mut rows = task::rows(&tasks, &task::names(&nodes.all));
        task::mark_lost(&mut rows, &nodes.all);
        args.list.print(rows, |rows| task::table(rows, context.now()))?;
    }
    missing
}

fn update_request(args: UpdateArgs) -> anyhow::Result<wire::UpdateNodeRequest> {
    if args.availability.is_none() && args.label_add.is_empty() && args.label_rm.is_empty() {
        bail!("nothing to update: specify --availability, --label-add or --label-rm");
    }
    let availability = args.availability.map(|value| wire::Availability::from(value).into());
    Ok(wire::UpdateNodeRequest {
        target: args.target,
        availability,
        add_labels: args.label_add.into_iter().map(Into::into).collect(),
        remove_labels: args.label_rm,
        ..wire::UpdateNodeRequest::default()
    })
}

async fn update(context: &CliContext, client: &Client, args: UpdateArgs) -> anyhow::Result<()> {
    let drain = args.drain;
    let request =
        wire::UpdateNodeRequest { request_id: context.request_id(), ..update_request(args)? };
    let response = client.send(&request, Control::update_node).await?;
    let node = Node::try_from(response.node.unwrap_or_default())?;
    output::text(node.id.as_str())?;
    // Use standard error: scripts parse the ID.
    for note in &response.notes {
        eprintln!("{note}");
    }
    if drain.wait && node.spec.availability == spec::Availability::Drain {
        return drain::wait(client, drain.wait_timeout, &[node]).await;
    }
    Ok(())
}

async fn decide(client: &Client, args: ApprovalArgs, accept: bool) -> anyhow::Result<()> {
    let send = async |target: String| {
        let request = wire::DecideNodeRequest { target, accept };
        let response = client.control().decide_node(request).await;
        anyhow::Ok(response.map_err(RequestError::from)?.into_inner().node_id)
    };
    each_together(args.targets, send, |id| output::text(&id)).await
}

async fn rm(
    context: &CliContext,
    client: &Client,
    targets: Vec<String>,
    force: bool,
    revoke: bool,
) -> anyhow::Result<()> {
    let before = fetch::nodes(client).await?;
    let managed = |id: &str| before.managers.members.iter().any(|m| m.node_id == id);
    let mut fewer = false;
    let error = each(targets, async |target: String| {
        let request = wire::RemoveNodeRequest {
            // Remove by ID, so that a retry gets the same response.
            target: fetch::find_node(&before.all, &before.own, &target)?.id.to_string(),
            force,
            revoke,
            request_id: context.request_id(),
        };
        let response = client.send(&request, Control::remove_node).await?;
        output::warnings(&response.warnings);
        let id = response.node_id;
        fewer |= managed(&id);
        output::text(&id)
    })
    .await;
    if fewer && let Some(margin) = before.managers.quorum() {
        // Use standard error: scripts parse the IDs.
        eprintln!("Before: {margin}");
        if let Ok(now) = fetch::nodes(client).await {
            // The Raft membership is updated within a second.
            let left = |member: &wire::ManagerMember| {
                now.all.iter().any(|node| node.id.as_str() == member.node_id)
            };
            let mut managers = now.managers.clone();
            managers.members.retain(left);
            if let Some(margin) = managers.quorum() {
                eprintln!("Now:    {margin}");
            }
        }
    }
    error
}
