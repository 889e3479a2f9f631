//! `weft cluster update`.

use crate::cli_context::CliContext;
use crate::command::cluster::acme_settings::AcmeArgs;
use crate::command::cluster::autolock::AutolockArgs;
use crate::command::cluster::certificate_settings::CertificateArgs;
use crate::command::cluster::route_settings::RouteSettingsArgs;
use crate::conflict_retry::retry_on_conflict;
use crate::output;
use clap::{Args, ValueEnum};
use ipnet::IpNet;
use std::net::IpAddr;
use weft_client::{Client, Control};
use weft_proto::log_retention::LogRetention;
use weft_proto::object::HttpSettings;
use weft_proto::spec::Constraint;
use weft_proto::wire;

const CLOSED_ON_OTHER_NODES: &str = "nodes without the label weft.ingress=true serve no routes and no \
    ports of the routing mesh, not even at 127.0.0.1: point clients, and the names of images in a \
    registry at that address, to an ingress node";

// Headings in the help.
const SECURITY: &str = "Security options";
const TASKS: &str = "Deployment options";
const MESH: &str = "Routing mesh options";
const MONITORING: &str = "Log and metrics options";
const HTTPS: &str = "HTTPS options";
const HTTP: &str = "HTTP routing options";

/// Options of `weft cluster update`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true)]
pub(crate) struct UpdateArgs {
    /// Name of the cluster in notifications, deployments and the console; empty to remove it
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// URL of the console for links in notifications; empty for that of "weft console enable"
    #[arg(long, value_name = "URL")]
    console_url: Option<String>,
    /// Validity period for node certificates, from 1h to 2160h (90 days); shortening it renews all
    /// certificates
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis, help_heading = SECURITY)]
    cert_ttl: Option<u64>,
    /// Allow validity periods of a few seconds (only for testing Weft itself)
    #[arg(long, hide = true, requires = "cert_ttl")]
    development: bool,
    /// How long after its certificate expired a worker may renew it without a join token, up to 366d
    /// (90d in a new cluster)
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis, help_heading = SECURITY)]
    cert_grace_period: Option<u64>,
    /// How long the tasks of a node that is down wait for it before they are replaced, up to 24h (0s
    /// in a new cluster; the label weft.reschedule-delay sets it for one service)
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis, help_heading = TASKS)]
    reschedule_delay: Option<u64>,
    /// Encrypt routing mesh traffic between nodes; changing this breaks open connections through
    /// the mesh
    #[arg(long, value_name = "true|false", help_heading = MESH)]
    ingress_encrypted: Option<bool>,
    /// Nodes that serve published ports and HTTP routes (all in a new cluster)
    #[arg(long, value_enum, value_name = "NODES", help_heading = MESH)]
    ingress_nodes: Option<IngressNodesArg>,
    /// Add a range to the ingress pool, for more nodes and for nodes with over 241 tasks, e.g.
    /// 10.192.0.0/10; it may contain the present ranges (repeatable)
    #[arg(long, value_name = "CIDR", help_heading = MESH)]
    ingress_addr_pool_add: Vec<IpNet>,
    /// Remove an added range of the ingress pool that no node uses (repeatable)
    #[arg(long, value_name = "CIDR", help_heading = MESH)]
    ingress_addr_pool_rm: Vec<IpNet>,
    /// Let this address or subnet read the nodes' metrics, e.g. that of Prometheus (repeatable)
    #[arg(long, value_name = "CIDR", value_parser = network, help_heading = MONITORING)]
    metrics_client_add: Vec<IpNet>,
    /// Remove an address or subnet added with --metrics-client-add (repeatable)
    #[arg(long, value_name = "CIDR", value_parser = network, help_heading = MONITORING)]
    metrics_client_rm: Vec<IpNet>,
    #[command(flatten, next_help_heading = HTTPS)]
    certificates: CertificateArgs,
    /// Let all tasks connect to programs on all nodes, except those of stacks with limited users
    /// (off in a new cluster)
    #[arg(long, value_name = "true|false", help_heading = SECURITY)]
    node_access: Option<bool>,
    /// Pull each image from its registry once, and let the nodes pull it from the managers (off in a
    /// new cluster)
    #[arg(long, value_name = "true|false", help_heading = TASKS)]
    image_cache: Option<bool>,
    /// How long nodes keep the output of tasks (7d in a new cluster)
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis, help_heading = MONITORING)]
    log_max_age: Option<u64>,
    /// Output that each node keeps of one service (256M in a new cluster)
    #[arg(long, value_name = "BYTES", value_parser = weft_units::bytes, help_heading = MONITORING)]
    log_max_service_size: Option<u64>,
    /// Output that each node keeps of all services (2G in a new cluster)
    #[arg(long, value_name = "BYTES", value_parser = weft_units::bytes, help_heading = MONITORING)]
    log_max_node_size: Option<u64>,
    /// Accept passwords in the shared console; turning this off ends their sessions (on by default)
    #[arg(long, value_name = "true|false", help_heading = SECURITY)]
    passwords: Option<bool>,
    /// Number of releases to keep of each stack (10 in a new cluster)
    #[arg(long, value_name = "COUNT", help_heading = TASKS)]
    release_history: Option<u32>,
    /// How long the new tasks of a release must run before it has succeeded (15s in a new cluster)
    #[arg(long, value_name = "DURATION", value_parser = weft_units::millis, help_heading = TASKS)]
    release_monitor: Option<u64>,
    #[command(flatten, next_help_heading = HTTP)]
    http: HttpArgs,
    #[command(flatten, next_help_heading = HTTP)]
    routes: RouteSettingsArgs,
    #[command(flatten, next_help_heading = SECURITY)]
    autolock: AutolockArgs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum IngressNodesArg {
    /// Every node
    All,
    /// Nodes with the label weft.ingress=true
    Labeled,
}

/// HTTP routing options.
#[derive(Debug, Default, Args)]
struct HttpArgs {
    /// Port on which nodes serve HTTP routes (80 in a new cluster)
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    http_port: Option<u16>,
    /// Port on which nodes serve HTTPS routes (443 in a new cluster)
    #[arg(long, value_name = "PORT", value_parser = clap::value_parser!(u16).range(1..))]
    https_port: Option<u16>,
    /// Serve routes only on nodes that match this constraint, e.g. node.labels.edge==yes
    /// (repeatable)
    #[arg(long, value_name = "CONSTRAINT")]
    http_node_add: Vec<Constraint>,
    /// Remove a constraint added with --http-node-add (repeatable)
    #[arg(long, value_name = "CONSTRAINT")]
    http_node_rm: Vec<Constraint>,
    /// Trust the client address forwarded by a proxy at this address or in this subnet, e.g.
    /// 10.0.0.5 or 10.0.0.0/24 (repeatable)
    #[arg(long, value_name = "CIDR", value_parser = network)]
    http_trusted_proxy_add: Vec<IpNet>,
    /// Remove a trusted proxy address or subnet (repeatable)
    #[arg(long, value_name = "CIDR", value_parser = network)]
    http_trusted_proxy_rm: Vec<IpNet>,
    /// Log each request, including the client address, on the node that routes it
    #[arg(long, value_name = "true|false")]
    http_access_log: Option<bool>,
    #[command(flatten, next_help_heading = HTTPS)]
    acme: AcmeArgs,
}

impl HttpArgs {
    fn is_given(&self) -> bool {
        let lists = self.http_node_add.len() + self.http_node_rm.len();
        let proxies = self.http_trusted_proxy_add.len() + self.http_trusted_proxy_rm.len();
        let acme = self.acme.is_given();
        let ports = self.http_port.is_some() || self.https_port.is_some();
        lists + proxies > 0 || acme || ports || self.http_access_log.is_some()
    }

    /// Applies the options to `settings`. `root` is the content of the `--acme-root` file.
    fn apply(&self, settings: &mut HttpSettings, root: Option<&String>) {
        settings.port = self.http_port.unwrap_or(settings.port);
        settings.tls_port = self.https_port.unwrap_or(settings.tls_port);
        change(&mut settings.nodes, &self.http_node_add, &self.http_node_rm);
        change(
            &mut settings.trusted_proxies,
            &self.http_trusted_proxy_add,
            &self.http_trusted_proxy_rm,
        );
        settings.access_log = self.http_access_log.unwrap_or(settings.access_log);
        self.acme.apply(settings, root);
    }
}

/// Parses a subnet or a single IP address.
fn network(text: &str) -> Result<IpNet, String> {
    text.parse::<IpAddr>()
        .map(IpNet::from)
        .or_else(|_| text.parse::<IpNet>())
        .map_err(|_| "expected an address or a network, e.g. 10.0.0.5 or 10.0.0.0/24".to_owned())
}

/// Removes items from a list, then adds those that are not present.
fn change<T: Clone + PartialEq>(list: &mut Vec<T>, add: &[T], remove: &[T]) {
    list.retain(|item| !remove.contains(item));
    for item in add {
        if !list.contains(item) {
            list.push(item.clone());
        }
    }
}

/// Builds the request, or returns `None` if no option needs it. Autolock uses a separate RPC.
fn request(args: &UpdateArgs) -> Option<wire::UpdateClusterRequest> {
    let asked = args.cert_ttl.is_some()
        || args.name.is_some()
        || args.console_url.is_some()
        || args.ingress_encrypted.is_some()
        || args.ingress_nodes.is_some()
        || args.ingress_addr_pool_add.len() + args.ingress_addr_pool_rm.len() > 0
        || args.node_access.is_some()
        || args.image_cache.is_some()
        || log_retention(args).is_some()
        || args.cert_grace_period.is_some()
        || args.reschedule_delay.is_some()
        || args.passwords.is_some()
        || args.release_history.is_some()
        || args.release_monitor.is_some()
        || args.metrics_client_add.len() + args.metrics_client_rm.len() > 0;
    let texts = |networks: &[IpNet]| networks.iter().map(IpNet::to_string).collect();
    asked.then(|| wire::UpdateClusterRequest {
        name: args.name.clone(),
        console_url: args.console_url.clone(),
        metrics_clients_add: texts(&args.metrics_client_add),
        metrics_clients_rm: texts(&args.metrics_client_rm),
        certificate_ttl_ms: args.cert_ttl,
        development: args.development,
        ingress_encrypted: args.ingress_encrypted,
        labeled_ingress: args.ingress_nodes.map(|nodes| nodes == IngressNodesArg::Labeled),
        ingress_ranges_add: texts(&args.ingress_addr_pool_add),
        ingress_ranges_rm: texts(&args.ingress_addr_pool_rm),
        node_access: args.node_access,
        image_cache: args.image_cache,
        log_retention: log_retention(args),
        certificate_grace_ms: args.cert_grace_period,
        reschedule_delay_ms: args.reschedule_delay,
        passwords: args.passwords,
        release_history: args.release_history,
        release_monitor_ms: args.release_monitor,
        ..wire::UpdateClusterRequest::default()
    })
}

fn log_retention(args: &UpdateArgs) -> Option<wire::LogRetention> {
    LogRetention {
        max_age_ms: args.log_max_age,
        service_bytes: args.log_max_service_size,
        node_bytes: args.log_max_node_size,
    }
    .to_wire()
}

async fn update(
    context: &CliContext,
    client: &Client,
    request: wire::UpdateClusterRequest,
) -> anyhow::Result<()> {
    let request = wire::UpdateClusterRequest { request_id: context.request_id(), ..request };
    output::warnings(&client.send(&request, Control::update_cluster).await?.warnings);
    Ok(())
}

/// Names a new cluster.
pub(super) async fn set_name(context: &CliContext, name: String) -> anyhow::Result<()> {
    let client = context.connect().await?;
    let request = wire::UpdateClusterRequest { name: Some(name), ..Default::default() };
    update(context, &client, request).await
}

/// Applies the HTTP routing options to the cluster's current settings.
async fn update_http(context: &CliContext, client: &Client, args: &HttpArgs) -> anyhow::Result<()> {
    let root = args.acme.read_root()?;
    retry_on_conflict(async || {
        let request = wire::GetClusterRequest::default();
        let cluster = client.read(&request, Control::get_cluster).await?;
        let settings = cluster.settings.unwrap_or_default().http;
        let mut settings = HttpSettings::try_from(settings.unwrap_or_default())?;
        args.apply(&mut settings, root.as_ref());
        let request = wire::UpdateClusterRequest {
            http: Some((&settings).into()),
            version: cluster.meta.unwrap_or_default().version,
            ..wire::UpdateClusterRequest::default()
        };
        update(context, client, request).await
    })
    .await
}

pub(super) async fn run(context: &CliContext, args: &UpdateArgs) -> anyhow::Result<()> {
    let request = request(args);
    let certificates = args.certificates.update()?;
    let routes = args.routes.change()?;
    if request.is_some() || args.http.is_given() || certificates.is_some() || routes.is_some() {
        let client = context.connect().await?;
        if routes.is_some() {
            let request = wire::UpdateClusterRequest { routes, ..Default::default() };
            update(context, &client, request).await?;
        }
        if let Some(request) = request {
            update(context, &client, request).await?;
        }
        if !args.ingress_addr_pool_add.is_empty() {
            eprintln!(
                "Note: nodes in an added range send HTTP requests to tasks from there. Add it \
                 wherever applications trust the ingress pool as their proxy."
            );
        }
        if args.ingress_nodes == Some(IngressNodesArg::Labeled) {
            output::warnings(&[CLOSED_ON_OTHER_NODES.to_owned()]);
        }
        if args.http.is_given() {
            update_http(context, &client, &args.http).await?;
        }
        if certificates.is_some() {
            let request = wire::UpdateClusterRequest { certificates, ..Default::default() };
            update(context, &client, request).await?;
        }
        output::text("The cluster was updated.")?;
    }
    match args.autolock.apply(context).await? {
        Some(messages) => output::text(&messages),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trusted_proxy_is_an_address_or_a_network() {
        assert_eq!(network("10.0.0.5"), Ok("10.0.0.5/32".parse().unwrap()));
        assert_eq!(network("fd00::/8"), Ok("fd00::/8".parse().unwrap()));
        assert!(network("proxy").unwrap_err().starts_with("expected"));
    }

    #[test]
    fn http_options_change_only_their_own_settings() {
        let before = HttpSettings {
            nodes: vec!["node.role==worker".parse().unwrap()],
            acme_email: Some("ops@example.com".to_owned()),
            ..HttpSettings::default()
        };
        let mut settings = before.clone();
        HttpArgs::default().apply(&mut settings, None);
        assert_eq!(settings, before);
        assert!(!HttpArgs::default().is_given());

        let edge: Constraint = "node.labels.edge==yes".parse().unwrap();
        let args = HttpArgs {
            http_port: Some(8080),
            http_node_add: vec![edge.clone(), edge.clone()],
            http_node_rm: before.nodes.clone(),
            http_access_log: Some(false),
            acme: AcmeArgs { acme_email: Some(String::new()), ..AcmeArgs::default() },
            ..HttpArgs::default()
        };
        args.apply(&mut settings, Some(&"PEM".to_owned()));
        let expected = HttpSettings {
            port: 8080,
            nodes: vec![edge],
            acme_root: Some("PEM".to_owned()),
            access_log: false,
            ..HttpSettings::default()
        };
        assert_eq!(settings, expected);
        assert!(args.is_given());
    }
}
