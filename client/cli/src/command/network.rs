//! `weft network`.

use crate::cli_context::CliContext;
use crate::multi_target::each_together;
use crate::output::filter::{Attribute, FilterKey};
use crate::output::row_format::DisplayFields;
use crate::output::{DetailArgs, ListArgs, ReadArgs, Row, with_filter_keys};
use crate::render::network as render;
use crate::render::network::NetworkRow;
use crate::value::aux_address::ReservedAddress;
use crate::value::label::Label;
use crate::{fetch, output};
use anyhow::bail;
use clap::{ArgAction, Args, Subcommand};
use ipnet::{IpNet, Ipv4Net};
use weft_client::Control;
use weft_proto::{Name, defaults, wire};

/// Subcommands of `weft network`. Targets are names, IDs or unique ID prefixes.
#[derive(Debug, Subcommand)]
pub(crate) enum NetworkCommand {
    /// Create a network
    Create(CreateArgs),
    /// List networks
    #[command(visible_alias = "list")]
    #[command(mut_arg("filter", with_filter_keys::<NetworkRow>))]
    Ls(ListArgs),
    /// Display detailed information on one or more networks
    Inspect(InspectArgs),
    /// Add subnets to a network while its tasks keep running
    Update(UpdateArgs),
    /// Remove one or more networks
    Rm(RmArgs),
}

/// Options of `weft network create`.
#[derive(Debug, Args)]
#[command(
    after_help = "Example:\n  weft network create --subnet 10.1.2.0/24 --subnet fd12:3456:789a:1::/64 backend"
)]
pub(crate) struct CreateArgs {
    /// Network name (1 to 63 letters, digits, '-' and '_'; case-insensitive)
    #[arg(value_name = "NAME")]
    name: Name,
    /// Subnet in CIDR format, at most one each for IPv4 and IPv6 (repeatable) [default: a free /24
    /// and /64 from the cluster's address pools, and more when the network is full]
    #[arg(long, value_name = "CIDR")]
    subnet: Vec<IpNet>,
    /// Allocate IPv4 addresses from a sub-range; services can still request addresses outside it
    /// [default: the whole subnet]
    #[arg(long, value_name = "CIDR", requires = "subnet")]
    ip_range: Option<Ipv4Net>,
    /// Reserve an IPv4 address for use outside the cluster, e.g. printer=10.1.2.9 (repeatable)
    #[arg(long, value_name = "NAME=ADDRESS", requires = "subnet")]
    aux_address: Vec<ReservedAddress>,
    /// Enable IPv6 (dual stack) [default: only with an IPv6 --subnet]
    #[arg(long, value_name = "BOOL", action = ArgAction::Set,
          num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    ipv6: Option<bool>,
    /// Restrict external access: a task attached only to internal networks has no outbound
    /// connectivity
    #[arg(long)]
    internal: bool,
    /// Enable manual container attachment
    #[arg(long)]
    attachable: bool,
    /// Add a label (repeatable)
    #[arg(long, value_name = "KEY=VALUE")]
    label: Vec<Label>,
    /// Driver to manage the network (only overlay is supported)
    #[arg(short, long, value_name = "DRIVER", default_value = OVERLAY)]
    driver: String,
    /// Set a driver option; encrypted=false disables encryption of traffic between nodes [default:
    /// encrypted=true]
    #[arg(short, long, value_name = "KEY=VALUE")]
    opt: Vec<String>,
}

const OVERLAY: &str = "overlay";

/// Options of `weft network inspect`.
#[derive(Debug, Args)]
pub(crate) struct InspectArgs {
    /// Network names, IDs or unique ID prefixes
    #[arg(required = true, value_name = "NETWORK")]
    targets: Vec<String>,
    #[command(flatten)]
    details: DetailArgs,
    #[command(flatten)]
    read: ReadArgs,
}

/// Options of `weft network update`.
#[derive(Debug, Args)]
#[command(after_help = "Example:\n  weft network update --subnet-add 10.1.8.0/22 backend")]
pub(crate) struct UpdateArgs {
    /// Network name, ID or unique ID prefix
    #[arg(value_name = "NETWORK")]
    target: String,
    /// Add an IPv4 subnet in CIDR format; it cannot be removed again (repeatable)
    #[arg(long, value_name = "CIDR", required = true)]
    subnet_add: Vec<IpNet>,
}

/// Options of `weft network rm`.
#[derive(Debug, Args)]
pub(crate) struct RmArgs {
    /// Network names, IDs or unique ID prefixes
    #[arg(required = true, value_name = "NETWORK")]
    targets: Vec<String>,
}

impl Row for NetworkRow {
    const FILTERS: &'static [FilterKey] = &[
        ("driver", &[]),
        ("id", &[]),
        ("label", &[]),
        ("name", &[]),
        ("scope", &["swarm", "global", "local"]),
        ("type", &["custom", "builtin"]),
    ];

    fn id(&self) -> &str {
        self.id.as_str()
    }

    fn attribute(&self, key: &str) -> Attribute<'_> {
        match key {
            "driver" => Attribute::Equal(vec![self.driver]),
            "id" => Attribute::Prefix(vec![self.id.as_str()]),
            "name" => Attribute::Contains(self.name.as_str()),
            "scope" => Attribute::Equal(vec!["swarm"]),
            "type" => Attribute::Equal(vec!["custom"]),
            _ => Attribute::Labels(&self.labels),
        }
    }

    fn expand(&mut self) {
        self.whole = true;
    }

    fn shown(&self) -> DisplayFields {
        vec![("Scope", "swarm".to_owned())]
    }
}

pub(super) async fn run(context: &CliContext, command: NetworkCommand) -> anyhow::Result<()> {
    match command {
        // Invalid options are rejected before a manager is contacted.
        NetworkCommand::Create(args) => create(context, spec(args)?).await,
        NetworkCommand::Ls(list) => {
            let client = context.connect().await?.with_read_options(list.read);
            let rows = render::rows(&fetch::networks(&client, "").await?);
            list.print(rows, render::table)
        }
        NetworkCommand::Inspect(args) => inspect(context, &args).await,
        NetworkCommand::Update(args) => update(context, args).await,
        NetworkCommand::Rm(args) => rm(context, args).await,
    }
}

/// Builds the network spec from the options.
fn spec(args: CreateArgs) -> anyhow::Result<wire::NetworkSpec> {
    if args.driver != OVERLAY {
        bail!("unsupported network driver {:?}: expected overlay", args.driver);
    }
    let mut encrypted = defaults::NETWORK_ENCRYPTED;
    for option in &args.opt {
        match option.split_once('=').unwrap_or((option, "true")) {
            ("encrypted", "false" | "0") => encrypted = false,
            // The manager checks that there are nodes that support it.
            ("encrypted", "true" | "1" | "") => encrypted = true,
            ("encrypted", value) => {
                bail!("invalid value {value:?} for encrypted: use true or false")
            }
            (key, _) => bail!("unknown option {key:?} for overlay networks: expected encrypted"),
        }
    }
    let (v4, v6): (Vec<IpNet>, Vec<IpNet>) =
        args.subnet.iter().partition(|net| net.addr().is_ipv4());
    for (family, subnets) in [("IPv4", &v4), ("IPv6", &v6)] {
        if let [first, second, ..] = subnets.as_slice() {
            bail!(
                "two {family} subnets given, {first} and {second}: a network has at most one of \
                 each address family"
            );
        }
    }
    let text = |subnets: &[IpNet]| subnets.first().map(IpNet::to_string).unwrap_or_default();
    Ok(wire::NetworkSpec {
        name: args.name.to_string(),
        labels: args.label.into_iter().map(Into::into).collect(),
        subnet: text(&v4),
        subnet6: text(&v6),
        ipv4_only: args.ipv6 == Some(false),
        default_ipv6: args.ipv6.is_none(),
        docker_json: String::new(),
        ip_range: args.ip_range.map_or_else(String::new, |range| range.to_string()),
        reserved: args.aux_address.into_iter().map(Into::into).collect(),
        internal: args.internal,
        attachable: args.attachable,
        encrypted,
    })
}

async fn create(context: &CliContext, spec: wire::NetworkSpec) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let request = wire::CreateNetworkRequest { spec: Some(spec), request_id: context.request_id() };
    let network = client.send(&request, Control::create_network).await?.network;
    output::text(&network.unwrap_or_default().id)
}

async fn inspect(context: &CliContext, args: &InspectArgs) -> anyhow::Result<()> {
    let client = context.connect().await?.with_read_options(args.read);
    let mut networks = Vec::new();
    let request = async |target: &String| fetch::networks(&client, target).await;
    let missing = each_together(&args.targets, request, |listed| {
        networks.extend(listed);
        Ok(())
    })
    .await;
    args.details.print(&networks, render::inspect)?;
    missing
}

async fn update(context: &CliContext, args: UpdateArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let add_subnets = args.subnet_add.iter().map(IpNet::to_string).collect();
    let request =
        wire::UpdateNetworkRequest { target: args.target, add_subnets, owned_by_stack: None };
    let network = client.send(&request, Control::update_network).await?.network;
    output::text(&network.unwrap_or_default().id)
}

async fn rm(context: &CliContext, args: RmArgs) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let remove = async |target: String| {
        // Remove by ID, so that a retry gets the same response.
        let found = fetch::networks(&client, &target).await?;
        let target = found.first().map_or(target, |found| found.id.to_string());
        let request = wire::RemoveNetworkRequest { target, request_id: context.request_id() };
        anyhow::Ok(client.send(&request, Control::remove_network).await?.network_id)
    };
    each_together(args.targets, remove, |id| output::text(&id)).await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_cli::Cli;
    use clap::Parser;

    fn parsed(line: &str) -> Result<wire::NetworkSpec, String> {
        let words = ["weft", "network", "create"].into_iter().chain(line.split(' '));
        let cli = Cli::try_parse_from(words).map_err(|error| error.to_string())?;
        let crate::command::Command::Network(NetworkCommand::Create(args)) = cli.command else {
            panic!("not network create");
        };
        spec(args).map_err(|error| error.to_string())
    }

    #[test]
    fn every_flag_reaches_the_spec() {
        let spec = parsed(
            "--subnet 10.1.2.0/24 --subnet fd00:1::/64 --ip-range 10.1.2.128/25 \
             --aux-address printer=10.1.2.9 --internal --attachable --label a=b --label c \
             --driver overlay --opt encrypted=false net-1",
        );
        let label =
            |key: &str, value: &str| wire::Label { key: key.to_owned(), value: value.to_owned() };
        assert_eq!(
            spec,
            Ok(wire::NetworkSpec {
                name: "net-1".to_owned(),
                labels: vec![label("a", "b"), label("c", "")],
                subnet: "10.1.2.0/24".to_owned(),
                subnet6: "fd00:1::/64".to_owned(),
                ipv4_only: false,
                default_ipv6: true,
                docker_json: String::new(),
                ip_range: "10.1.2.128/25".to_owned(),
                reserved: vec![wire::ReservedAddress {
                    name: "printer".to_owned(),
                    addr: "10.1.2.9".to_owned(),
                }],
                internal: true,
                attachable: true,
                encrypted: false,
            })
        );
    }

    #[test]
    fn the_last_encrypted_option_wins() {
        let encrypted = |line: &str| parsed(line).map(|spec| spec.encrypted);
        assert_eq!(encrypted("net"), Ok(defaults::NETWORK_ENCRYPTED));
        assert_eq!(encrypted("--opt encrypted net"), Ok(true));
        assert_eq!(encrypted("--opt encrypted= net"), Ok(true));
        assert_eq!(encrypted("-o encrypted=true -o encrypted=0 net"), Ok(false));
    }

    #[test]
    fn the_cluster_decides_about_ipv6_unless_the_flag_is_given() {
        let ipv6 = |line: &str| parsed(line).map(|spec| (!spec.ipv4_only, spec.default_ipv6));
        assert_eq!(ipv6("net"), Ok((true, true)));
        assert_eq!(ipv6("--ipv6 net"), Ok((true, false)));
        assert_eq!(ipv6("--ipv6=false net"), Ok((false, false)));
    }

    #[test]
    fn unsupported_options_are_rejected_by_name() {
        for (line, text) in [
            ("--opt encrypted=maybe net", "use true or false"),
            ("--opt mtu=9000 net", "unknown option \"mtu\""),
            ("--driver macvlan net", "unsupported network driver \"macvlan\""),
            ("--subnet 10.1.2.0/99 net", "--subnet"),
            ("--subnet 10.1.2.0/24 --subnet 10.1.3.0/24 net", "two IPv4 subnets"),
            ("--ip-range 10.1.2.0/25 net", "--subnet"),
            ("--subnet 10.1.2.0/24 --aux-address 10.1.2.9 net", "NAME=ADDRESS"),
            ("--subnet 10.1.2.0/24 --aux-address a=fd00::1 net", "invalid IPv4 address"),
            ("--bogus net", "--bogus"),
            ("my.net", "invalid name"),
        ] {
            let error = parsed(line).unwrap_err();
            assert!(error.contains(text), "{line}: {error}");
        }
    }
}
