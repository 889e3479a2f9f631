//! Extracts event attributes from an object: its name, and what changed.

use crate::node::state_name;
use std::collections::BTreeMap;
use weft_proto::wire;
use weft_proto::wire::object::Kind;
use weft_proto::wire::object_key;

/// The parts of an object that events need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Observed {
    pub(super) r#type: &'static str,
    pub(super) id: String,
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

impl Observed {
    /// Converts an object; `None` if Docker has no events for its kind.
    pub(super) fn read(object: wire::Object) -> Option<Self> {
        let seen = |r#type, id, name, values| Observed { r#type, id, name, values };
        let no_values = BTreeMap::new();
        Some(match object.kind? {
            Kind::Node(node) => {
                let name = node.description.as_ref()?.hostname.clone();
                let values = node_values(&node);
                seen("node", node.id, name, values)
            }
            Kind::Service(service) => {
                let name = service.spec.as_ref()?.name.clone();
                let values = service_values(&service);
                seen("service", service.id, name, values)
            }
            Kind::Network(network) => seen("network", network.id, network.spec?.name, no_values),
            Kind::Secret(secret) => seen("secret", secret.id, secret.spec?.name, no_values),
            Kind::Config(config) => seen("config", config.id, config.spec?.name, no_values),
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
        })
    }

    /// Returns its type and ID.
    pub(super) fn key(&self) -> (&'static str, String) {
        (self.r#type, self.id.clone())
    }

    /// Returns the attributes of an event: the name, and the values that differ from `before`.
    pub(super) fn attributes(&self, before: Option<&Observed>) -> BTreeMap<&'static str, String> {
        let mut attributes = name(self.r#type, self.name.clone());
        let Some(before) = before else {
            return attributes;
        };
        for (value, new) in &self.values {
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
}

/// Returns the attributes that all events of a type have.
fn name(r#type: &'static str, name: String) -> BTreeMap<&'static str, String> {
    let mut attributes = BTreeMap::from([("name", name)]);
    if r#type == "network" {
        attributes.insert("type", "overlay".to_owned());
    }
    attributes
}

/// Returns the type, ID and attributes of a removed object.
pub(super) fn removed(
    deleted: wire::WatchDeleted,
) -> Option<(&'static str, String, BTreeMap<&'static str, String>)> {
    use object_key::Kind as Key;
    let (r#type, id) = match deleted.key?.kind? {
        Key::Node(id) => ("node", id),
        Key::Network(id) => ("network", id),
        Key::Service(id) => ("service", id),
        Key::Secret(id) => ("secret", id),
        Key::Config(id) => ("config", id),
        Key::Cluster(_)
        | Key::Task(_)
        | Key::KeyRing(_)
        | Key::User(_)
        | Key::JoinToken(_)
        | Key::Image(_)
        | Key::BackupTarget(_)
        | Key::BackupRepository(_)
        | Key::Release(_)
        | Key::VolumeJob(_)
        | Key::Volume(_) => {
            return None;
        }
    };
    Some((r#type, id, name(r#type, deleted.name)))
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
