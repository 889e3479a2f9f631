//! Runs the DNS resolver of a task.

use crate::dns::{DnsServer, DnsTable, Forwarding, Outside, TaskNames, Upstreams, bind_in};
use crate::error::NetworkError;
use crate::node_networks::TaskNet;
use std::net::IpAddr;
use std::sync::Arc;
use weft_kernel::netns::Netns;

/// DNS resolver of a task, which runs until it is dropped.
#[derive(Debug)]
pub struct Resolver {
    server: DnsServer,
    names: Arc<DnsTable>,
    resolves_external: bool,
    /// The task's custom upstream resolvers, which never change; `None` for those of the node.
    own: Option<Arc<Upstreams>>,
    standalone: bool,
    /// The resolvers that the task names, if other tasks may join its namespace.
    shared: Option<Vec<IpAddr>>,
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
        let own = (!net.dns_servers.is_empty())
            .then(|| Arc::new(Upstreams::of_task(net.dns_servers.clone(), &names, netns.clone())));
        let shared = net.shared.then(|| net.dns_servers.clone());
        let inside =
            |servers| Arc::new(Upstreams::of_shared_network(servers, upstreams, netns.clone()));
        let own = shared.clone().map(inside).or(own);
        let engine = || Arc::new(Upstreams::of_engine(netns.clone()));
        let own = net.standalone.then(engine).or(own);
        let to = own.as_ref().unwrap_or(upstreams);
        let server = DnsServer::start(sockets, names, forwarding(net, to))
            .map_err(|cause| NetworkError::Resolver { of: of(), cause })?;
        Ok(Self {
            server,
            names: Arc::clone(&net.services.names),
            resolves_external: net.resolves_external,
            own,
            standalone: net.standalone,
            shared,
        })
    }

    /// Replaces the names and the forwarding.
    pub fn update(&mut self, net: &TaskNet, upstreams: &Arc<Upstreams>) {
        // Comparing the contents would take every task as long as building them took once.
        let same = Arc::ptr_eq(&self.names, &net.services.names);
        if same && self.resolves_external == net.resolves_external {
            return;
        }
        let names = Arc::clone(&net.services.names);
        let to = self.own.as_ref().unwrap_or(upstreams);
        self.server.handle().update(names, forwarding(net, to));
        self.names = Arc::clone(&net.services.names);
        self.resolves_external = net.resolves_external;
    }

    /// Returns a snapshot of its DNS data.
    pub fn names(&self) -> TaskNames {
        let outside = match &self.own {
            _ if self.standalone => Outside::Engine,
            _ if !self.resolves_external => Outside::Nobody,
            Some(own) => {
                self.shared.clone().map_or_else(|| Outside::Own(own.servers()), Outside::Shared)
            }
            None => Outside::Node,
        };
        let table = Arc::clone(&self.names);
        TaskNames { table, outside }
    }
}

fn forwarding(net: &TaskNet, upstreams: &Arc<Upstreams>) -> Forwarding {
    if net.resolves_external { Forwarding::To(Arc::clone(upstreams)) } else { Forwarding::Denied }
}
