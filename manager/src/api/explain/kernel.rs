//! Compares a node's kernel state (load balancing, routes, tunnels) with the desired state.

use crate::api::explain::backends::Backend;
use crate::api::explain::diagnose::Facts;
use std::collections::BTreeSet;
use weft_proto::finding::Finding;
use weft_proto::object::DataPorts;
use weft_proto::trace;
use weft_proto::trace::{NetworkPath, ProbeResult, Trace};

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
        let says = format!(
            "the rules on {host} that balance {addr} for {} are missing or were changed",
            facts.asking.name()
        );
        return Finding::problem("balancer", says, restore_hint(host));
    }
    // A task without an address of this family is not one of its backends.
    let able = |one: &&Backend| one.addrs.iter().any(|own| own.is_ipv4() == addr.is_ipv4());
    let backends: Vec<&Backend> = backends.iter().filter(able).collect();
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
        let LoadBalancer { host, by, from, applied, ways } = self;
        // The node ejects unresponsive backends on its own. The path check reports that.
        let silent =
            |one: &Backend| paths_to(ways, one).any(|way| way.reached == ProbeResult::Silent);
        let (taking, others): (Vec<&Backend>, Vec<_>) =
            backends.iter().partition(|one| one.out.is_none());
        let missing: Vec<_> = taking.into_iter().filter(|one| !get(one) && !silent(one)).collect();
        let surplus: Vec<_> = others.into_iter().filter(|one| get(one)).collect();
        let names = |backends: &[&Backend]| {
            let names: Vec<String> = backends.iter().map(|one| one.task.name()).collect();
            names.join(", ")
        };
        if missing.iter().any(|one| one.task.meta.version <= *applied) {
            let says = format!(
                "{by} on {host} sends nothing from {from} to {}, although it should",
                names(&missing)
            );
            return Finding::problem("balancer", says, restore_hint(host));
        }
        let late = |says: String| {
            let says = format!(
                "{says}: {host} is at revision {applied} and has not applied the \
                                change yet"
            );
            Finding::warning("balancer", says, "try again in a moment")
        };
        if !missing.is_empty() {
            return late(format!("{by} sends nothing to {} yet", names(&missing)));
        }
        if !surplus.is_empty() {
            return late(format!("{by} still sends to {}", names(&surplus)));
        }
        let count = backends.iter().filter(|one| get(one)).count();
        let says = match count {
            1 => format!("{by} on {host} sends {from} to 1 task"),
            _ => format!("{by} on {host} balances {from} over {count} tasks"),
        };
        Finding::ok("balancer", says)
    }
}

/// Checks the network path to each backend, including a connection attempt.
pub(super) fn check_paths(facts: &Facts<'_>, trace: &Trace, backends: &[Backend]) -> Vec<Finding> {
    let mut found = Vec::new();
    let mut good = BTreeSet::new();
    let mut without_ipv6 = BTreeSet::new();
    let (host, port) = (facts.host(), facts.order.port);
    let data = facts.state.data_ports();
    for backend in backends.iter().filter(|one| one.out.is_none()) {
        let ways: Vec<&NetworkPath> = paths_to(&trace.ways, backend).collect();
        let answers = ways.iter().any(|way| way.reached == ProbeResult::Answers);
        let only_ipv4 = |way: &NetworkPath| {
            answers
                && way.to.is_ipv6()
                && way.lacks.is_empty()
                && way.reached == ProbeResult::Refuses
        };
        let fault = ways.iter().find_map(|way| {
            if only_ipv4(way) {
                without_ipv6.insert(backend.task.name());
                return None;
            }
            missing_parts("way", host, way, backend)
                .or_else(|| connect_failure(data, host, port, way, backend))
        });
        match fault {
            Some(fault) => found.push(fault),
            None if ways.is_empty() => {}
            None => _ = good.insert(backend.task.name()),
        }
    }
    if !good.is_empty() {
        let names = join_names(good);
        let says = match port {
            Some(port) => format!("connected to port {port} of {names}"),
            None => format!("packets go to {names} and back"),
        };
        found.push(Finding::ok("way", says));
    }
    if let (Some(port), false) = (port, without_ipv6.is_empty()) {
        let says = format!(
            "{} listens on port {port} over IPv4 only: IPv6 connections are refused, and most \
             clients fall back to IPv4",
            join_names(without_ipv6)
        );
        let remedy = "make the program listen on ::, which accepts both";
        found.push(Finding::warning("port", says, remedy));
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
    ways: &'a [NetworkPath],
    backend: &Backend,
) -> impl Iterator<Item = &'a NetworkPath> {
    ways.iter().filter(|way| backend.is_at(&way.to))
}

/// Reports the parts of a path that the kernel of `host` lacks; `about` names the hop.
pub(super) fn missing_parts(
    about: &str,
    host: &str,
    way: &NetworkPath,
    backend: &Backend,
) -> Option<Finding> {
    if way.lacks.is_empty() {
        return None;
    }
    let lacks: Vec<String> = way.lacks.iter().map(ToString::to_string).collect();
    let says = format!(
        "the kernel of {host} lacks parts of the path to {} on {} ({}): {}",
        backend.task.name(),
        backend.hostname,
        way.to,
        lacks.join(", ")
    );
    Some(Finding::problem(about, says, restore_hint(host)))
}

/// Reports why a connection attempt from `host` failed.
pub(super) fn connect_failure(
    data: DataPorts,
    host: &str,
    port: Option<u16>,
    way: &NetworkPath,
    backend: &Backend,
) -> Option<Finding> {
    let (task, there) = (backend.task.name(), &backend.hostname);
    match way.reached {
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
            format!("{host} cannot send anything to {task} ({})", way.to),
            restore_hint(host),
        )),
        ProbeResult::Silent => {
            let remedy = match way.tunnel {
                None => format!(
                    "both are on {host}: check the firewall rules of other programs \
                                 there"
                ),
                Some(tunnel) => {
                    let port = match tunnel.epoch {
                        Some(_) => data.wireguard,
                        None => data.vxlan,
                    };
                    format!(
                        "check that {there} is up, and that {port}/udp is open between {host} and \
                         {there} in both directions"
                    )
                }
            };
            let says = format!("nothing comes back from {task} on {there} ({})", way.to);
            Some(Finding::problem("way", says, remedy))
        }
    }
}

/// Suggests how to restore missing kernel state.
pub(super) fn restore_hint(host: &str) -> String {
    format!(
        "the daemon on {host} restores it at its next check, or immediately when restarted \
         (systemctl restart weft), which interrupts neither tasks nor connections"
    )
}

/// Describes the path to a backend: local or tunneled, encrypted or not, and its MTU.
pub(super) fn describe_path(ways: &[NetworkPath], backend: &Backend) -> String {
    let Some(way) = paths_to(ways, backend).next() else {
        return String::new();
    };
    let mtu = way.mtu;
    match way.tunnel {
        None => format!("on the same node, packets of {mtu} bytes"),
        Some(tunnel) => {
            let clear = "in clear text".to_owned();
            let how = tunnel.epoch.map_or(clear, |epoch| format!("encrypted, key {epoch}"));
            format!("{how}, by {}, packets of {mtu} bytes", tunnel.node_addr)
        }
    }
}
