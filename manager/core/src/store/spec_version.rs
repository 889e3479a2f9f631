//! Tracks the version at which the spec of a service or node last changed. Docker's clients read an
//! object and write it back with that version, which must not move with the object's status.

use crate::store::state::State;
use weft_proto::command::Change;
use weft_proto::object::Object;

/// Marks a service or node that the cluster itself writes with the version that its spec has so far.
pub fn keep_spec_version(change: &mut Change) {
    let (mark, version) = match change {
        Change::Put { object: Object::Service(it), .. } => (&mut it.spec_version, it.meta.version),
        Change::Put { object: Object::Node(it), .. } => (&mut it.spec_version, it.meta.version),
        Change::Put { .. }
        | Change::Delete { .. }
        | Change::Guard { .. }
        | Change::UpdateRelease(_) => return,
    };
    if mark.is_none() && version != 0 {
        *mark = Some(version);
    }
}

/// Returns the change that writes the status of an object; see [`keep_spec_version`].
pub fn status_update(object: impl Into<Object>) -> Change {
    let mut change = Change::update(object);
    keep_spec_version(&mut change);
    change
}

/// Removes the mark if the spec changes, whoever changes it.
pub(super) fn settle(state: &State, mut object: Object) -> Object {
    if let Object::Service(new) = &mut object {
        let old = state.service(new.id);
        new.spec_version
            .take_if(|_| old.is_none_or(|old| old.spec != new.spec || old.stopped != new.stopped));
    } else if let Object::Node(new) = &mut object {
        new.spec_version.take_if(|_| state.node(new.id).is_none_or(|old| old.spec != new.spec));
    }
    object
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::{node, service, service_id, state};
    use crate::store::apply;
    use weft_proto::CommandId;
    use weft_proto::command::Command;
    use weft_proto::object::{JobRun, Node, Service};
    use weft_proto::spec::Mode;
    use weft_proto::time::Timestamp;

    /// Changes the service at this index as the leader does, and returns its spec's version.
    fn write(state: &mut State, index: u64, change: impl FnOnce(&mut Service)) -> u64 {
        let mut service = Service::clone(state.service(service_id(1)).unwrap());
        change(&mut service);
        let change = status_update(service);
        commit(state, index, change);
        let written = state.service(service_id(1)).unwrap();
        written.spec_version.unwrap_or(written.meta.version)
    }

    fn commit(state: &mut State, index: u64, change: Change) {
        let changes = vec![change];
        let id = CommandId::from_entropy(index.into());
        let command = Command { id, at: Timestamp::default(), changes, actor: None };
        // As after a restart, or on a new manager.
        *state = State::from_snapshot(apply(state, index, &command).state.to_snapshot());
    }

    fn status(iteration: u64) -> impl FnOnce(&mut Service) {
        move |service| service.run = Some(JobRun::new(iteration))
    }

    #[test]
    fn the_version_of_a_spec_grows_with_the_spec_and_not_with_the_status() {
        let state = &mut state(vec![service(1, 1).into()]);
        let scale = |replicas| move |it: &mut Service| it.spec.mode = Mode::Replicated { replicas };
        let first = write(state, 10, scale(2));
        assert_eq!([write(state, 11, status(1)), write(state, 12, status(2))], [first; 2]);
        let second = write(state, 13, scale(1));
        assert_eq!(write(state, 14, status(3)), second);
        let third = write(state, 15, |service| service.stopped = true);
        assert!(first < second && second < third);
    }

    #[test]
    fn the_version_of_a_nodes_spec_does_not_move_with_its_reports() {
        let id = node(1).id;
        let state = &mut state(vec![node(1).into()]);
        let mut write = |index, change: fn(&mut Node)| {
            let mut node = Node::clone(state.node(id).unwrap());
            change(&mut node);
            let change = status_update(node);
            commit(state, index, change);
            let written = state.node(id).unwrap();
            written.spec_version.unwrap_or(written.meta.version)
        };
        let first = write(10, |node| _ = node.spec.labels.insert("a".to_owned(), String::new()));
        assert_eq!(write(11, |node| node.description.repairs += 1), first);
        assert!(write(12, |node| node.spec.labels.clear()) > first);
    }
}
