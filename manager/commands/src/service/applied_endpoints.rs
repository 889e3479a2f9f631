//! Finds nodes whose kernel has not yet applied the latest endpoints of a service.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::lookup;
use crate::service::left_out_nodes;
use std::collections::BTreeMap;
use weft_core::caller::Scope;
use weft_core::network::drain::TrafficSources;
use weft_core::network::left_ports::LeftPorts;
use weft_core::orchestrator;
use weft_core::store::State;
use weft_proto::object::{Node, NodeCondition, NodeState, Service, abbreviate_names};
use weft_proto::{NodeId, wire};

/// Lists the nodes that are behind. `applied` is the revision that each node's kernel has applied.
///
/// # Errors
/// The service is unknown, or a node leaves one of its ports to another program, so that waiting is
/// pointless.
pub fn behind(
    state: &State,
    scope: &Scope,
    target: &str,
    applied: &BTreeMap<NodeId, u64>,
) -> Result<wire::GetProgrammedResponse, ApiError> {
    let service = lookup::service(state, scope, target)?;
    if let Some(left) = LeftPorts::find(state, &service) {
        let refusal = ErrorKind::FailedPrecondition.with(left.to_string());
        return Err(ApiError::Subject(Box::new(refusal)));
    }
    let mut response = lagging(state, &service, applied);
    response.absent_tasks = left_out_nodes::wanted_tasks(state, &service);
    response.warnings.extend(left_out_nodes::warnings(state, &service));
    if let Some(failure) = left_out_nodes::failure(state, &service) {
        response.failure = failure;
    }
    Ok(response)
}

/// The same, whatever has become of the service's ports. A node that is out of sync is not waited for,
/// since that may last for any time.
pub(crate) fn lagging(
    state: &State,
    service: &Service,
    applied: &BTreeMap<NodeId, u64>,
) -> wire::GetProgrammedResponse {
    let audience = TrafficSources::new(state, applied);
    let tasks = state.tasks_of_service(service.id).filter(|task| task.is_wanted());
    // Use the newer revision: that of the service, with its ports and addresses, or that of the
    // task.
    let behind =
        audience.behind(tasks.map(|task| (&**task, task.meta.version.max(service.meta.version))));
    let nodes = behind.iter().filter_map(|id| state.node(*id)).map(|node| &**node);
    let (stuck, behind): (Vec<&Node>, Vec<&Node>) =
        nodes.partition(|node| node.has(NodeCondition::OutOfSync));
    let mut response = wire::GetProgrammedResponse {
        behind_node_ids: behind.iter().map(|node| node.id.to_string()).collect(),
        behind_hostnames: behind.iter().map(|node| node.description.hostname.clone()).collect(),
        ..wire::GetProgrammedResponse::default()
    };
    if !stuck.is_empty() {
        let text = format!(
            "load balancing for {} is not updated on {}, where changes are not applied: \"weft \
             status\" says why",
            service.spec.name,
            abbreviate_names(stuck.iter().map(|node| node.description.hostname.as_str()))
        );
        if service.ports.is_empty() || has_working_ingress(state) {
            response.warnings.push(text);
        } else {
            response.failure = text;
        }
    }
    if let Some(error) = network_error(state, service) {
        response.failure = error;
    }
    response
}

/// Checks whether any node will serve new published ports, and lead them to new tasks.
fn has_working_ingress(state: &State) -> bool {
    let mut nodes = state.publishing_nodes().filter_map(|id| state.node(id));
    nodes.any(|node| node.status.state == NodeState::Ready && !node.has(NodeCondition::OutOfSync))
}

/// Describes a current task that runs, but whose network its node keeps failing to set up.
fn network_error(state: &State, service: &Service) -> Option<String> {
    let mut current = orchestrator::running_tasks(state, service.id)
        .filter(|task| task.spec == service.spec.task);
    current.find_map(|task| {
        let node = &state.node(task.node?)?.description;
        let error = node.errors.iter().find(|error| error.task == Some(task.id))?;
        Some(format!(
            "{} runs, but {} cannot set up its network: {}",
            task.name(),
            node.hostname,
            error.reason
        ))
    })
}
