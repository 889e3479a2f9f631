//! Runs the DNS resolver of a task.

use super::gateway::GatewayPlan;
use crate::dns::{DnsServer, DnsTable, Forwarding, Outside, TaskNames, Upstreams, bind_in};
use crate::error::NetworkError;
use crate::node_networks::TaskNet;
use std::sync::Arc;
use weft_kernel::netns::Netns;

/// DNS resolver of a task, which runs until it is dropped.
#[derive(Debug)]
pub struct Resolver {
    server: DnsServer,
    names: Arc<DnsTable>,
    resolves_external: bool,
    /// Where it resolves external names while it may, which never changes.
    outside: Outside,
    /// How it forwards them there.
    forwarding: Forwarding,
}

impl Resolver {
    /// Binds its sockets in the task's namespace and starts serving.
    ///
    /// # Errors
    /// Fails if the sockets cannot be bound, for instance while an earlier resolver is still
    /// shutting down.
    pub fn start(
        netns: &Netns,
        net: &TaskNet,
        upstreams: &Arc<Upstreams>,
    ) -> Result<Self, NetworkError> {
        let of = || format!("task {}", net.id);
        let sockets =
            bind_in(netns).map_err(|cause| NetworkError::ResolverSockets { of: of(), cause })?;
        let names = Arc::clone(&net.services.names);
        let outside = outside(net);
        let forwarding = outside.forwarding(&names, upstreams, netns);
        let server = DnsServer::start(sockets, Arc::clone(&names), permitted(net, &forwarding))
            .map_err(|cause| NetworkError::Resolver { of: of(), cause })?;
        Ok(Self { server, names, resolves_external: net.resolves_external, outside, forwarding })
    }

    /// Replaces the names and the forwarding.
    pub fn update(&mut self, net: &TaskNet) {
        // Comparing the contents would take every task as long as building them took once.
        let same = Arc::ptr_eq(&self.names, &net.services.names);
        if same && self.resolves_external == net.resolves_external {
            return;
        }
        let names = Arc::clone(&net.services.names);
        self.server.handle().update(names, permitted(net, &self.forwarding));
        self.names = Arc::clone(&net.services.names);
        self.resolves_external = net.resolves_external;
    }

    /// Returns a snapshot of its DNS data.
    pub fn names(&self) -> TaskNames {
        let outside = if self.resolves_external { self.outside.clone() } else { Outside::Nobody };
        let table = Arc::clone(&self.names);
        TaskNames { table, outside }
    }
}

fn outside(net: &TaskNet) -> Outside {
    let servers = net.dns_servers.clone();
    if net.standalone {
        Outside::Engine
    } else if net.own_firewall {
        let has_ipv6 = net.gateway.as_ref().is_some_and(GatewayPlan::has_ipv6);
        Outside::Routed { servers, has_ipv6 }
    } else if servers.is_empty() {
        Outside::Node
    } else {
        Outside::Own(servers)
    }
}

fn permitted(net: &TaskNet, forwarding: &Forwarding) -> Forwarding {
    if net.resolves_external { forwarding.clone() } else { Forwarding::Denied }
}
