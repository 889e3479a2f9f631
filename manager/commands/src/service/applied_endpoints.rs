//! Finds nodes whose kernel has not yet applied the latest endpoints of a service.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::lookup;
use std::collections::BTreeMap;
use weft_core::caller::Scope;
use weft_core::network::drain::TrafficSources;
use weft_core::network::left_ports::LeftPorts;
use weft_core::store::State;
use weft_proto::object::Service;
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
    Ok(lagging(state, &service, applied))
}

/// The same, whatever has become of the service's ports.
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
    let nodes = behind.iter().filter_map(|id| state.node(*id));
    wire::GetProgrammedResponse {
        behind_node_ids: behind.iter().map(ToString::to_string).collect(),
        behind_hostnames: nodes.map(|node| node.description.hostname.clone()).collect(),
        shown: None,
    }
}
