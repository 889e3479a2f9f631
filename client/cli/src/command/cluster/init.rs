//! `weft cluster init`.

use crate::cli_context::CliContext;
use crate::command::cluster::address::{AddressArgs, wire_availability};
use crate::command::cluster::update::set_name;
use crate::value::availability::Availability;
use crate::{output, render};
use anyhow::Context;
use clap::Args;
use ipnet::IpNet;
use weft_client::RequestError;
use weft_proto::object::Cluster;
use weft_proto::wire;
use zeroize::Zeroizing;

/// Options of `weft cluster init`.
#[derive(Debug, Args)]
pub(crate) struct InitArgs {
    /// Name of the cluster in notifications, deployments and the console [default: its ID]
    #[arg(long, value_name = "NAME", value_parser = Cluster::parse_name, conflicts_with = "force_new_cluster")]
    name: Option<String>,
    #[command(flatten)]
    address: AddressArgs,
    /// Address pool for network subnets, in CIDR format (repeatable) [default: 10.0.0.0/9 and a
    /// cluster-specific IPv6 prefix]
    #[arg(long, value_name = "CIDR")]
    default_addr_pool: Vec<IpNet>,
    /// Address pool for ingress traffic, with a /24 per node and 241 tasks [default: 10.255.0.0/16
    /// and then the rest of 10.192.0.0/10, or other ranges if this machine uses those]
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
    /// Force create a new cluster from this manager's state after a permanent loss of quorum; all
    /// other managers are removed
    #[arg(long, conflicts_with_all = ["default_addr_pool", "ingress_addr_pool", "data_path_addr",
          "vxlan_port", "wireguard_port"])]
    force_new_cluster: bool,
    /// Enable manager autolocking, which requires an unlock key to start a stopped manager
    #[arg(long, conflicts_with = "force_new_cluster")]
    autolock: bool,
    /// Availability of the node; use drain for a manager that runs no tasks [default: active]
    #[arg(long, value_enum, conflicts_with = "force_new_cluster")]
    availability: Option<Availability>,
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

/// Runs `weft cluster init` and `weft init`.
pub(crate) async fn run(context: &CliContext, args: InitArgs) -> anyhow::Result<()> {
    let (recovered, name) = (args.force_new_cluster, args.name.clone());
    let request = init_request(args);
    let client = context.connect_to_node().await?;
    let created = client.local().init(request).await.map_err(RequestError::from)?.into_inner();
    for warning in &created.warnings {
        eprintln!("Warning: {warning}");
    }
    if recovered {
        output::text(&render::cluster::recovered(&created.fenced, &created.addr))?;
        super::resume::report_differences(&client).await;
        return Ok(());
    }
    output::text(&render::cluster::initialized(
        &created.node_id,
        &created.worker_token,
        &created.addr,
        &Zeroizing::new(created.unlock_key),
    ))?;
    let Some(name) = name else { return Ok(()) };
    set_name(context, name)
        .await
        .context("the cluster was created, but needs \"weft cluster update --name\"")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Command;
    use crate::command::cluster::ClusterCommand;
    use crate::test_cli::Cli;
    use clap::Parser;

    #[test]
    fn a_cluster_can_be_initialized_on_a_drained_node() {
        let availability = |words: &[&str]| {
            let words = [&["weft", "cluster", "init"], words].concat();
            let cli = Cli::try_parse_from(words).unwrap();
            let Command::Cluster(ClusterCommand::Init(args)) = cli.command else {
                panic!("not cluster init");
            };
            init_request(args).availability()
        };
        assert_eq!(availability(&["--availability", "drain"]), wire::Availability::Drain);
        assert_eq!(availability(&[]), wire::Availability::Unspecified);
    }
}
