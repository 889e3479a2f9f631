//! Finds that no node serves published ports and HTTP routes, or that some do not serve a port.

use crate::network::left_ports::{LeftPorts, leaving_nodes};
use crate::problems::Problem;
use crate::problems::problem::{object, service_ref, stack};
use crate::store::State;
use weft_proto::problem::ObjectKind;

pub(super) fn problem(state: &State) -> Option<Problem> {
    if !state.has_ingress_nodes() || state.ready_ingress_nodes().next().is_some() {
        return None;
    }
    let affected: Vec<_> = state
        .services()
        .filter(|it| {
            let is_routed = !it.stopped && state.service_routes(it.id).is_some();
            is_routed || (it.takes_its_ports() && !it.ports.is_empty())
        })
        .collect();
    let cluster = state.cluster()?;
    let about = object(ObjectKind::Cluster, cluster.id, cluster.display_name());
    let problem = Problem::new("no-ingress-node", about, "No ingress node is ready")
        .critical_if(!affected.is_empty())
        .because(["Only nodes with the label weft.ingress=true serve published ports and routes."])
        .remedy(
            "Start such a node, or label another.",
            "weft node update --label-add weft.ingress=true NODE",
        )
        .of_stacks(affected.iter().filter_map(|service| stack(&service.spec.labels)));
    Some(problem)
}

/// Returns a problem for each service with a port that a node leaves to another program.
pub(super) fn left_ports(state: &State) -> Vec<Problem> {
    let nodes = leaving_nodes(state);
    if nodes.is_empty() {
        return Vec::new();
    }
    let of_service = state.services().filter_map(|service| {
        let left = LeftPorts::among(&nodes, service)?;
        let about = service_ref(service);
        let problem = Problem::new("port-in-use", about, &format!("Published {}", left.what()))
            .warning()
            .because(["Clients that connect there reach that program."])
            .remedy(&format!("Either {}.", LeftPorts::remedy()), "")
            .of_stacks(stack(&service.spec.labels));
        Some(problem)
    });
    of_service.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{cluster, cluster_with_ingress_nodes, ingress_node, node, state};
    use weft_proto::object::{Node, NodeState};

    #[test]
    fn a_cluster_without_a_ready_ingress_node_has_a_problem() {
        let has_problem = |only: Node| {
            problem(&state(vec![cluster_with_ingress_nodes().into(), only.into()])).is_some()
        };
        let mut down = ingress_node(1);
        down.status.state = NodeState::Down;
        assert_eq!([node(1), down, ingress_node(1)].map(has_problem), [true, true, false]);
        assert!(problem(&state(vec![cluster().into(), node(1).into()])).is_none());
    }
}
