//! Derives events from a manager's watch stream. Pure.
//!
//! Most object changes are not worth an event: a task has eight states before it runs, and nodes
//! update their status constantly. So only a few attributes of each object are compared.

use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};
use weft_client::watch::{Change, Gap, Kept, Step, Tracker, Update};
use weft_proto::task_state::TaskState;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::ObjectKind;
use weft_proto::wire::object::Kind;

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

/// The compared attributes, as name and value. The name may be empty.
type Attributes = Vec<(&'static str, String)>;

/// Collects what a page has yet to be told about the watch.
#[derive(Debug)]
pub(crate) struct News {
    pub(crate) tracker: Tracker<Observed>,
    events: VecDeque<Event>,
    /// The last revision that changed each kind of object.
    changed: BTreeMap<&'static str, u64>,
    /// Changes were lost, so the page needs everything again.
    pub(crate) has_missed: bool,
}

/// The parts of an object that events need.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observed {
    name: String,
    node: String,
    attributes: Attributes,
    bad: bool,
}

impl Observed {
    fn named(name: String) -> Self {
        Observed { name, ..Observed::default() }
    }
}

impl News {
    pub(crate) fn new() -> Self {
        News {
            tracker: Tracker::new(0),
            events: VecDeque::new(),
            changed: BTreeMap::new(),
            has_missed: false,
        }
    }

    /// Reports whether there are new events since [`News::take_events`].
    pub(crate) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    /// Returns the new events, oldest first.
    pub(crate) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events).into()
    }

    /// Returns the kinds of objects that have changed since the last call, and after `revision`.
    pub(crate) fn take_changed(&mut self, revision: u64) -> Vec<&'static str> {
        let changed = std::mem::take(&mut self.changed).into_iter();
        changed.filter(|(_, last)| *last > revision).map(|(kind, _)| kind).collect()
    }

    /// Processes the next message of the stream.
    pub(crate) fn follow(&mut self, message: wire::WatchEvent, now: Timestamp) -> Result<(), Gap> {
        match self.tracker.take(message)? {
            Update::Changes(changes) => {
                for change in changes {
                    self.changed.insert(change.key.kind, change.revision);
                    self.events.extend(event(change));
                }
            }
            Update::Missed { since, .. } => {
                self.has_missed = true;
                self.events.push_back(Event {
                    revision: since,
                    at: now.as_millis(),
                    kind: "cluster",
                    id: String::new(),
                    name: String::new(),
                    node: String::new(),
                    text: "earlier events may be missing".to_owned(),
                    bad: false,
                });
            }
        }
        self.events.drain(..self.events.len().saturating_sub(MAX_EVENTS));
        Ok(())
    }
}

/// Converts a change, if it is worth an event.
fn event(change: Change<Observed>) -> Option<Event> {
    let Change { revision, at, key, step } = change;
    let is_task = key.kind == "task";
    let (text, seen) = match step {
        Step::Put { new, is_created: true, .. } if !is_task => ("created".to_owned(), new),
        Step::Put { old, new, .. } => {
            (changed(old.as_ref().map(|old| old.attributes.as_slice()), &new.attributes), new)
        }
        // Removing a task only trims the history of its slot.
        Step::Removed { .. } if is_task => return None,
        Step::Removed { name, .. } => ("removed".to_owned(), Observed::named(name)),
    };
    let Observed { name, node, bad, .. } = seen;
    let (at, kind, id) = (at.as_millis(), key.kind, key.id);
    (!text.is_empty()).then_some(Event { revision, at, kind, id, name, node, text, bad })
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

impl Kept for Observed {
    fn keep(object: Kind) -> Option<Self> {
        observe(object)
    }
}

fn observe(object: Kind) -> Option<Observed> {
    Some(match object {
        Kind::Task(task) => {
            let (text, bad) = task_text(&task);
            let name = format!("{}.{}", task.service_name, task.slot);
            Observed { name, node: task.node_id, attributes: vec![("", text)], bad }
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
            Observed { attributes, bad: state == wire::NodeState::Down, ..Observed::named(name) }
        }
        Kind::Service(service) => {
            let bad = service.update.as_ref().is_some_and(|update| {
                use wire::update_status::State;
                matches!(update.state(), State::Paused | State::RollbackPaused)
            });
            let name = service.spec.as_ref().map(|spec| spec.name.clone()).unwrap_or_default();
            Observed { attributes: service_attributes(service), bad, ..Observed::named(name) }
        }
        Kind::Network(network) => Observed::named(network.spec.unwrap_or_default().name),
        Kind::Volume(volume) => Observed::named(volume.spec.unwrap_or_default().name),
        Kind::User(user) => {
            let attributes =
                vec![("role", enum_word(user.role().as_str_name())), ("stack", user.stack)];
            Observed { attributes, ..Observed::named(user.name) }
        }
        Kind::Secret(file) | Kind::Config(file) => {
            let version = file.versions.iter().map(|it| it.number).max().unwrap_or_default();
            let attributes = vec![("version", version.to_string())];
            Observed { attributes, ..Observed::named(file.spec.unwrap_or_default().name) }
        }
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
        // Its node has said why: a reboot, for example, or a stop of its container.
        Some(TaskState::Orphaned) if !status.error.is_empty() => (because("ended"), true),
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

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::wire::watch_event::Kind as WatchKind;
    use weft_proto::wire::watch_step::Kind as StepKind;

    fn change(news: &mut News, before: Option<Kind>, after: Kind) {
        let revision = news.tracker.revision() + 1;
        let object = |kind| wire::Object { kind: Some(kind) };
        let step = wire::WatchStep {
            kind: Some(StepKind::Put(object(after))),
            before: before.map(object),
        };
        let change =
            wire::WatchChange { revision, previous: revision - 1, at_ms: 5, steps: vec![step] };
        let message = wire::WatchEvent { kind: Some(WatchKind::Change(change)) };
        news.follow(message, Timestamp::default()).unwrap();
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

    fn told(news: &mut News) -> Vec<String> {
        let events = news.take_events().into_iter();
        let line = |event: Event| {
            let mark = if event.bad { "!" } else { "" };
            format!("{mark}{} {} {}", event.kind, event.name, event.text)
        };
        events.map(line).collect()
    }

    #[test]
    fn outcomes_are_reported_but_intermediate_states_are_not() {
        let mut news = News::new();
        for state in [TaskState::Pending, TaskState::Starting] {
            change(&mut news, None, task(state, ""));
        }
        assert!(!news.has_events());
        change(&mut news, None, task(TaskState::Running, ""));
        change(&mut news, None, task(TaskState::Running, ""));
        change(&mut news, None, task(TaskState::Failed, "out of memory"));
        assert_eq!(told(&mut news), ["task web.1 running", "!task web.1 failed: out of memory"]);
        assert_eq!(news.tracker.revision(), 5);
    }

    #[test]
    fn a_change_is_reported_with_the_previous_value() {
        let mut news = News::new();
        change(&mut news, None, service(2, 9));
        change(&mut news, None, service(3, 1));
        // No change that matters to users.
        change(&mut news, None, service(3, 1));
        let mut other = News::new();
        change(&mut other, Some(service(3, 1)), service(0, 1));
        assert_eq!(told(&mut news), ["service web created", "service web replicas 2 → 3"]);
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
        let mut news = News::new();
        for kind in kinds {
            change(&mut news, None, kind);
        }
        let found: Vec<&str> = news.take_events().iter().map(|event| event.kind).collect();
        assert_eq!(
            found,
            ["node", "network", "service", "task", "secret", "config", "volume", "user"]
        );
        assert_eq!(found.len(), KINDS.len());
    }

    #[test]
    fn only_the_latest_events_are_kept() {
        let mut news = News::new();
        for revision in 1..=(MAX_EVENTS as u64 + 7) {
            let replicas = u32::try_from(revision).unwrap();
            change(&mut news, None, service(replicas, 1));
        }
        // A change without an event pushes none out.
        change(&mut news, None, task(TaskState::Pending, ""));
        let events = news.take_events();
        assert_eq!(events.len(), MAX_EVENTS);
        assert_eq!(events.last().unwrap().revision, MAX_EVENTS as u64 + 7);
    }
}
