//! Turns the change of an object into an event, with its name and what changed as attributes.

use crate::events::event::{Action, Event};
use crate::node::state_name;
use std::collections::BTreeMap;
use weft_client::watch::{Change, Kept, Step};
use weft_proto::wire;
use weft_proto::wire::object::Kind;

/// The kinds of objects that have events in Docker.
const TYPES: [&str; 5] = ["config", "network", "node", "secret", "service"];

/// The parts of an object that events need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Observed {
    name: String,
    /// The values whose changes are reported.
    values: BTreeMap<Value, String>,
}

/// A value whose changes are reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Value {
    Availability,
    Image,
    Replicas,
    Role,
    State,
    UpdateState,
}

impl Value {
    /// Returns the attribute names for the old and the new value.
    fn attributes(self) -> (&'static str, &'static str) {
        match self {
            Self::Availability => ("availability.old", "availability.new"),
            Self::Image => ("image.old", "image.new"),
            Self::Replicas => ("replicas.old", "replicas.new"),
            Self::Role => ("role.old", "role.new"),
            Self::State => ("state.old", "state.new"),
            Self::UpdateState => ("updatestate.old", "updatestate.new"),
        }
    }
}

impl Kept for Observed {
    fn keep(object: Kind) -> Option<Self> {
        let (name, values) = match object {
            Kind::Node(node) => (node.description.as_ref()?.hostname.clone(), node_values(&node)),
            Kind::Service(service) => {
                (service.spec.as_ref()?.name.clone(), service_values(&service))
            }
            Kind::Network(network) => (network.spec?.name, BTreeMap::new()),
            Kind::Secret(file) | Kind::Config(file) => (file.spec?.name, BTreeMap::new()),
            Kind::Cluster(_)
            | Kind::Task(_)
            | Kind::KeyRing(_)
            | Kind::User(_)
            | Kind::JoinToken(_)
            | Kind::Image(_)
            | Kind::BackupTarget(_)
            | Kind::BackupRepository(_)
            | Kind::Release(_)
            | Kind::VolumeJob(_)
            | Kind::Volume(_) => return None,
        };
        Some(Observed { name, values })
    }
}

/// Converts a change; `None` if Docker has no events for its kind of object.
pub(super) fn event(change: Change<Observed>) -> Option<Event> {
    let Change { key, at, step, .. } = change;
    if !TYPES.contains(&key.kind) {
        return None;
    }
    let (action, name, mut attributes) = match step {
        Step::Put { old: None, new, .. } => (Action::Create, new.name, BTreeMap::new()),
        Step::Put { old: Some(old), new, .. } => {
            let attributes = differences(&old, &new);
            (Action::Update, new.name, attributes)
        }
        Step::Removed { name, .. } => (Action::Remove, name, BTreeMap::new()),
    };
    attributes.insert("name", name);
    if key.kind == "network" {
        attributes.insert("type", "overlay".to_owned());
    }
    Some(Event::new(key.kind, key.id, action, attributes, at.as_millis()))
}

/// Returns the attributes for the values that have changed.
fn differences(before: &Observed, after: &Observed) -> BTreeMap<&'static str, String> {
    let mut attributes = BTreeMap::new();
    for (value, new) in &after.values {
        let old = before.values.get(value);
        if old == Some(new) {
            continue;
        }
        let (old_name, new_name) = value.attributes();
        attributes.extend(old.map(|old| (old_name, old.clone())));
        attributes.insert(new_name, new.clone());
    }
    attributes
}

fn node_values(node: &wire::Node) -> BTreeMap<Value, String> {
    let spec = node.spec.clone().unwrap_or_default();
    let status = node.status.clone().unwrap_or_default();
    let availability = match spec.availability() {
        wire::Availability::Pause => "pause",
        wire::Availability::Drain => "drain",
        wire::Availability::Active | wire::Availability::Unspecified => "active",
    };
    let role = match spec.role() {
        wire::NodeRole::Manager => "manager",
        wire::NodeRole::Worker | wire::NodeRole::Unspecified => "worker",
    };
    BTreeMap::from([
        (Value::Availability, availability.to_owned()),
        (Value::Role, role.to_owned()),
        (Value::State, state_name(status.state()).to_owned()),
    ])
}

fn service_values(service: &wire::Service) -> BTreeMap<Value, String> {
    let spec = service.spec.clone().unwrap_or_default();
    let image = spec.task.and_then(|task| task.image);
    let replicas = spec.replicated.map(|mode| mode.replicas.to_string());
    let update = service.update.as_ref().and_then(|update| {
        use wire::update_status::State;
        Some(match update.state() {
            State::Unspecified => return None,
            State::Updating => "updating",
            State::Paused => "paused",
            State::Completed => "completed",
            State::RollingBack => "rollback_started",
            State::RollbackPaused => "rollback_paused",
            State::RollbackCompleted => "rollback_completed",
        })
    });
    let values = [
        (Value::Image, image.map(|image| image.reference)),
        (Value::Replicas, replicas),
        (Value::UpdateState, update.map(str::to_owned)),
    ];
    values.into_iter().filter_map(|(value, text)| Some((value, text?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_client::watch::{Tracker, Update};
    use weft_proto::wire::watch_step::Kind as StepKind;

    fn service(replicas: u32) -> wire::Object {
        let service = wire::Service {
            id: "s1".to_owned(),
            spec: Some(wire::ServiceSpec {
                name: "web".to_owned(),
                replicated: Some(wire::ReplicatedMode { replicas }),
                ..wire::ServiceSpec::default()
            }),
            ..wire::Service::default()
        };
        let kind = wire::object::Kind::Service(service);
        wire::Object { kind: Some(kind) }
    }

    fn put(object: wire::Object, before: Option<wire::Object>) -> wire::WatchStep {
        wire::WatchStep { kind: Some(StepKind::Put(object)), before }
    }

    fn told(tracker: &mut Tracker<Observed>, step: wire::WatchStep) -> String {
        let revision = tracker.revision() + 1;
        let change = wire::WatchChange { revision, steps: vec![step], ..Default::default() };
        let kind = Some(wire::watch_event::Kind::Change(change));
        let Ok(Update::Changes(changes)) = tracker.take(wire::WatchEvent { kind }) else {
            panic!("no changes");
        };
        changes.into_iter().filter_map(event).map(|event| event.line()).collect()
    }

    #[test]
    fn a_service_is_created_scaled_and_removed() {
        let mut tracker = Tracker::new(0);
        let created = told(&mut tracker, put(service(1), None));
        assert!(created.contains(r#""Action":"create""#), "{created}");
        assert!(created.contains(r#""Attributes":{"name":"web"}"#), "{created}");
        let scaled = told(&mut tracker, put(service(3), None));
        assert!(scaled.contains(r#""Action":"update""#), "{scaled}");
        assert!(scaled.contains(r#""replicas.new":"3","replicas.old":"1""#), "{scaled}");
        let key = wire::object_key::Kind::Service("s1".to_owned());
        let deleted = StepKind::Deleted(wire::WatchDeleted {
            key: Some(wire::ObjectKey { kind: Some(key) }),
            name: "web".to_owned(),
        });
        let removed = wire::WatchStep { kind: Some(deleted), before: None };
        let removed = told(&mut tracker, removed);
        assert!(removed.contains(r#""Action":"remove""#), "{removed}");
    }

    #[test]
    fn the_first_change_that_a_client_sees_is_compared_with_the_object_before_it() {
        let step = put(service(3), Some(service(2)));
        let scaled = told(&mut Tracker::new(0), step);
        assert!(scaled.contains(r#""replicas.new":"3","replicas.old":"2""#), "{scaled}");
    }

    #[test]
    fn tasks_have_no_events_in_docker() {
        let kind = wire::object::Kind::Task(wire::Task::default());
        let task = wire::Object { kind: Some(kind) };
        assert_eq!(told(&mut Tracker::new(0), put(task, None)), "");
    }
}
