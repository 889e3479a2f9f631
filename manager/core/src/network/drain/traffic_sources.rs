//! Finds the nodes that may send traffic to a task, and how far each has programmed its kernel.

use crate::http_routing;
use crate::http_routing::ServiceCluster;
use crate::store::State;
use std::collections::{BTreeMap, BTreeSet};
use weft_proto::object::{NodeState, Task};
use weft_proto::{NetworkId, NodeId, ServiceId};

/// Nodes that send to tasks, by network, by published port or by HTTP route. Cached, since a thousand tasks on one
/// network have the same sources.
#[derive(Debug)]
pub struct TrafficSources<'a> {
    state: &'a State,
    applied: &'a BTreeMap<NodeId, u64>,
    with_away: bool,
    of_network: BTreeMap<NetworkId, Slowest>,
    of_ports: Option<Slowest>,
    of_routes: BTreeMap<ServiceCluster, Slowest>,
}

/// Lowest revision of some nodes, and the node that has it; `None` if there are none.
type Slowest = Option<(u64, NodeId)>;

impl<'a> TrafficSources<'a> {
    /// `applied` is the last revision that each node reported as programmed into its kernel.
    pub fn new(state: &'a State, applied: &'a BTreeMap<NodeId, u64>) -> Self {
        TrafficSources {
            state,
            applied,
            with_away: false,
            of_network: BTreeMap::new(),
            of_ports: None,
            of_routes: BTreeMap::new(),
        }
    }

    /// Also counts the nodes whose daemon is away. Their kernels and routers keep sending.
    #[must_use]
    pub fn with_away(self) -> Self {
        TrafficSources { with_away: true, ..self }
    }

    /// Returns the lowest revision among the nodes that send to a task, and that node. Only ready
    /// nodes count: a node that is down or whose daemon is away cannot be waited for, and one that
    /// never connected sends nothing. Nodes that have not reported to a new leader yet stay ready
    /// during its grace period, so they are waited for.
    pub fn slowest(&mut self, task: &Task) -> Option<(u64, NodeId)> {
        let slowest = task
            .addresses
            .keys()
            .map(|id| self.on_network(*id))
            .collect::<Vec<_>>()
            .into_iter()
            .flatten()
            .min();
        let ports = self.answers_for(task.service).then(|| self.on_ingress_nodes());
        let routes: Vec<Slowest> = http_routing::clusters_of(self.state, task.service)
            .into_iter()
            .map(|cluster| self.on_edges(cluster))
            .collect();
        let routes = routes.into_iter().flatten();
        slowest.into_iter().chain(ports.flatten()).chain(routes).min()
    }

    /// Returns the nodes that send to one of these tasks and have not reached the revision next to
    /// it. Looks at the nodes once for each network and service, not for each task.
    pub fn behind<'t>(&self, tasks: impl IntoIterator<Item = (&'t Task, u64)>) -> BTreeSet<NodeId> {
        let (mut networks, mut services) = (BTreeMap::new(), BTreeMap::new());
        for (task, revision) in tasks {
            let raise = |newest: &mut u64| *newest = revision.max(*newest);
            raise(services.entry(task.service).or_default());
            task.addresses.keys().for_each(|id| raise(networks.entry(*id).or_default()));
        }
        let mut senders: Vec<(NodeId, u64)> = Vec::new();
        for (network, revision) in networks {
            senders.extend(nodes_on(self.state, network).into_iter().map(|id| (id, revision)));
        }
        for (service, revision) in services {
            let all = self.answers_for(service).then(|| self.state.publishing_nodes());
            let clusters = http_routing::clusters_of(self.state, service);
            let routers = clusters.iter().flat_map(|of| http_routing::router_nodes(self.state, of));
            senders.extend(all.into_iter().flatten().chain(routers).map(|id| (id, revision)));
        }
        let late =
            |(id, revision): &(NodeId, u64)| self.progress(*id).is_some_and(|at| at < *revision);
        senders.into_iter().filter(late).map(|(id, _)| id).collect()
    }

    /// Returns true if the service has published ports, which every ingress node serves.
    fn answers_for(&self, service: ServiceId) -> bool {
        let service = self.state.service(service);
        service.is_some_and(|service| !service.ports.is_empty())
    }

    fn on_network(&mut self, network: NetworkId) -> Slowest {
        if let Some(known) = self.of_network.get(&network) {
            return *known;
        }
        let nodes = nodes_on(self.state, network);
        let slowest = self.slowest_of(nodes.into_iter());
        self.of_network.insert(network, slowest);
        slowest
    }

    fn on_edges(&mut self, cluster: ServiceCluster) -> Slowest {
        if let Some(known) = self.of_routes.get(&cluster) {
            return *known;
        }
        let slowest = self.slowest_of(http_routing::router_nodes(self.state, &cluster));
        self.of_routes.insert(cluster, slowest);
        slowest
    }

    fn on_ingress_nodes(&mut self) -> Slowest {
        if let Some(known) = self.of_ports {
            return known;
        }
        let slowest = self.slowest_of(self.state.publishing_nodes());
        self.of_ports = Some(slowest);
        slowest
    }

    fn slowest_of(&self, nodes: impl Iterator<Item = NodeId>) -> Slowest {
        nodes.filter_map(|id| Some((self.progress(id)?, id))).min()
    }

    /// Returns the node's revision; `None` if it is not waited for.
    fn progress(&self, id: NodeId) -> Option<u64> {
        let node = self.state.node(id)?;
        let applied = self.applied.get(&id).copied().unwrap_or(0);
        (node.status.state == NodeState::Ready && (self.with_away || !node.is_away()))
            .then_some(applied)
    }
}

/// Returns the nodes with tasks on a network: all that can send to others there.
fn nodes_on(state: &State, network: NetworkId) -> BTreeSet<NodeId> {
    let tasks = state.tasks_of_network(network);
    tasks.filter_map(|task| task.node).collect()
}
