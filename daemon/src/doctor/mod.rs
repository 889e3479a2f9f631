//! `weft doctor`: checks a node for current and imminent problems.
//!
//! Each module checks one subject: it observes the node, then grades the result in a pure function.
//! Nothing is changed on the node; features are probed in temporary namespaces and files. No daemon
//! is needed: checks that depend on a daemon or a cluster are skipped without one.

mod backups;
mod certificate;
mod certificate_grace;
mod daemon;
mod disk;
mod firewall;
mod ingress_capacity;
mod ingress_pool;
mod kernel;
mod kernel_settings;
mod managers;
mod nat;
mod path_mtu;
mod peers;
mod ports;
mod problems;
mod quorum;
mod upgrade;

use crate::node::{NodeFile, Paths};
use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use weft_client::{Client, Unreachable};
use weft_proto::error_chain::error_chain;
use weft_proto::finding::{Finding, Findings};
use weft_proto::time::Timestamp;
use weft_proto::{defaults, wire};
use weft_worker_network::host_network::HostNetwork;

/// Facts about a node that all checks start from.
#[derive(Debug)]
pub(crate) struct NodeFacts {
    /// Directories of the daemon.
    pub(crate) paths: Paths,
    /// Connection to the daemon, or the error.
    pub(crate) daemon: Result<Client, Unreachable>,
    /// The daemon's description of the node, or the error.
    pub(crate) info: Result<wire::InfoResponse, String>,
    /// Current time.
    pub(crate) now: Timestamp,
}

impl NodeFacts {
    /// Collects the facts from the daemon at `socket`. The state directory is `state_dir` if given,
    /// else the one that the daemon reports.
    pub(crate) async fn collect(
        socket: &Path,
        state_dir: Option<PathBuf>,
        now: Timestamp,
    ) -> NodeFacts {
        let daemon = Client::connect(socket).await;
        let info = match &daemon {
            Ok(client) => info(client).await,
            Err(reason) => Err(reason.to_string()),
        };
        let run_dir = socket.parent().unwrap_or(Path::new(defaults::RUN_DIR));
        let paths = Paths {
            state_dir: state_dir.unwrap_or_else(|| reported_state_dir(info.as_ref().ok())),
            run_dir: run_dir.to_owned(),
        };
        NodeFacts { paths, daemon, info, now }
    }
}

/// State directory that the daemon reports; the default without a daemon.
fn reported_state_dir(info: Option<&wire::InfoResponse>) -> PathBuf {
    info.map_or(defaults::STATE_DIR, |info| info.state_dir.as_str()).into()
}

/// Runs all checks, in the order of their dependencies.
pub(crate) async fn run_checks(facts: &NodeFacts) -> Findings {
    let paths = &facts.paths;
    let file = NodeFile::load(&paths.node_file());
    let member = !matches!(file, Ok(None));
    let file = file.ok().flatten();
    let mut found = vec![daemon::evaluate(&facts.info, member)];
    let info = facts.info.as_ref().ok();
    found.extend(kernel::evaluate(&kernel::observe(paths, info).await));
    found.extend(kernel_settings::check());
    let data_ports = ports::data(info);
    let control_port = ports::control(file.as_ref());
    let holders = ports::observe(control_port, data_ports);
    found.push(ports::evaluate(control_port, data_ports, &holders, ports::Role::of(info)));
    found.extend(disk::evaluate(&disk::observe(&paths.state_dir)));
    if let Some(file) = &file {
        found.push(certificate::evaluate(certificate::observe(paths), facts.now));
        // A daemon that has just started knows no managers yet.
        let known = info.map(|info| addresses(&info.manager_addrs));
        let managers =
            known.filter(|known| !known.is_empty()).unwrap_or_else(|| file.managers.clone());
        let network = info.and_then(|info| info.network.as_ref());
        let mut aliases = nat::manager_aliases(network);
        if file.advertise_addr.ip() != file.data_addr {
            let own = SocketAddr::new(file.data_addr, file.advertise_addr.port());
            aliases.insert(file.advertise_addr, own);
        }
        let responses = managers::probe(paths, &managers, &aliases).await;
        found.extend(managers::evaluate(&responses));
        let mut others: BTreeSet<IpAddr> = managers.iter().map(SocketAddr::ip).collect();
        if let Ok(client) = &facts.daemon {
            let (port, down) = (data_ports.wireguard, peers::nodes_down(client).await);
            found.extend(info.and_then(|info| peers::evaluate(info, port, down.as_ref())));
            found.extend(quorum::observe(client).await.map(quorum::evaluate));
            found.extend(certificate_grace::check(client).await);
            found.extend(ingress_capacity::check(client).await);
            found.extend(backups::evaluate(&backups::observe(client, info).await, facts.now));
            if info.is_some_and(|info| info.state == "manager") {
                found.extend(problems::check(client).await);
                found.extend(upgrade::check(client).await);
            }
            others.extend(path_mtu::nodes(client).await);
        }
        others.remove(&file.data_addr);
        others.remove(&file.advertise_addr.ip());
        let (others, tunneled) = (&others - &nat::addresses(network), nat::unrelayed(network));
        found.extend(path_mtu::check(&paths.run_dir, file.data_addr, &others, &tunneled).await);
    }
    found.extend(check_host_network(info, file.as_ref()).await);
    // The daemon monitors the engine and reports its status.
    let containers = info.and_then(|info| info.containers.clone());
    found.extend(containers.and_then(|found| found.try_into().ok()));
    found.extend(weft_worker::http_router::findings(&paths.run_dir));
    Findings(found)
}

/// Checks the machine's firewall and routes against what the node needs.
async fn check_host_network(
    info: Option<&wire::InfoResponse>,
    file: Option<&NodeFile>,
) -> Vec<Finding> {
    let host = match HostNetwork::read().await {
        Ok(host) => host,
        Err(error) => {
            let says = format!("cannot read the routes: {}", error_chain(&error));
            return vec![Finding::warning("firewall", says, "")];
        }
    };
    let network = info.and_then(|info| info.network.as_ref());
    let control_port = ports::control(file);
    let managers = info.map(|info| addresses(&info.manager_addrs)).unwrap_or_default();
    let managers = managers.iter().map(SocketAddr::ip).collect();
    let needs = firewall::Needs::of(control_port, managers, ports::data(info), network);
    let mut found = firewall::check(&host, &needs).await;
    found.extend(network.and_then(|network| ingress_pool::evaluate(&host, network)));
    found
}

async fn info(client: &Client) -> Result<wire::InfoResponse, String> {
    Ok(client
        .local()
        .info(wire::InfoRequest {})
        .await
        .map_err(|status| format!("the daemon is not responding: {}", status.message()))?
        .into_inner())
}

fn addresses(texts: &[String]) -> Vec<SocketAddr> {
    texts.iter().filter_map(|text| text.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_directory_comes_from_the_daemon_or_the_default() {
        let messages = |dir: &str| {
            reported_state_dir(Some(&wire::InfoResponse {
                state_dir: dir.to_owned(),
                ..wire::InfoResponse::default()
            }))
        };
        let usual = PathBuf::from(defaults::STATE_DIR);
        assert_eq!(messages("/srv/weft"), PathBuf::from("/srv/weft"));
        assert_eq!(reported_state_dir(None), usual);
    }
}
