//! Lists the ports that only some nodes serve, so that the others let their tasks connect there. Pure.

use crate::http_routing::cluster_of_router;
use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::spec::Protocol;
use weft_proto::task_state::TaskState;

/// Returns the host ports of a node's running tasks, and its HTTP ports as one of the ingress nodes.
/// A port that is published at some addresses only may be another program's at the rest.
pub fn of_node(view: &State, node: NodeId) -> BTreeSet<(Protocol, u16)> {
    let mut ports: BTreeSet<_> = view
        .tasks_of_node(node)
        .filter(|task| {
            !task.spec.host_ports.is_empty()
                && task.is_wanted()
                && task.status.state == TaskState::Running
        })
        .filter(|task| view.service(task.service).is_some_and(|it| it.takes_its_ports()))
        .flat_map(|task| &task.spec.host_ports)
        .filter(|port| port.address.is_none())
        .map(|port| (port.protocol, port.published))
        .collect();
    if view.has_ingress_nodes() && view.is_ingress_node(node) {
        let routes =
            cluster_of_router(view, node).is_some() && view.routed_services().next().is_some();
        if let Some(cluster) = view.cluster().filter(|_| routes) {
            let http = &cluster.settings.http;
            ports.extend([http.port, http.tls_port].map(|port| (Protocol::Tcp, port)));
        }
    }
    ports
}

/// Returns the node whose record lists the ports of all ingress nodes. Every node gets that record
/// again with each new port.
pub fn listing_node(view: &State) -> Option<NodeId> {
    view.ingress_nodes().next().filter(|_| view.has_ingress_nodes())
}

/// Returns the ports of the routing mesh, if this is the [`listing_node`].
pub fn of_mesh(view: &State, node: NodeId) -> BTreeSet<(Protocol, u16)> {
    if listing_node(view) != Some(node) {
        return BTreeSet::new();
    }
    view.services()
        .filter(|it| !it.ports.is_empty() && it.takes_its_ports())
        .flat_map(|it| &it.ports)
        .filter(|port| port.address.is_none())
        .filter_map(|port| Some((port.protocol, port.published?)))
        .collect()
}
