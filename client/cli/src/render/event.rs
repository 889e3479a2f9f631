//! Formats events: changes of the cluster's objects.

use crate::render::{join_token, table, time};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use weft_client::watch::{Change, Kept, Step};
use weft_proto::object::{KeyPhase, Network, Node, SecretOrConfig, Service, Task, User, Volume};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::object::Kind;

/// Maximum length of a value; longer ones are truncated.
const MAX_VALUE_LENGTH: usize = 60;
/// Maximum number of changed fields in a line.
const MAX_FIELDS: usize = 4;

/// The parts of an object that events need.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ObjectSnapshot {
    name: String,
    /// Content, for comparison.
    body: Value,
}

/// Kind of change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Action {
    Create,
    Update,
    Remove,
}

impl Action {
    pub(crate) fn word(self) -> &'static str {
        match self {
            Action::Create => "create",
            Action::Update => "update",
            Action::Remove => "remove",
        }
    }
}

/// Event. The keys of its JSON are stable.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct EventRow {
    pub(crate) revision: u64,
    /// In milliseconds of Unix time.
    pub(crate) at: Timestamp,
    pub(crate) kind: &'static str,
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) action: Action,
    /// Changed fields; empty if the old version is not known.
    pub(crate) changes: Vec<FieldChange>,
}

/// Changed field.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct FieldChange {
    pub(crate) field: String,
    pub(crate) from: Value,
    pub(crate) to: Value,
}

impl Kept for ObjectSnapshot {
    fn keep(object: Kind) -> Option<Self> {
        let (name, body) = read(object);
        Some(ObjectSnapshot { name, body })
    }
}

impl From<Change<ObjectSnapshot>> for EventRow {
    fn from(change: Change<ObjectSnapshot>) -> Self {
        let Change { revision, at, key, step } = change;
        let (action, name, changes) = match step {
            Step::Put { old, new, is_created } => {
                let action = if is_created { Action::Create } else { Action::Update };
                (action, new.name, old.map_or_else(Vec::new, |old| diff(&old.body, &new.body)))
            }
            Step::Removed { name, .. } => (Action::Remove, name, Vec::new()),
        };
        EventRow { revision, at, kind: key.kind, id: key.id, name, action, changes }
    }
}

fn read(kind: Kind) -> (String, Value) {
    fn body<T: Serialize>(read: Option<T>, name: impl Fn(&T) -> String) -> (String, Value) {
        let text = read.as_ref().map(name).unwrap_or_default();
        let value = read.and_then(|object| serde_json::to_value(object).ok());
        (text, value.unwrap_or_default())
    }
    match kind {
        // Sent without its secrets, so it cannot be converted.
        Kind::Cluster(_) => (String::new(), Value::Null),
        Kind::Image(image) => (image.name, Value::Null),
        Kind::BackupTarget(target) => (target.name, Value::Null),
        Kind::BackupRepository(repository) => (repository.volume, Value::Null),
        Kind::VolumeJob(job) => (job.kind, Value::Null),
        Kind::Release(release) => (release.stack, Value::Null),
        Kind::Node(node) => {
            body(Node::try_from(node).ok(), |node| node.description.hostname.clone())
        }
        Kind::Network(network) => {
            body(Network::try_from(network).ok(), |network| network.spec.name.to_string())
        }
        Kind::Service(service) => {
            body(Service::try_from(service).ok(), |service| service.spec.name.to_string())
        }
        Kind::Task(task) => body(Task::try_from(task).ok(), Task::name),
        Kind::User(user) => body(User::try_from(user).ok(), |user| user.name.to_string()),
        // Its secret is omitted. Expiry is not a change.
        Kind::JoinToken(token) => {
            let row = join_token::row(token, Timestamp::from_millis(i64::MIN));
            body(Some(row), |row| row.name.clone())
        }
        // Sent without their data.
        Kind::Secret(secret_or_config) | Kind::Config(secret_or_config) => {
            body(SecretOrConfig::try_from(secret_or_config).ok(), |secret_or_config| {
                secret_or_config.spec.name.to_string()
            })
        }
        Kind::Volume(volume) => {
            body(Volume::try_from(volume).ok(), |volume| volume.spec.name.clone())
        }
        // Sent without the keys themselves.
        Kind::KeyRing(ring) => (String::new(), keys(&ring)),
    }
}

/// Phases by epoch.
fn keys(ring: &wire::KeyRing) -> Value {
    let epochs = ring.epochs.iter();
    let phase = |epoch: &wire::KeyEpoch| KeyPhase::try_from(epoch.phase()).ok();
    let phases = epochs.filter_map(|epoch| {
        let phase = phase(epoch)?.to_string();
        Some((format!("epoch {}", epoch.number), Value::String(phase)))
    });
    Value::Object(phases.collect())
}

/// Compares two versions of an object, field by field.
pub(crate) fn diff(old: &Value, new: &Value) -> Vec<FieldChange> {
    let (mut before, mut after) = (BTreeMap::new(), BTreeMap::new());
    leaves(String::new(), old, &mut before);
    leaves(String::new(), new, &mut after);
    let fields: std::collections::BTreeSet<&String> = before.keys().chain(after.keys()).collect();
    let value = |of: &BTreeMap<String, Value>, field| of.get(field).cloned().unwrap_or_default();
    fields
        .into_iter()
        .filter(|field| !field.starts_with("meta.") && before.get(*field) != after.get(*field))
        .map(|field| FieldChange {
            field: field.clone(),
            from: value(&before, field),
            to: value(&after, field),
        })
        .collect()
}

fn leaves(path: String, value: &Value, into: &mut BTreeMap<String, Value>) {
    let Value::Object(fields) = value else {
        into.insert(path, value.clone());
        return;
    };
    for (name, value) in fields {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        leaves(path, value, into);
    }
}

/// Formats an event in one line.
pub(crate) fn line(row: &EventRow) -> String {
    let name = if row.name.is_empty() { &row.id } else { &row.name };
    let head =
        format!("{}  {:<7} {:<6}  {name}", time::rfc3339(row.at), row.kind, row.action.word());
    // Skip the time, which starts the line, and the previous spec, which an earlier line showed.
    let tells = |change: &&FieldChange| {
        let field = change.field.as_str();
        !matches!(field, "status.at" | "status.since" | "previous")
            && !field.starts_with("previous.")
    };
    let messages: Vec<&FieldChange> = row.changes.iter().filter(tells).collect();
    let more = messages.len().saturating_sub(MAX_FIELDS);
    let mut parts: Vec<String> = messages
        .iter()
        .take(MAX_FIELDS)
        .map(|change| {
            let text = |value| text(&change.field, value);
            format!("{} {} -> {}", change.field, text(&change.from), text(&change.to))
        })
        .collect();
    if more > 0 {
        parts.push(format!("and {more} more"));
    }
    table::one_line(&format!("{head}  {}", parts.join(", ")))
}

/// Fields that hold timestamps in milliseconds.
const TIME_FIELDS: [&str; 3] = ["started", "ended", "skipped"];

fn text(field: &str, value: &Value) -> String {
    let is_moment = field.rsplit('.').next().is_some_and(|last| TIME_FIELDS.contains(&last));
    if let Some(at) = value.as_i64().filter(|_| is_moment) {
        return time::rfc3339(Timestamp::from_millis(at));
    }
    let text = match value {
        Value::Null => "-".to_owned(),
        Value::String(text) if text.is_empty() => "-".to_owned(),
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => value.to_string(),
    };
    if text.chars().count() <= MAX_VALUE_LENGTH {
        return text;
    }
    let start: String = text.chars().take(MAX_VALUE_LENGTH).collect();
    format!("{start}...")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_objects;
    use serde_json::json;

    #[test]
    fn a_diff_has_only_changed_fields_and_no_store_metadata() {
        let old = json!({"meta": {"version": 1}, "spec": {"mode": {"replicas": 2}, "name": "web"}});
        let new = json!({"meta": {"version": 9}, "spec": {"mode": {"replicas": 5}, "name": "web"}});
        let changes = diff(&old, &new);
        assert_eq!(changes.len(), 1);
        let row = EventRow {
            revision: 9,
            at: Timestamp::from_millis(0),
            kind: "service",
            id: "x".to_owned(),
            name: "web".to_owned(),
            action: Action::Update,
            changes,
        };
        assert_eq!(
            line(&row),
            "1970-01-01T00:00:00.000Z  service update  web  spec.mode.replicas 2 -> 5"
        );
    }

    #[test]
    fn timestamps_are_formatted_as_times() {
        assert_eq!(text("update.ended", &json!(1)), "1970-01-01T00:00:00.001Z");
        assert_eq!(text("update.ended", &json!(null)), "-");
        assert_eq!(text("spec.replicas", &json!(1)), "1");
    }

    #[test]
    fn long_diffs_are_truncated_in_text_output_only() {
        let old = json!({"a": 1, "b": 1, "c": 1, "d": 1, "e": 1, "f": "x".repeat(99)});
        let new = json!({"a": 2, "b": 2, "c": 2, "d": 2, "e": 2});
        let row = EventRow {
            revision: 9,
            at: Timestamp::from_millis(0),
            kind: "service",
            id: "x".to_owned(),
            name: String::new(),
            action: Action::Update,
            changes: diff(&old, &new),
        };
        assert!(line(&row).ends_with("d 1 -> 2, and 2 more"), "{}", line(&row));
        assert_eq!(row.changes.len(), 6);
        assert_eq!(text("f", &json!("x".repeat(99))).len(), MAX_VALUE_LENGTH + 3);
    }

    #[test]
    fn an_object_is_created_updated_and_removed() {
        let service = |replicas| {
            let service = wire::Service::from(&test_objects::service(replicas));
            ObjectSnapshot::keep(Kind::Service(service)).unwrap()
        };
        let steps = [
            Step::Put { old: None, new: service(2), is_created: true },
            Step::Put { old: Some(service(2)), new: service(5), is_created: false },
            Step::Removed { old: None, name: "web".to_owned() },
        ];
        let rows = steps.map(|step| {
            let key = weft_client::watch::Key { kind: "service", id: "s1".to_owned() };
            let row = EventRow::from(Change { revision: 5, at: Timestamp::default(), key, step });
            (row.action, row.changes.len())
        });
        assert_eq!(rows, [(Action::Create, 0), (Action::Update, 1), (Action::Remove, 0)]);
    }
}
