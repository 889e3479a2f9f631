//! Decides whether the task of `weft run` can be attached to its client. Pure.

use crate::orchestrator;
use crate::store::State;
use weft_proto::object::{Feature, Node};
use weft_proto::spec::ServiceSpec;

/// Checks whether a node keeps a task waiting for its client.
pub(in crate::api) fn is_supported_by(node: &Node) -> bool {
    node.description.features.contains(&Feature::AttachedRuns)
}

/// Makes the task an ordinary one while a manager or a node that could get it is older, as an older
/// manager does. `weft run` then works as it did, and its client warns of that.
pub(in crate::api) fn drop_if_unsupported(state: &State, spec: &mut ServiceSpec) {
    if spec.task.options.attached.is_none() {
        return;
    }
    let mut older = state.nodes().filter(|node| !is_supported_by(node));
    if state.manager_without(Feature::AttachedRuns).is_some()
        || older.any(|node| orchestrator::may_run_on(node, &spec.task))
    {
        spec.task.options.attached = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node, service, state};
    use weft_proto::access::AttachedStreams;
    use weft_proto::spec::Availability;

    #[test]
    fn a_run_is_attached_unless_an_older_node_could_get_it() {
        let stays = |other: Node| {
            let mut spec = service(1, 1).spec;
            spec.task.options.attached = Some(AttachedStreams::default());
            drop_if_unsupported(&state(vec![node(1).into(), other.into()]), &mut spec);
            spec.task.options.attached.is_some()
        };
        assert!(stays(node(2)));
        let mut older = node(2);
        older.description.features.remove(&Feature::AttachedRuns);
        assert!(!stays(older.clone()));
        older.spec.availability = Availability::Drain;
        assert!(stays(older));
    }
}
