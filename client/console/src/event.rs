//! Derives events from a manager's watch stream. Pure.
//!
//! Most object changes are not worth an event: a task has eight states before it runs, and nodes
//! update their status constantly. So only a few attributes of each object are compared.

use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};
use weft_proto::task_state::TaskState;
use weft_proto::wire;
use weft_proto::wire::ObjectKind;
use weft_proto::wire::object::Kind;
use weft_proto::wire::object_key::Kind as KeyKind;
use weft_proto::wire::watch_event::Kind as WatchKind;
use weft_proto::wire::watch_step::Kind as Step;

/// Kinds of objects that have events.
pub(crate) const KINDS: [ObjectKind; 8] = [
    ObjectKind::Node,
    ObjectKind::Network,
    ObjectKind::Service,
    ObjectKind::Task,
    ObjectKind::Secret,
    ObjectKind::Config,
    ObjectKind::Volume,
    ObjectKind::User,
];

/// Maximum number of unsent events: as many as a page displays.
const MAX_EVENTS: usize = 300;

/// An event, as the page displays it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Event {
    pub(crate) revision: u64,
    pub(crate) at: i64,
    /// Kind of the object: `service`, `task`...
    pub(crate) kind: &'static str,
    pub(crate) id: String,
    pub(crate) name: String,
    /// ID of a task's node.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) node: String,
    /// Description of the event.
    pub(crate) text: String,
    /// The event is a failure.
    pub(crate) bad: bool,
}

/// Kind and ID.
type Key = (&'static str, String);
/// The compared attributes, as name and value. The name may be empty.
type Attributes = Vec<(&'static str, String)>;

/// Turns a watch stream into events, across reconnects.
#[derive(Debug, Default)]
pub(crate) struct Tracker {
    revision: u64,
    known: BTreeMap<Key, Attributes>,
    events: VecDeque<Event>,
}

/// The parts of an object that events need.
struct Observed {
    key: Key,
    name: String,
    node: String,
    attributes: Attributes,
    is_new: bool,
    bad: bool,
}

impl Observed {
    fn new(key: Key, meta: Option<wire::Meta>, name: String) -> Self {
        let meta = meta.unwrap_or_default();
        let is_new = meta.created_at_ms == meta.updated_at_ms;
        Observed { key, name, node: String::new(), attributes: Vec::new(), is_new, bad: false }
    }
}

impl Tracker {
    /// Returns the revision up to which all changes were processed.
    pub(crate) fn revision(&self) -> u64 {
        self.revision
    }

    /// Reports whether there are new events since [`Tracker::take_events`].
    pub(crate) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Returns the new events, oldest first.
    pub(crate) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events).into()
    }

    /// Processes the next message of the stream.
    pub(crate) fn follow(&mut self, event: wire::WatchEvent) {
        match event.kind {
            Some(WatchKind::Snapshot(batch)) => {
                let seen = batch.objects.into_iter().filter_map(observe);
                self.known.extend(seen.map(|seen| (seen.key, seen.attributes)));
                if batch.last {
                    self.revision = batch.revision;
                }
            }
            Some(WatchKind::Change(change)) => {
                self.revision = self.revision.max(change.revision);
                for step in change.steps {
                    let event = self.step(step).map(|event| Event {
                        revision: change.revision,
                        at: change.at_ms,
                        ..event
                    });
                    if self.events.len() >= MAX_EVENTS {
                        self.events.pop_front();
                    }
                    self.events.extend(event);
                }
            }
            Some(WatchKind::Progress(progress)) => {
                self.revision = self.revision.max(progress.revision);
            }
            // A snapshot follows.
            Some(WatchKind::Resync(_)) | None => {}
        }
    }

    fn step(&mut self, step: wire::WatchStep) -> Option<Event> {
        if let Some(before) = step.before.and_then(observe) {
            self.known.entry(before.key).or_insert(before.attributes);
        }
        match step.kind? {
            Step::Put(object) => {
                let seen = observe(object)?;
                let old = self.known.insert(seen.key.clone(), seen.attributes.clone());
                let text = match &old {
                    None if seen.is_new && seen.key.0 != "task" => "created".to_owned(),
                    old => changed(old.as_deref(), &seen.attributes),
                };
                (!text.is_empty()).then(|| event(seen.key, seen.name, seen.node, text, seen.bad))
            }
            Step::Deleted(deleted) => {
                let key = removed(deleted.key?)?;
                self.known.remove(&key);
                // Removing a task only trims the history of its slot.
                let is_reported = key.0 != "task";
                let text = "removed".to_owned();
                is_reported.then(|| event(key, deleted.name, String::new(), text, false))
            }
        }
    }
}

fn event(key: Key, name: String, node: String, text: String, bad: bool) -> Event {
    let (kind, id) = key;
    Event { revision: 0, at: 0, kind, id, name, node, text, bad }
}

/// Describes the changed attributes; empty if there are none. Without an old version, only unnamed
/// attributes are included.
fn changed(old: Option<&[(&'static str, String)]>, new: &Attributes) -> String {
    let changes = new.iter().filter_map(|(name, value)| {
        let before = old.and_then(|old| old.iter().find(|(other, _)| other == name));
        match (before, *name) {
            (Some((_, before)), _) if before == value => None,
            (_, "") => Some(value.clone()),
            (Some((_, before)), name) => {
                Some(format!("{name} {} → {}", shown(before), shown(value)))
            }
            (None, _) => None,
        }
    });
    changes.filter(|text| !text.is_empty()).collect::<Vec<_>>().join(", ")
}

fn shown(value: &str) -> &str {
    if value.is_empty() { "none" } else { value }
}

fn observe(object: wire::Object) -> Option<Observed> {
    Some(match object.kind? {
        Kind::Task(task) => {
            let (text, bad) = task_text(&task);
            let name = format!("{}.{}", task.service_name, task.slot);
            let seen = Observed::new(("task", task.id), task.meta, name);
            Observed { node: task.node_id, attributes: vec![("", text)], bad, ..seen }
        }
        Kind::Node(node) => {
            let spec = node.spec.unwrap_or_default();
            let status = node.status.unwrap_or_default();
            let state = status.state();
            let attributes = vec![
                ("", enum_word(state.as_str_name())),
                ("availability", enum_word(spec.availability().as_str_name())),
                ("role", enum_word(spec.role().as_str_name())),
            ];
            let name = node.description.unwrap_or_default().hostname;
            let seen = Observed::new(("node", node.id), node.meta, name);
            Observed { attributes, bad: state == wire::NodeState::Down, ..seen }
        }
        Kind::Service(service) => {
            let bad = service.update.as_ref().is_some_and(|update| {
                use wire::update_status::State;
                matches!(update.state(), State::Paused | State::RollbackPaused)
            });
            let name = service.spec.clone().unwrap_or_default().name;
            let seen = Observed::new(("service", service.id.clone()), service.meta, name);
            Observed { attributes: service_attributes(service), bad, ..seen }
        }
        Kind::Network(network) => {
            let name = network.spec.unwrap_or_default().name;
            Observed::new(("network", network.id), network.meta, name)
        }
        Kind::Volume(volume) => {
            let name = volume.spec.unwrap_or_default().name;
            Observed::new(("volume", volume.id), volume.meta, name)
        }
        Kind::User(user) => {
            let role = enum_word(user.role().as_str_name());
            let seen = Observed::new(("user", user.id), user.meta, user.name);
            Observed { attributes: vec![("role", role), ("stack", user.stack)], ..seen }
        }
        Kind::Secret(secret) => observe_versions("secret", secret),
        Kind::Config(config) => observe_versions("config", config),
        Kind::Cluster(_)
        | Kind::KeyRing(_)
        | Kind::JoinToken(_)
        | Kind::Image(_)
        | Kind::BackupTarget(_)
        | Kind::BackupRepository(_)
        | Kind::Release(_)
        | Kind::VolumeJob(_) => return None,
    })
}

fn observe_versions(kind: &'static str, object: wire::Material) -> Observed {
    let version = object.versions.iter().map(|version| version.number).max().unwrap_or_default();
    let seen = Observed::new((kind, object.id), object.meta, object.spec.unwrap_or_default().name);
    Observed { attributes: vec![("version", version.to_string())], ..seen }
}

/// Returns the last word of a protobuf enum name: `drain` for `AVAILABILITY_DRAIN`.
fn enum_word(name: &str) -> String {
    name.rsplit('_').next().unwrap_or_default().to_lowercase()
}

/// Describes a task's state and whether it is a failure. The text is empty while the task is
/// starting.
fn task_text(task: &wire::Task) -> (String, bool) {
    let status = task.status.clone().unwrap_or_default();
    let because = |what: &str| match (status.error.as_str(), status.exit_code) {
        ("", Some(code)) => format!("{what}: exit code {code}"),
        ("", None) => what.to_owned(),
        (error, _) => format!("{what}: {error}"),
    };
    match TaskState::from_number(status.state) {
        Some(TaskState::Running) => ("running".to_owned(), false),
        Some(TaskState::Complete) => ("complete".to_owned(), false),
        Some(TaskState::Shutdown) => ("stopped".to_owned(), false),
        Some(TaskState::Failed) => (because("failed"), true),
        Some(TaskState::Rejected) => (because("rejected"), true),
        Some(TaskState::Orphaned) => ("orphaned: its node is lost".to_owned(), true),
        Some(
            TaskState::New
            | TaskState::Pending
            | TaskState::Assigned
            | TaskState::Accepted
            | TaskState::Preparing
            | TaskState::Starting,
        )
        | None => (String::new(), false),
    }
}

fn service_attributes(service: wire::Service) -> Attributes {
    let spec = service.spec.unwrap_or_default();
    let task = spec.task.unwrap_or_default();
    let replicas = spec
        .replicated
        .map(|mode| mode.replicas)
        .or(spec.replicated_job.map(|mode| mode.completions));
    let update = service.update.unwrap_or_default();
    let update = match (update.state().as_str_name(), update.message.as_str()) {
        ("STATE_UNSPECIFIED", _) => String::new(),
        (state, message) => {
            let state = state.trim_start_matches("STATE_").to_lowercase().replace('_', " ");
            let is_of_update = matches!(state.as_str(), "completed" | "paused");
            let state = if is_of_update { format!("update {state}") } else { state };
            let message = Some(message).filter(|message| !message.is_empty());
            message.map_or_else(|| state.clone(), |message| format!("{state}: {message}"))
        }
    };
    let ports = service.ports.iter().map(|port| port.published.to_string());
    vec![
        ("", update),
        ("replicas", replicas.map(|count| count.to_string()).unwrap_or_default()),
        ("image", task.image.map(|image| image.reference).unwrap_or_default()),
        ("command", task.command.join(" ")),
        ("ports", ports.collect::<Vec<_>>().join(", ")),
    ]
}

fn removed(key: wire::ObjectKey) -> Option<Key> {
    Some(match key.kind? {
        KeyKind::Node(id) => ("node", id),
        KeyKind::Network(id) => ("network", id),
        KeyKind::Service(id) => ("service", id),
        KeyKind::Task(id) => ("task", id),
        KeyKind::Secret(id) => ("secret", id),
        KeyKind::Config(id) => ("config", id),
        KeyKind::Volume(id) => ("volume", id),
        KeyKind::User(id) => ("user", id),
        KeyKind::Cluster(_)
        | KeyKind::KeyRing(_)
        | KeyKind::JoinToken(_)
        | KeyKind::Image(_)
        | KeyKind::BackupTarget(_)
        | KeyKind::BackupRepository(_)
        | KeyKind::Release(_)
        | KeyKind::VolumeJob(_) => {
            return None;
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(revision: u64, before: Option<Kind>, after: Kind) -> wire::WatchEvent {
        let object = |kind| wire::Object { kind: Some(kind) };
        let step =
            wire::WatchStep { kind: Some(Step::Put(object(after))), before: before.map(object) };
        let change =
            wire::WatchChange { revision, previous: revision - 1, at_ms: 5, steps: vec![step] };
        wire::WatchEvent { kind: Some(WatchKind::Change(change)) }
    }

    fn task(state: TaskState, error: &str) -> Kind {
        Kind::Task(wire::Task {
            id: "t1".to_owned(),
            service_name: "web".to_owned(),
            slot: 1,
            status: Some(wire::TaskStatus {
                state: state.number(),
                error: error.to_owned(),
                ..wire::TaskStatus::default()
            }),
            ..wire::Task::default()
        })
    }

    fn service(replicas: u32, created_at_ms: i64) -> Kind {
        Kind::Service(wire::Service {
            id: "s1".to_owned(),
            meta: Some(wire::Meta { version: 1, created_at_ms, updated_at_ms: 9 }),
            spec: Some(wire::ServiceSpec {
                name: "web".to_owned(),
                replicated: Some(wire::ReplicatedMode { replicas }),
                ..wire::ServiceSpec::default()
            }),
            ..wire::Service::default()
        })
    }

    fn told(tracker: &mut Tracker) -> Vec<String> {
        let events = tracker.take_events().into_iter();
        let line = |event: Event| {
            let mark = if event.bad { "!" } else { "" };
            format!("{mark}{} {} {}", event.kind, event.name, event.text)
        };
        events.map(line).collect()
    }

    #[test]
    fn outcomes_are_reported_but_intermediate_states_are_not() {
        let mut tracker = Tracker::default();
        for (revision, state) in [(1, TaskState::Pending), (2, TaskState::Starting)] {
            tracker.follow(change(revision, None, task(state, "")));
        }
        assert!(!tracker.has_events());
        tracker.follow(change(3, None, task(TaskState::Running, "")));
        tracker.follow(change(4, None, task(TaskState::Running, "")));
        tracker.follow(change(5, None, task(TaskState::Failed, "out of memory")));
        assert_eq!(told(&mut tracker), ["task web.1 running", "!task web.1 failed: out of memory"]);
        assert_eq!(tracker.revision(), 5);
    }

    #[test]
    fn a_change_is_reported_with_the_previous_value() {
        let mut tracker = Tracker::default();
        tracker.follow(change(1, None, service(2, 9)));
        tracker.follow(change(2, None, service(3, 1)));
        // No change that matters to users.
        tracker.follow(change(3, None, service(3, 1)));
        let mut other = Tracker::default();
        other.follow(change(4, Some(service(3, 1)), service(0, 1)));
        assert_eq!(told(&mut tracker), ["service web created", "service web replicas 2 → 3"]);
        assert_eq!(told(&mut other), ["service web replicas 3 → 0"]);
    }

    #[test]
    fn every_watched_kind_has_events_under_its_own_name() {
        let kinds = [
            Kind::Node(wire::Node::default()),
            Kind::Network(wire::Network::default()),
            service(1, 9),
            task(TaskState::Running, ""),
            Kind::Secret(wire::Material::default()),
            Kind::Config(wire::Material::default()),
            Kind::Volume(wire::Volume::default()),
            Kind::User(wire::User::default()),
            Kind::Cluster(wire::Cluster::default()),
        ];
        let mut tracker = Tracker::default();
        for kind in kinds {
            tracker.follow(change(1, None, kind));
        }
        let found: Vec<&str> = tracker.take_events().iter().map(|event| event.kind).collect();
        assert_eq!(
            found,
            ["node", "network", "service", "task", "secret", "config", "volume", "user"]
        );
        assert_eq!(found.len(), KINDS.len());
    }

    #[test]
    fn only_the_latest_events_are_kept() {
        let mut tracker = Tracker::default();
        for revision in 1..=(MAX_EVENTS as u64 + 7) {
            let replicas = u32::try_from(revision).unwrap();
            tracker.follow(change(revision, None, service(replicas, 1)));
        }
        let events = tracker.take_events();
        assert_eq!(events.len(), MAX_EVENTS);
        assert_eq!(events.last().unwrap().revision, MAX_EVENTS as u64 + 7);
    }
}
