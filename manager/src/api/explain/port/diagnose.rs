//! Diagnoses a connection from outside to a published port, hop by hop.

use super::{NodeTraces, Published, is_external, router};
use crate::api::explain::backends::Backend;
use crate::api::explain::diagnose::{check_backends, is_problem, row, stale_warning};
use crate::api::explain::kernel::{
    LoadBalancer, connect_failure, join_names, lost_large_packets, missing_parts, node_conditions,
    paths_to, reported_unreachable, restore_hint,
};
use crate::api::explain::resolve::ResolvedTarget;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use weft_core::store::State;
use weft_proto::finding::Finding;
use weft_proto::object::{Node, NodeState, abbreviate_names};
use weft_proto::spec::{Availability, Protocol};
use weft_proto::trace::{NetworkPath, PortQuery, PortTrace};
use weft_proto::wire::explain_response::Backend as Row;

/// Collects everything that the diagnosis is based on.
#[derive(Debug)]
pub(super) struct Facts<'a> {
    pub(super) state: &'a State,
    /// Node that the client connects to.
    pub(super) node: &'a Node,
    /// Address that the client connects to, if the request names one.
    pub(super) at: Option<IpAddr>,
    /// Requested port.
    pub(super) query: PortQuery,
    /// Service that publishes the port.
    pub(super) published: Option<Published>,
    /// Tasks behind the port.
    pub(super) backends: Vec<Backend>,
    /// Findings of the nodes about their own kernels.
    pub(super) seen: NodeTraces,
    /// True while the managers have no leader: the state may be stale.
    pub(super) leaderless: bool,
}

impl Facts<'_> {
    pub(super) fn host(&self) -> &str {
        &self.node.description.hostname
    }

    /// Formats the port, such as `8000/tcp`.
    pub(super) fn port(&self) -> String {
        format!("{}/{}", self.query.port, self.query.protocol)
    }

    /// Returns the findings of the node that the client connects to.
    pub(super) fn entry_trace(&self) -> Option<&PortTrace> {
        self.seen.get(&self.node.id)?.as_ref().ok()
    }
}

/// Checks the hops in the order in which the connection passes them, up to the first broken one,
/// and lists the backends.
pub(super) fn diagnose(facts: &Facts<'_>) -> (Vec<Finding>, Vec<Row>) {
    let paths = facts.entry_trace().map_or([].as_slice(), |front| &front.ways);
    let rows = facts.backends.iter().map(|backend| row(backend, paths)).collect();
    let mut found: Vec<Finding> = stale_warning(facts.leaderless).into_iter().collect();
    if let Some(of_router) = router::diagnose(facts) {
        found.extend(check_node(facts));
        if !found.iter().any(is_problem) {
            found.extend(of_router);
        }
        return (found, rows);
    }
    for hop in [check_node, check_published, check_firewall, check_tasks, check_balancer] {
        let finding = hop(facts);
        let stops = finding.as_ref().is_some_and(is_problem);
        found.extend(finding);
        if stops {
            return (found, rows);
        }
    }
    found.extend(check_paths(facts));
    found.extend(node_conditions(facts.state, Some(facts.node.id), &facts.backends));
    (found, rows)
}

/// Checks that the node is up, and that its kernel has applied the latest changes.
fn check_node(facts: &Facts<'_>) -> Option<Finding> {
    let host = facts.host();
    let see = format!("see its log on {host}: journalctl -u weft");
    let warning = |message: String, remedy: String| Some(Finding::warning("node", message, remedy));
    if facts.node.status.state == NodeState::Down {
        return Some(Finding::problem(
            "node",
            format!("{host} is down"),
            if facts.state.has_ingress_nodes() {
                "connect to another node that has the label weft.ingress=true"
            } else {
                "connect to another node: each of them serves every published port"
            },
        ));
    }
    let front = match facts.seen.get(&facts.node.id)? {
        Ok(front) => front,
        Err(reason) => {
            return warning(
                format!(
                    "{host} did not report its kernel state: {reason}. The rest is based on what the \
                     managers know"
                ),
                format!("check that the daemon is running on {host}: journalctl -u weft"),
            );
        }
    };
    let at = front.applied;
    let newest = facts.published.as_ref().map_or(0, |port| {
        facts
            .backends
            .iter()
            .map(|one| one.task.meta.version)
            .chain([port.service.meta.version])
            .max()
            .unwrap_or(0)
    });
    if facts.node.spec.availability == Availability::Drain {
        return warning(
            format!(
                "{host} is drained: it still serves the port, but reports to load balancers on \
                 /readyz that it is not ready"
            ),
            format!("weft node update --availability active {host}"),
        );
    }
    if at < newest {
        let message =
            format!("the kernel of {host} is at revision {at}, and the port changed at {newest}");
        return warning(message, format!("if this persists, {see}"));
    }
    let message = format!("{host} is up, and its kernel is at revision {at}");
    Some(Finding::ok("node", message))
}

/// Returns a problem if the node is not among those that serve published ports and routes.
pub(super) fn check_ingress_node(facts: &Facts<'_>) -> Option<Finding> {
    if facts.state.is_ingress_node(facts.node.id) {
        return None;
    }
    let (host, port) = (facts.host(), facts.port());
    let ready: Vec<&str> =
        facts.state.ready_ingress_nodes().map(|node| node.description.hostname.as_str()).collect();
    let mut remedy = format!("weft node update --label-add weft.ingress=true {host}");
    if !ready.is_empty() {
        remedy = format!("connect to one ({}), or run: {remedy}", abbreviate_names(ready));
    }
    let message = format!("only ingress nodes serve {port}, and {host} is not one");
    Some(Finding::problem("published", message, remedy))
}

/// Checks that a service publishes the port, at this address.
fn check_published(facts: &Facts<'_>) -> Option<Finding> {
    let (port, number) = (facts.port(), facts.query.port);
    let Some(Published { service, target, address, host_mode }) = &facts.published else {
        let by = |protocol| PortQuery { protocol, ..facts.query };
        let other = Protocol::ALL.into_iter().find_map(|protocol| {
            let other = Published::of(facts.state, facts.node, &by(protocol))?;
            Some((protocol, other))
        });
        let (message, remedy) = match other {
            Some((protocol, other)) => (
                format!(
                    "no service publishes {port}: {} publishes {number}/{protocol}",
                    other.service.spec.name
                ),
                format!("ask for {}:{number}/{protocol}", facts.host()),
            ),
            None => (
                format!("no service publishes {port}"),
                format!("weft service update --publish-add {number}:PORT SERVICE"),
            ),
        };
        return Some(Finding::problem("published", message, remedy));
    };
    let name = &service.spec.name;
    if !*host_mode && let Some(problem) = check_ingress_node(facts) {
        return Some(problem);
    }
    let message = if *host_mode {
        format!("{port} leads to port {target} of the task of {name} on the same node")
    } else {
        let node = if facts.state.has_ingress_nodes() { "ingress node" } else { "node" };
        format!("{port} leads to port {target} of the tasks of {name}, on every {node}")
    };
    let Some(address) = address else {
        return Some(Finding::ok("published", message));
    };
    let message = format!("{message}, at addresses in {address} only");
    // Clients from outside never connect to a loopback address.
    let passed_by = match facts.at {
        // NAT delivers what is sent to its external address to the node's own.
        Some(at) if is_external(facts.node, at) => !address.contains(&facts.node.data_addr),
        Some(at) => !address.contains(&at),
        None => address.addr().is_loopback(),
    };
    Some(if passed_by {
        Finding::problem(
            "published",
            message,
            format!(
                "connect to {} at such an address, or publish the port without one",
                facts.host()
            ),
        )
    } else {
        Finding::ok("published", message)
    })
}

/// Checks that no other program's firewall drops forwarded packets.
fn check_firewall(facts: &Facts<'_>) -> Option<Finding> {
    let host = facts.host();
    Some(match &facts.entry_trace()?.dropped_by {
        Some(by) => Finding::problem(
            "firewall",
            format!("{by} on {host} drops packets from outside for tasks"),
            format!(
                "if that is not intended, remove the rule that drops them, which may be in a chain that this \
                 one calls, such as DOCKER-USER; if only its default policy does, \"weft doctor\" on {host} shows how to allow the traffic"
            ),
        ),
        None => Finding::ok(
            "firewall",
            format!("no other program on {host} drops packets from outside for tasks"),
        ),
    })
}

/// Checks that at least one backend takes new connections.
fn check_tasks(facts: &Facts<'_>) -> Option<Finding> {
    let port = facts.published.as_ref()?;
    let name = &port.service.spec.name;
    if port.host_mode && facts.backends.is_empty() {
        return Some(Finding::problem(
            "backends",
            format!(
                "no task of {name} is on {}, and in mode host nodes do not forward to others",
                facts.host()
            ),
            format!("connect to a node that has one: \"weft service ps {name}\""),
        ));
    }
    let service = ResolvedTarget::Service(Arc::clone(&port.service));
    Some(check_backends(&service, &facts.backends))
}

/// Checks that the node balances the port to the right backends.
fn check_balancer(facts: &Facts<'_>) -> Option<Finding> {
    let (host, front) = (facts.host(), facts.entry_trace()?);
    if !front.intact {
        let message = format!(
            "the rules on {host} that forward ports to tasks are missing or were \
                            changed"
        );
        return Some(Finding::problem("balancer", message, restore_hint(host)));
    }
    let balancer = LoadBalancer {
        host,
        by: "nftables".to_owned(),
        from: facts.port(),
        applied: front.applied,
        ways: &front.ways,
    };
    let backends: Vec<&Backend> = facts.backends.iter().collect();
    Some(balancer.compare(&backends, |one| front.to.iter().any(|to| one.is_at(&to.ip()))))
}

/// Checks the path to each backend, the routing mesh on its node, and that its program listens.
fn check_paths(facts: &Facts<'_>) -> Vec<Finding> {
    let (Some(front), Some(port)) = (facts.entry_trace(), &facts.published) else {
        return reported_unreachable(facts.state.data_ports(), &facts.backends);
    };
    let mut found = Vec::new();
    let (mut good, mut nodes) = (BTreeSet::new(), BTreeSet::new());
    for backend in facts.backends.iter().filter(|one| one.out.is_none()) {
        // The check of the balancer has reported a backend that the node does not know yet.
        let Some(path) = paths_to(&front.ways, backend).next() else {
            continue;
        };
        match fault(facts, path, port.target, backend) {
            Some(fault) => found.push(fault),
            None => {
                good.insert(backend.task.name());
                nodes.insert(backend.hostname.clone());
            }
        }
    }
    if !good.is_empty() {
        let (host, nodes, good) = (facts.host(), join_names(nodes), join_names(good));
        let protocol = facts.query.protocol;
        found.extend([
            Finding::ok("way", format!("packets go from {host} to {good} and back")),
            Finding::ok("mesh", format!("the routing mesh forwards to the tasks on {nodes}")),
            Finding::ok("port", format!("{good}: listening on {}/{protocol}", port.target)),
        ]);
    }
    found
}

/// Returns the first fault on the path to a backend. Findings of its own node come before failed
/// attempts of the entry node, since they are closer to the cause.
fn fault(facts: &Facts<'_>, path: &NetworkPath, target: u16, backend: &Backend) -> Option<Finding> {
    let (host, data) = (facts.host(), facts.state.data_ports());
    if path.tunnel.is_none() {
        return missing_parts("mesh", host, path, backend)
            .or_else(|| connect_failure(data, host, Some(target), path, backend));
    }
    let there = backend
        .task
        .node
        .and_then(|node| facts.seen.get(&node))
        .and_then(|seen| seen.as_ref().ok())
        .and_then(|seen| paths_to(&seen.ways, backend).next());
    missing_parts("way", host, path, backend)
        .or_else(|| missing_parts("mesh", &backend.hostname, there?, backend))
        .or_else(|| connect_failure(data, &backend.hostname, Some(target), there?, backend))
        .or_else(|| connect_failure(data, host, Some(target), path, backend))
        .or_else(|| lost_large_packets(host, path, backend))
}
