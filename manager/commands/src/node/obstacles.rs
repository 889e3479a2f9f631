//! Lists all that the removal of a node would put at risk, so that `--force` waives nothing unsaid. Pure.

use weft_core::volumes::Loss;
use weft_proto::object::{Node, NodeState};

/// Describes why only `--force` removes a node, in clauses whose subject is the node.
pub(super) fn of_removal(node: &Node, manages: bool, loss: &Loss) -> Vec<String> {
    let mut clauses = Vec::new();
    if manages {
        clauses.push("it is a manager, so remove it only if it is lost for good".to_owned());
    }
    if node.status.state != NodeState::Down {
        clauses.push(format!(
            "it is {}, so run `weft cluster leave` on it instead",
            node.status.state
        ));
    }
    clauses.extend(of_data(loss));
    clauses
}

/// Describes what concerns data.
pub(super) fn of_data(loss: &Loss) -> Vec<String> {
    let mut clauses = Vec::new();
    if !loss.missed.is_empty() {
        clauses.push(format!(
            "it has the current data of {}, for which tasks would go on waiting",
            loss.missed.join(", ")
        ));
    }
    if !loss.unused.is_empty() {
        clauses.push(format!("it has the only copy of {}", loss.unused.join(", ")));
    }
    if !loss.writers.is_empty() {
        clauses.push(format!(
            "{}, and another task would start beside it: first have it stop, or switch the machine off",
            loss.writers.join(", ")
        ));
    }
    clauses
}
