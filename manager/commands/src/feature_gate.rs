//! Rejects actions that need a feature which some node's release does not support yet. What a request
//! stores needs no call here: [`compat::check_changes`] sees it.

use crate::error::ApiError;
use std::sync::Arc;
use weft_core::compat;
use weft_core::compat::TooNew;
use weft_core::store::State;
use weft_proto::Role;
use weft_proto::feature::Needs;
use weft_proto::object::{Feature, Node, Task};
use weft_proto::requirement::Requirement;
use weft_proto::spec::ServiceSpec;

/// Checks that all nodes that need a feature support it.
pub fn check(state: &State, feature: Feature) -> Result<(), ApiError> {
    Ok(compat::check(state, feature)?)
}

/// Ignores the start interval of a health check while an older manager does, so that the files that
/// have one still deploy.
pub(crate) fn drop_start_interval_if_unsupported(state: &State, spec: &mut ServiceSpec) {
    if state.manager_without(Feature::StartInterval).is_some()
        && let Some(check) = &mut spec.task.health
    {
        check.start_interval = None;
    }
}

/// Checks whether a node reports on its data, and applies choices between copies.
pub(crate) fn reports_data(node: &Node) -> bool {
    node.description.features.contains(&Feature::DataIdentity)
}

/// Checks whether a node deletes the data of removed volumes.
pub(crate) fn deletes_volumes(node: &Node) -> bool {
    node.description.features.contains(&Feature::Volumes)
}

/// Returns a manager that does not support HTTP routing.
pub(crate) fn manager_without_routing(state: &State) -> Option<&Arc<Node>> {
    state.manager_without(Feature::HttpRouting)
}

/// Checks that the node of a task supports `weft exec`, `weft cp` and `weft forward`.
pub fn check_access(state: &State, task: &Task, node: &Arc<Node>) -> Result<(), ApiError> {
    if node.description.features.contains(&Feature::Access) {
        return Ok(());
    }
    // An older manager does not record the features of its agents, so the node itself may be up to
    // date.
    let (what, older) = match state.manager_without(Feature::Access) {
        Some(manager) => ("manager", manager),
        None => ("its node", node),
    };
    Err(ApiError::NotRunning(format!(
        "{} cannot be reached: {what} {} runs an older release, which does not support this \
         request: upgrade it",
        task.name(),
        older.description.hostname
    )))
}

/// Checks that a node supports every feature in use before it becomes a manager.
pub(crate) fn check_promotion(state: &State, node: &Node) -> Result<(), ApiError> {
    match state.missing_feature(&node.description.features, Role::Manager) {
        Some(feature) => {
            Err(TooNew::new(Requirement::of(feature).on(Needs::Managers), node).into())
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;

    #[test]
    fn a_node_is_not_promoted_while_it_would_drop_something() {
        let mut service = fixture::service(1, 1);
        let mut old = fixture::node(1);
        old.description.features.remove(&Feature::PreferNear);
        assert!(check_promotion(&fixture::state(vec![service.clone().into()]), &old).is_ok());
        service.spec.prefer = weft_proto::spec::Prefer::Node;
        assert!(check_promotion(&fixture::state(vec![service.into()]), &old).is_err());
    }
}
