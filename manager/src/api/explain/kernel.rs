//! Compares a node's kernel state (load balancing, routes, tunnels) with the desired state.

use crate::api::explain::backends::Backend;
use crate::api::explain::diagnose::Facts;
use std::collections::BTreeSet;
use weft_core::store::State;
use weft_proto::finding::Finding;
use weft_proto::object::{DataPorts, NodeCondition, PeerPath};
use weft_proto::trace::{NetworkPath, ProbeResult, Trace};
use weft_proto::{NodeId, trace};

/// Checks that each virtual IP balances to the backends that take connections, and to no others.
pub(super) fn check_balancers(
    facts: &Facts<'_>,
    trace: &Trace,
    backends: &[Backend],
) -> Vec<Finding> {
    trace
        .balancers
        .iter()
        .map(|balancer| check_balancer(facts, trace, balancer, backends))
        .collect()
}

fn check_balancer(
    facts: &Facts<'_>,
    trace: &Trace,
    balancer: &trace::LoadBalancer,
    backends: &[Backend],
) -> Finding {
    let (host, addr) = (facts.host(), balancer.addr);
    if !balancer.intact {
        let message = format!(
            "the rules on {host} that balance {addr} for {} are missing or were changed",
            facts.source.name()
        );
        return Finding::problem("balancer", message, restore_hint(host));
    }
    // A task without an address of this family is not one of its backends.
    let supported = |one: &&Backend| one.addrs.iter().any(|own| own.is_ipv4() == addr.is_ipv4());
    let backends: Vec<&Backend> = backends.iter().filter(supported).collect();
    let expected = LoadBalancer {
        host,
        by: balancer.by.to_string(),
        from: addr.to_string(),
        applied: trace.applied,
        ways: &trace.ways,
    };
    expected.compare(&backends, |one| one.addrs.iter().any(|own| balancer.to.contains(own)))
}

/// Describes one load balancer.
#[derive(Debug)]
pub(super) struct LoadBalancer<'a> {
    /// Host name of its node.
    pub(super) host: &'a str,
    /// Implementation: IPVS or nftables.
    pub(super) by: String,
    /// Virtual IP or published port that it balances.
    pub(super) from: String,
    /// Revision that the node's kernel has applied.
    pub(super) applied: u64,
    /// Network paths to the backends.
    pub(super) ways: &'a [NetworkPath],
}

impl LoadBalancer<'_> {
    /// Compares the backends that do `get` connections with those that should.
    pub(super) fn compare(&self, backends: &[&Backend], get: impl Fn(&Backend) -> bool) -> Finding {
        let LoadBalancer { host, by, from, applied, ways: paths } = self;
        // The node ejects unresponsive backends on its own. The path check reports that.
        let silent =
            |one: &Backend| paths_to(paths, one).any(|path| path.reached == ProbeResult::Silent);
        let (taking, others): (Vec<&Backend>, Vec<_>) =
            backends.iter().partition(|one| one.out.is_none());
        let missing: Vec<_> = taking.into_iter().filter(|one| !get(one) && !silent(one)).collect();
        let surplus: Vec<_> = others.into_iter().filter(|one| get(one)).collect();
        let names = |backends: &[&Backend]| {
            let names: Vec<String> = backends.iter().map(|one| one.task.name()).collect();
            names.join(", ")
        };
        if missing.iter().any(|one| one.task.meta.version <= *applied) {
            let message = format!(
                "{by} on {host} sends nothing from {from} to {}, although it should",
                names(&missing)
            );
            return Finding::problem("balancer", message, restore_hint(host));
        }
        let late = |message: String| {
            let message = format!(
                "{message}: {host} is at revision {applied} and has not applied the \
                                change yet"
            );
            Finding::warning("balancer", message, "try again in a moment")
        };
        if !missing.is_empty() {
            return late(format!("{by} sends nothing to {} yet", names(&missing)));
        }
        if !surplus.is_empty() {
            return late(format!("{by} still sends to {}", names(&surplus)));
        }
        let count = backends.iter().filter(|one| get(one)).count();
        let message = match count {
            1 => format!("{by} on {host} sends {from} to 1 task"),
            _ => format!("{by} on {host} balances {from} over {count} tasks"),
        };
        Finding::ok("balancer", message)
    }
}

/// Checks the network path to each backend, including a connection attempt.
pub(super) fn check_paths(facts: &Facts<'_>, trace: &Trace, backends: &[Backend]) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut good = BTreeSet::new();
    let mut without_ipv6 = BTreeSet::new();
    let (host, port) = (facts.host(), facts.query.port);
    let data = facts.state.data_ports();
    for backend in backends.iter().filter(|one| one.out.is_none()) {
        let paths: Vec<&NetworkPath> = paths_to(&trace.ways, backend).collect();
        let responses = paths.iter().any(|path| path.reached == ProbeResult::Answers);
        let only_ipv4 = |path: &NetworkPath| {
            responses
                && path.to.is_ipv6()
                && path.lacks.is_empty()
                && path.reached == ProbeResult::Refuses
        };
        let fault = paths.iter().find_map(|path| {
            if only_ipv4(path) {
                without_ipv6.insert(backend.task.name());
                return None;
            }
            missing_parts("way", host, path, backend)
                .or_else(|| connect_failure(data, host, port, path, backend))
                .or_else(|| lost_large_packets(host, path, backend))
        });
        match fault {
            Some(fault) => found.push(fault),
            None if paths.is_empty() => {}
            None => _ = good.insert(backend.task.name()),
        }
    }
    if !good.is_empty() {
        let names = join_names(good);
        let message = match port {
            Some(port) => format!("connected to port {port} of {names}"),
            None => format!("packets go to {names} and back"),
        };
        found.push(Finding::ok("way", message));
    }
    if let (Some(port), false) = (port, without_ipv6.is_empty()) {
        let message = format!(
            "{} listens on port {port} over IPv4 only: IPv6 connections are refused, and most \
             clients fall back to IPv4",
            join_names(without_ipv6)
        );
        let remedy = "make the program listen on ::, which accepts both";
        found.push(Finding::warning("port", message, remedy));
    }
    found
}

/// Joins names with commas.
pub(super) fn join_names(names: BTreeSet<String>) -> String {
    let names: Vec<String> = names.into_iter().collect();
    names.join(", ")
}

/// Selects the paths to one backend: one per IP family.
pub(super) fn paths_to<'a>(
    paths: &'a [NetworkPath],
    backend: &Backend,
) -> impl Iterator<Item = &'a NetworkPath> {
    paths.iter().filter(|path| backend.is_at(&path.to))
}

/// Reports the parts of a path that the kernel of `host` lacks; `about` names the hop.
pub(super) fn missing_parts(
    about: &str,
    host: &str,
    path: &NetworkPath,
    backend: &Backend,
) -> Option<Finding> {
    if path.lacks.is_empty() {
        return None;
    }
    let lacks: Vec<String> = path.lacks.iter().map(ToString::to_string).collect();
    let message = format!(
        "the kernel of {host} lacks parts of the path to {} on {} ({}): {}",
        backend.task.name(),
        backend.hostname,
        path.to,
        lacks.join(", ")
    );
    Some(Finding::problem(about, message, restore_hint(host)))
}

/// Reports why a connection attempt from `host` failed.
pub(super) fn connect_failure(
    data: DataPorts,
    host: &str,
    port: Option<u16>,
    path: &NetworkPath,
    backend: &Backend,
) -> Option<Finding> {
    let (task, there) = (backend.task.name(), &backend.hostname);
    match path.reached {
        ProbeResult::Answers => None,
        ProbeResult::Refuses => {
            let port = port?;
            let service = &backend.task.service_name;
            Some(Finding::problem(
                "port",
                format!("{task} is reachable, but does not listen on port {port}"),
                format!(
                    "check which port and address its program listens on: \"weft service logs \
                     {service}\""
                ),
            ))
        }
        ProbeResult::Unsent => Some(Finding::problem(
            "way",
            format!("{host} cannot send anything to {task} ({})", path.to),
            restore_hint(host),
        )),
        ProbeResult::Silent => {
            let is_encrypted = path.tunnel.is_some_and(|tunnel| tunnel.epoch.is_some());
            if is_encrypted && let Some(found) = unreachable_node(data, backend) {
                return Some(found);
            }
            let across_nat = backend.between.as_ref().filter(|between| between.may_cross_nat());
            let remedy = match (path.tunnel, across_nat) {
                (None, _) => format!(
                    "both are on {host}: check the firewall rules of other programs \
                                 there"
                ),
                (Some(_), Some(between)) if is_encrypted => {
                    format!("check that {there} is up; {}", between.problem.remedy(data.wireguard))
                }
                (Some(_), Some(_)) => format!(
                    "there may be NAT between {host} and {there}, which only encrypted networks \
                     cross: use one, or keep the tasks on one side"
                ),
                (Some(_), None) => {
                    let port = if is_encrypted { data.wireguard } else { data.vxlan };
                    format!(
                        "check that {there} is up, and that {port}/udp is open between {host} and \
                         {there} in both directions"
                    )
                }
            };
            let message = format!("nothing comes back from {task} on {there} ({})", path.to);
            Some(Finding::problem("way", message, remedy))
        }
    }
}

/// Reports a path on which connections open, and then hang.
pub(super) fn lost_large_packets(
    host: &str,
    path: &NetworkPath,
    backend: &Backend,
) -> Option<Finding> {
    let (task, there, mtu) = (backend.task.name(), &backend.hostname, path.mtu);
    (path.full_size_passes == Some(false)).then(|| {
        Finding::problem(
            "way",
            format!("small packets reach {task} on {there}, but those of {mtu} bytes are lost"),
            format!("the MTU between {host} and {there} is smaller than that of their links: \"weft doctor\" on {host} measures it"),
        )
    })
}

/// Warns of the conditions of the node `from`, and of the nodes of its backends.
pub(super) fn node_conditions(
    state: &State,
    from: Option<NodeId>,
    backends: &[Backend],
) -> Vec<Finding> {
    let taking = backends.iter().filter(|one| one.out.is_none()).filter_map(|one| one.task.node);
    let nodes: BTreeSet<NodeId> = taking.chain(from).collect();
    let mut found = Vec::new();
    for node in nodes.into_iter().filter_map(|id| state.node(id)) {
        let host = &node.description.hostname;
        // Those of disks and managers affect no connection.
        let conditions = [
            NodeCondition::EngineUnresponsive,
            NodeCondition::Isolated,
            NodeCondition::ForwardingOff,
        ];
        for condition in conditions.into_iter().filter(|condition| node.has(*condition)) {
            let message = format!("{host} {}", condition.summary());
            found.push(Finding::warning("node", message, condition.remedy(host)));
        }
    }
    found
}

/// Lists the backends on nodes that the caller's node has last reported as unreachable. This stands
/// in for the connection attempts if that node does not respond.
pub(super) fn reported_unreachable(data: DataPorts, backends: &[Backend]) -> Vec<Finding> {
    let taking = backends.iter().filter(|one| one.out.is_none());
    taking.filter_map(|one| unreachable_node(data, one)).collect()
}

fn unreachable_node(data: DataPorts, backend: &Backend) -> Option<Finding> {
    let problem = &backend.between.as_ref().filter(|between| between.is_unreachable())?.problem;
    let (task, port) = (backend.task.name(), data.wireguard);
    let message = format!(
        "nothing comes back from {task} on {}: {} on {port}/udp",
        backend.hostname,
        problem.summary()
    );
    Some(Finding::problem("way", message, problem.remedy(port)))
}

/// Suggests how to restore missing kernel state.
pub(super) fn restore_hint(host: &str) -> String {
    format!(
        "the daemon on {host} restores it at its next check, or immediately when restarted \
         (systemctl restart weft), which interrupts neither tasks nor connections"
    )
}

/// Describes the path to a backend: local or tunneled, encrypted or not, its MTU, and how the
/// tunnel gets to its node.
pub(super) fn describe_path(paths: &[NetworkPath], backend: &Backend) -> String {
    let between = backend.between.as_ref();
    let Some(path) = paths_to(paths, backend).next() else {
        // "Direct" may only be assumed, and nothing has tested it.
        let reported = between.filter(|between| between.path != Some(PeerPath::Direct));
        return reported.and_then(|between| between.description.clone()).unwrap_or_default();
    };
    let mtu = path.mtu;
    match path.tunnel {
        None => format!("on the same node, packets of {mtu} bytes"),
        Some(tunnel) => {
            let clear = "in clear text".to_owned();
            let how = tunnel.epoch.map_or(clear, |epoch| format!("encrypted, key {epoch}"));
            let size = match path.full_size_passes {
                Some(true) => format!("packets of {mtu} bytes"),
                Some(false) | None => format!("MTU {mtu}"),
            };
            let text = format!("{how}, by {}, {size}", tunnel.node_addr);
            // The connection attempt is more recent than the node's report.
            let answers = matches!(path.reached, ProbeResult::Answers | ProbeResult::Refuses);
            between
                .filter(|between| tunnel.epoch.is_some() && !(answers && between.is_unreachable()))
                .and_then(|between| between.description.as_ref())
                .map_or_else(|| text.clone(), |route| format!("{text}, {route}"))
        }
    }
}
