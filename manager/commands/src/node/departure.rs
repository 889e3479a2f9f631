//! Decides whether a node may leave the cluster, and what is lost with it.

use crate::error::ApiError;
use crate::error_kind::ErrorKind;
use crate::node::obstacles;
use weft_core::membership::quorum::{self, Managers};
use weft_core::store::State;
use weft_core::transaction::Decision;
use weft_core::volumes;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::object::Node;

/// Removes a node at its own request. The outcome is the warnings about lost data.
pub fn plan_departure(
    state: &State,
    id: NodeId,
    force: bool,
    members: &Managers,
) -> Result<Decision<Vec<String>>, ApiError> {
    let (mut changes, mut warnings) = (Vec::new(), Vec::new());
    if let Some(node) = state.node(id) {
        if node.manager.is_some() {
            let name = &node.description.hostname;
            quorum::check_removal(
                members,
                id.as_str(),
                name,
                &quorum::departing_managers(state, members),
            )?;
        }
        let loss = volumes::without_node(state, id);
        let obstacles = obstacles::of_data(&loss);
        if !obstacles.is_empty() && !force {
            let message = format!("this node cannot leave: {}", obstacles.join("; "));
            return Err(ErrorKind::FailedPrecondition.with(message).into());
        }
        warnings = loss.warnings();
        changes.push(Change::remove(Node::clone(node)));
        changes
            .extend(loss.with_guard(node.manager.and_then(|_| quorum::serialize_removals(state))));
    }
    Ok(Decision { changes, outcome: warnings })
}
