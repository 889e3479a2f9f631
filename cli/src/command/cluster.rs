//! `weft cluster`.

use crate::client::{Client, RequestError};
use crate::command::autolock::{UnlockArgs, UnlockKeyArgs};
use crate::command::ca::CaArgs;
use crate::command::cli_context::CliContext;
use crate::command::cluster_import::ImportArgs;
use crate::command::cluster_update::UpdateArgs;
use crate::command::join_token::JoinTokenArgs;
use crate::command::keys::KeysArgs;
use crate::command::node::Availability;
use crate::command::output::Format;
use crate::command::recovery::{BackupArgs, RestoreArgs, UpdateAddrArgs};
use crate::command::{
    autolock, ca, cluster_import, cluster_update, join_token, keys, output, recovery,
};
use crate::{render, text_file};
use anyhow::{Context, ensure};
use clap::{Args, Subcommand};
use ipnet::IpNet;
use std::io;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::sleep;
use weft_proto::wire;
use zeroize::Zeroizing;

/// Maximum bytes to read of a join token: more than any has.
const MAX_TOKEN_BYTES: u64 = 4096;

/// Polling interval while a join waits for approval.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Subcommands of `weft cluster`.
#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Initialize a cluster with this node as its first manager
    Init(InitArgs),
    /// Join a cluster as a worker or manager, depending on the token; also renews this node's
    /// certificate if it has expired
    Join(JoinArgs),
    /// Leave the cluster; this node's tasks are stopped and rescheduled on other nodes
    Leave(LeaveArgs),
    /// Manage join tokens, or print the command for joining as a worker or manager
    JoinToken(JoinTokenArgs),
    /// Show or rotate the keys of encrypted networks
    Keys(KeysArgs),
    /// Show the status of this node and the cluster's settings
    Info(InfoArgs),
    /// Back up the cluster state to a file
    Backup(BackupArgs),
    /// Restore a cluster from a backup, with this node as its only manager
    Restore(RestoreArgs),
    /// Update the cluster's settings
    Update(UpdateArgs),
    /// Unlock this manager after a restart
    Unlock(UnlockArgs),
    /// Show or rotate the unlock key
    UnlockKey(UnlockKeyArgs),
    /// Change the addresses that other nodes reach this node at
    UpdateAddr(UpdateAddrArgs),
    /// Show or rotate the root CA
    Ca(CaArgs),
    /// Copy the networks, configs and services of a Docker Swarm cluster
    Import(ImportArgs),
}

/// Address options of `init`, `join` and `restore`.
#[derive(Debug, Args)]
pub(super) struct AddressArgs {
    /// Address advertised to other nodes: IP[:PORT] or INTERFACE[:PORT], port 2377 unless given
    /// [default: this node's only address]
    #[arg(long, value_name = "ADDR", default_value = "", hide_default_value = true)]
    pub(super) advertise_addr: String,
    /// Address for data path traffic between nodes: IP [default: the advertised address]
    #[arg(long, value_name = "IP", default_value = "", hide_default_value = true)]
    pub(super) data_path_addr: String,
}

/// Options of `weft cluster init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    #[command(flatten)]
    address: AddressArgs,
    /// Address pool for network subnets (repeatable) [default: 10.0.0.0/9, and an IPv6 prefix of
    /// the cluster's own]
    #[arg(long, value_name = "CIDR")]
    default_addr_pool: Vec<IpNet>,
    /// Address pool for ingress traffic, with a /24 per node [default: 10.255.0.0/16]
    #[arg(long, value_name = "CIDR")]
    ingress_addr_pool: Option<IpNet>,
    /// UDP port for unencrypted networks (VXLAN) on every node; must differ from the VXLAN port of
    /// other software on the nodes, such as Docker Swarm [default: 4789]
    #[arg(long, value_name = "PORT", alias = "data-path-port", value_parser = clap::value_parser!(u16).range(1..))]
    vxlan_port: Option<u16>,
    /// UDP port for encrypted networks and the routing mesh (WireGuard) on every node [default:
    /// 51840]
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    wireguard_port: Option<u16>,
    /// Force a new cluster from this manager's state after a permanent loss of quorum; the other
    /// managers are removed from the cluster
    #[arg(long, conflicts_with_all = ["default_addr_pool", "ingress_addr_pool", "data_path_addr",
          "vxlan_port", "wireguard_port"])]
    force_new_cluster: bool,
    /// Enable manager autolocking, which requires an unlock key to start a stopped manager
    #[arg(long, conflicts_with = "force_new_cluster")]
    autolock: bool,
    /// Availability of this node; with drain it manages the cluster, and gets no tasks [default:
    /// active]
    #[arg(long, value_enum, conflicts_with = "force_new_cluster")]
    availability: Option<Availability>,
}

/// Options of `weft cluster join`.
#[derive(Debug, Args)]
#[command(mut_arg("advertise_addr", |arg| arg.help(
    "Address advertised to other nodes: IP[:PORT], port 2377 unless given [default: the source \
     address of the route to MANAGER]"
)))]
pub(crate) struct JoinArgs {
    #[command(flatten)]
    address: AddressArgs,
    /// Join token, as printed by `weft cluster join-token`
    #[arg(long, value_name = "TOKEN", required_unless_present = "token_file")]
    token: Option<String>,
    /// File with the join token, so that it is not on the command line; - reads standard input
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    token_file: Option<PathBuf>,
    /// Availability of this node; with drain it gets no tasks [default: active]
    #[arg(long, value_enum)]
    availability: Option<Availability>,
    /// Manager to join through: HOST[:PORT] [default port: 2377]
    #[arg(value_name = "MANAGER")]
    remote: String,
}

/// Options of `weft cluster leave`.
#[derive(Debug, Args)]
pub(crate) struct LeaveArgs {
    /// Leave even if the cluster may lose its quorum or no manager can be reached; on the last
    /// manager, this deletes the cluster
    #[arg(short, long)]
    force: bool,
}

/// Options of `weft cluster info`.
#[derive(Debug, Args)]
pub(crate) struct InfoArgs {
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Table)]
    format: Format,
}

pub(super) async fn run(context: &CliContext, command: ClusterCommand) -> anyhow::Result<()> {
    match command {
        ClusterCommand::Init(args) => init(context, args).await,
        ClusterCommand::Join(args) => join(context, args).await,
        ClusterCommand::Leave(args) => leave(context, &args).await,
        ClusterCommand::JoinToken(args) => join_token::run(context, args).await,
        ClusterCommand::Keys(args) => keys::run(context, &args).await,
        ClusterCommand::Info(args) => info(context, &args).await,
        ClusterCommand::Backup(args) => recovery::backup(context, &args).await,
        ClusterCommand::Restore(args) => recovery::restore(context, args).await,
        ClusterCommand::Unlock(args) => autolock::unlock(context, &args).await,
        ClusterCommand::UnlockKey(args) => autolock::unlock_key(context, &args).await,
        ClusterCommand::UpdateAddr(args) => recovery::update_addr(context, args).await,
        ClusterCommand::Update(args) => cluster_update::run(context, &args).await,
        ClusterCommand::Ca(args) => ca::run(context, &args).await,
        ClusterCommand::Import(args) => cluster_import::run(context, args).await,
    }
}

fn init_request(args: InitArgs) -> wire::InitRequest {
    let pools = args.default_addr_pool.iter().map(ToString::to_string);
    let ingress = args.ingress_addr_pool.map(|pool| pool.to_string());
    wire::InitRequest {
        advertise_addr: args.address.advertise_addr,
        data_path_addr: args.address.data_path_addr,
        address_pools: pools.collect(),
        ingress_pool: ingress.unwrap_or_default(),
        force_new_cluster: args.force_new_cluster,
        autolock: args.autolock,
        data_ports: Some(wire::DataPorts {
            vxlan: args.vxlan_port.unwrap_or_default().into(),
            wireguard: args.wireguard_port.unwrap_or_default().into(),
        }),
        availability: wire_availability(args.availability),
    }
}

fn wire_availability(chosen: Option<Availability>) -> i32 {
    let chosen = chosen.map(wire::Availability::from);
    chosen.unwrap_or_default().into()
}

/// Runs `weft cluster init` and `weft init`.
pub(super) async fn init(context: &CliContext, args: InitArgs) -> anyhow::Result<()> {
    let recovered = args.force_new_cluster;
    let request = init_request(args);
    let answer = context.connect().await?.local().init(request).await;
    let made = answer.map_err(RequestError::from)?.into_inner();
    if recovered {
        return output::text(&render::cluster::recovered(&made.fenced, &made.addr));
    }
    output::text(&render::cluster::initialized(
        &made.node_id,
        &made.worker_token,
        &made.addr,
        &Zeroizing::new(made.unlock_key),
    ))
}

/// Returns the token as it was given, or from its file.
fn read_token(given: Option<String>, file: Option<&Path>) -> anyhow::Result<String> {
    let Some(file) = file else {
        return Ok(given.unwrap_or_default());
    };
    let text = if file.as_os_str() == "-" {
        let mut text = Zeroizing::new(String::new());
        let read = io::stdin().take(MAX_TOKEN_BYTES).read_to_string(&mut text);
        read.context("cannot read the join token from standard input")?;
        text
    } else {
        text_file::read(file).with_context(|| format!("cannot read {}", file.display()))?
    };
    let token = text.trim();
    ensure!(!token.is_empty(), "there is no join token in {}", file.display());
    Ok(token.to_owned())
}

/// Runs `weft cluster join` and `weft join`.
pub(super) async fn join(context: &CliContext, args: JoinArgs) -> anyhow::Result<()> {
    let request = wire::JoinRequest {
        token: read_token(args.token, args.token_file.as_deref())?,
        remote_addr: args.remote,
        advertise_addr: args.address.advertise_addr,
        data_path_addr: args.address.data_path_addr,
        availability: wire_availability(args.availability),
    };
    let client = context.connect().await?;
    let mut told = false;
    let joined = loop {
        let answer = client.local().join(request.clone()).await;
        let answer = answer.map_err(RequestError::from)?.into_inner();
        if !answer.waits {
            break answer;
        }
        if !told {
            eprintln!("{}", render::cluster::pending_approval(&answer.node_id));
            told = true;
        }
        sleep(POLL_INTERVAL).await;
    };
    let role = match joined.role() {
        wire::NodeRole::Manager => "manager",
        wire::NodeRole::Worker | wire::NodeRole::Unspecified => "worker",
    };
    if joined.again {
        return output::text(&format!(
            "This node's certificate was renewed; the node is still a {role}."
        ));
    }
    output::text(&format!("This node joined the cluster as a {role}."))
}

/// Runs `weft cluster leave` and `weft leave`.
pub(super) async fn leave(context: &CliContext, args: &LeaveArgs) -> anyhow::Result<()> {
    let request = wire::LeaveRequest { force: args.force };
    let answer = context.connect().await?.local().leave(request).await;
    let note = answer.map_err(RequestError::from)?.into_inner().note;
    if note.is_empty() {
        return output::text("This node left the cluster.");
    }
    output::text(&format!("This node left the cluster. Remaining: {note}."))
}

/// Shows the information of a remote manager; there is no local node then.
async fn remote_info(client: &Client, args: &InfoArgs) -> anyhow::Result<()> {
    let (cluster, problem) = state(client).await?;
    let local = wire::InfoResponse {
        note: problem.unwrap_or_default(),
        state: "remote".to_owned(),
        version: env!("CARGO_PKG_VERSION").to_owned(),
        cluster_id: cluster.id.clone(),
        leader_node_id: cluster.leader_node_id.clone(),
        manager_addrs: cluster.members.iter().map(|member| member.addr.clone()).collect(),
        ..wire::InfoResponse::default()
    };
    let info = render::cluster::info(local, Some(cluster));
    match args.format {
        Format::Json => output::json(&info),
        Format::Table => output::text(&render::cluster::text(&info)),
    }
}

/// Fetches the cluster's state; without a leader that of the answering manager, with the problem.
async fn state(
    client: &Client,
) -> Result<(wire::GetClusterResponse, Option<String>), RequestError> {
    let ask = async |stale| {
        let read = Some(wire::ReadOptions { stale, min_revision: 0 });
        let request = wire::GetClusterRequest { read };
        let answer = client.control().get_cluster(request).await;
        answer.map(tonic::Response::into_inner).map_err(RequestError::from)
    };
    match ask(false).await {
        Ok(cluster) => Ok((cluster, None)),
        Err(refused) if refused.is_transient() => {
            let known = ask(true).await;
            known.map(|known| (known, Some(refused.to_string())))
        }
        Err(refused) => Err(refused),
    }
}

async fn info(context: &CliContext, args: &InfoArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    if context.context_in_use()?.is_some() {
        return remote_info(&client, args).await;
    }
    let local = client.local().info(wire::InfoRequest {}).await;
    let mut local = local.map_err(RequestError::from)?.into_inner();
    let mut cluster = None;
    if local.state == "manager" {
        match state(&client).await {
            Ok((known, problem)) => {
                local.leader_node_id.clone_from(&known.leader_node_id);
                local.note = problem.unwrap_or(local.note);
                cluster = Some(known);
            }
            // What the daemon knows of itself is shown all the same.
            Err(refused) => local.note = refused.to_string(),
        }
    }
    let info = render::cluster::info(local, cluster);
    match args.format {
        Format::Json => output::json(&info),
        Format::Table => output::text(&render::cluster::text(&info)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Cli;
    use clap::Parser;

    #[test]
    fn a_cluster_can_begin_on_a_node_without_tasks() {
        let availability = |words: &[&str]| {
            let words = [&["weft", "cluster", "init"], words].concat();
            let cli = Cli::try_parse_from(words).unwrap();
            let crate::command::Command::Cluster(ClusterCommand::Init(args)) = cli.command else {
                panic!("not cluster init");
            };
            init_request(args).availability()
        };
        assert_eq!(availability(&["--availability", "drain"]), wire::Availability::Drain);
        assert_eq!(availability(&[]), wire::Availability::Unspecified);
    }

    #[test]
    fn a_join_token_is_read_from_its_file_without_the_end_of_the_line() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("token");
        std::fs::write(&file, "WFTKN_1_w\n").unwrap();
        assert_eq!(read_token(None, Some(&file)).unwrap(), "WFTKN_1_w");
        std::fs::write(&file, "\n").unwrap();
        let refused = read_token(None, Some(&file)).unwrap_err().to_string();
        assert!(refused.starts_with("there is no join token in"), "{refused}");
    }
}
