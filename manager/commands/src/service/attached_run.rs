//! Decides whether the task of `weft run` can be attached to its client. Pure.

use weft_core::orchestrator;
use weft_core::store::State;
use weft_proto::access::AttachedStreams;
use weft_proto::object::{Feature, Node};
use weft_proto::spec::ServiceSpec;

/// Checks whether a node serves such streams to a task's client.
pub fn is_supported_by(node: &Node, streams: AttachedStreams) -> bool {
    node.description.features.contains(&feature(streams))
}

fn feature(streams: AttachedStreams) -> Feature {
    if streams.resumable { Feature::ResumableRuns } else { Feature::AttachedRuns }
}

/// Drops what a manager, or a node that could get the task, is too old for, as an older manager
/// does. `weft run` then works as it did, and its client warns of that.
pub(crate) fn drop_if_unsupported(state: &State, spec: &mut ServiceSpec) {
    let Some(wanted) = spec.task.options.attached else { return };
    let is_supported = |streams: &AttachedStreams| {
        let mut older = state.nodes().filter(|node| !is_supported_by(node, *streams));
        state.manager_without(feature(*streams)).is_none()
            && !older.any(|node| orchestrator::may_run_on(node, &spec.task))
    };
    spec.task.options.attached =
        [wanted, AttachedStreams { resumable: false, ..wanted }].into_iter().find(is_supported);
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{node, service, state};
    use weft_proto::spec::Availability;

    #[test]
    fn a_run_that_a_node_could_not_resume_is_still_attached() {
        let (mut spec, mut older) = (service(1, 1).spec, node(2));
        older.description.features.remove(&Feature::ResumableRuns);
        let plain = AttachedStreams::default();
        spec.task.options.attached = Some(AttachedStreams { resumable: true, ..plain });
        drop_if_unsupported(&state(vec![node(1).into(), older.into()]), &mut spec);
        assert_eq!(spec.task.options.attached, Some(plain));
    }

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
