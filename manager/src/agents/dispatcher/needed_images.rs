//! Determines which of a node's images must be kept because services may still use them. Pure.

use std::collections::BTreeSet;
use weft_core::store::State;
use weft_proto::object::Service;
use weft_proto::wire::manager_message::Kind;
use weft_proto::{NodeId, wire};

pub(super) fn answer(
    state: &State,
    node: NodeId,
    query: wire::ImageQuestion,
) -> wire::ManagerMessage {
    let requested: BTreeSet<String> = query.names.into_iter().collect();
    let response = wire::ImageAnswer {
        number: query.number,
        needed: needed(state, node, &requested).into_iter().collect(),
    };
    wire::ManagerMessage { kind: Some(Kind::ImageAnswer(response)) }
}

/// Returns the images that a service uses now, or would use after a rollback. A service counts if
/// it has tasks on the node, even terminated ones, or no tasks anywhere, since it may start again.
fn needed(state: &State, node: NodeId, requested: &BTreeSet<String>) -> BTreeSet<String> {
    let mut needed = BTreeSet::new();
    for service in state.services() {
        let mut images = images(service);
        images.retain(|image| requested.contains(image) && !needed.contains(image));
        if !images.is_empty() && may_start_on(state, service, node) {
            needed.extend(images);
        }
    }
    needed
}

fn images(service: &Service) -> Vec<String> {
    std::iter::once(&service.spec)
        .chain(service.previous.as_deref())
        .filter_map(|spec| spec.task.image.as_ref())
        .flat_map(|image| image.engine_names())
        .collect()
}

fn may_start_on(state: &State, service: &Service, node: NodeId) -> bool {
    let mut elsewhere = false;
    for task in state.tasks_of_service(service.id) {
        if task.node == Some(node) {
            return true;
        }
        elsewhere |= task.node.is_some() && task.is_wanted();
    }
    !elsewhere
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{node_id, service, state, task};
    use weft_proto::spec::{Image, TaskSpec};

    #[test]
    fn a_node_keeps_what_a_rollback_or_a_stopped_service_may_start_there() {
        let spec = |image: &str| TaskSpec::of_image(Image::of(image.parse().unwrap()));
        let mut updated = service(1, 1);
        updated.previous = Some(Box::new(updated.spec.clone()));
        updated.spec.task = spec("web:2").into();
        if let Some(previous) = &mut updated.previous {
            previous.task = spec("web:1").into();
        }
        let mut stopped = service(2, 0);
        stopped.spec.task = spec("job:1").into();
        let mut running = task(1, &updated);
        running.node = Some(node_id(1));
        let state = state(vec![updated.into(), stopped.into(), running.into()]);
        let requested = ["job:1", "old:1", "web:1", "web:2"].map(str::to_owned);
        let needed = |node| {
            let needed = needed(&state, node_id(node), &requested.clone().into());
            needed.into_iter().collect::<Vec<_>>()
        };
        assert_eq!(needed(1), ["job:1", "web:1", "web:2"]);
        assert_eq!(needed(2), ["job:1"], "the other one runs elsewhere");
    }
}
