//! Lists the ports that only some nodes serve, so that the others let their tasks connect there. Pure.

use crate::http_routing::cluster_of_router;
use crate::store::State;
use std::collections::BTreeSet;
use weft_proto::NodeId;
use weft_proto::spec::Protocol;
use weft_proto::task_state::TaskState;

/// Returns the host ports of a node's running tasks, and what it serves as one of the ingress nodes.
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
        let mesh = view.services().filter(|it| it.takes_its_ports()).flat_map(|it| &it.ports);
        ports.extend(
            mesh.filter(|port| port.address.is_none())
                .filter_map(|port| Some((port.protocol, port.published?))),
        );
        let routes =
            cluster_of_router(view, node).is_some() && view.routed_services().next().is_some();
        if let Some(cluster) = view.cluster().filter(|_| routes) {
            let http = &cluster.settings.http;
            ports.extend([http.port, http.tls_port].map(|port| (Protocol::Tcp, port)));
        }
    }
    ports
}
