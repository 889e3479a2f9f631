//! Turns a watch stream into events. Pure.

use crate::events::event::{Action, Event};
use crate::events::object;
use crate::events::object::Observed;
use std::collections::BTreeMap;
use weft_proto::wire;
use weft_proto::wire::watch_event::Kind;
use weft_proto::wire::watch_step::Kind as StepKind;

/// The events of one message, and the revision up to which all events were reported.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) events: Vec<Event>,
    pub(super) revision: u64,
}

/// Remembers the objects of a watch, to detect what changes.
#[derive(Debug, Default)]
pub(super) struct Tracker {
    seen: BTreeMap<(&'static str, String), Observed>,
    revision: u64,
}

impl Tracker {
    /// Processes the next message of the stream.
    pub(super) fn take(&mut self, event: wire::WatchEvent) -> Progress {
        let mut events = Vec::new();
        match event.kind {
            // After a resync, intermediate changes are lost, but the current state is known.
            Some(Kind::Snapshot(batch)) => {
                for seen in batch.objects.into_iter().filter_map(Observed::read) {
                    self.seen.insert(seen.key(), seen);
                }
                if batch.last {
                    self.revision = batch.revision;
                }
            }
            Some(Kind::Change(change)) => {
                self.revision = change.revision;
                let steps = change.steps.into_iter();
                events.extend(steps.filter_map(|step| self.step(step, change.at_ms)));
            }
            Some(Kind::Resync(resync)) => {
                tracing::warn!(reason = resync.reason, "a client of /events missed some events");
                self.seen.clear();
            }
            Some(Kind::Progress(progress)) => self.revision = progress.revision,
            // Sent by a newer version.
            None => {}
        }
        Progress { events, revision: self.revision }
    }

    fn step(&mut self, step: wire::WatchStep, at_ms: i64) -> Option<Event> {
        let object = match step.kind? {
            StepKind::Put(object) => object,
            StepKind::Deleted(deleted) => {
                let (r#type, id, attributes) = object::removed(deleted)?;
                self.seen.remove(&(r#type, id.clone()));
                return Some(Event::new(r#type, id, Action::Remove, attributes, at_ms));
            }
        };
        let seen = Observed::read(object)?;
        let before =
            self.seen.insert(seen.key(), seen.clone()).or_else(|| Observed::read(step.before?));
        let action = match before {
            Some(_) => Action::Update,
            None => Action::Create,
        };
        let attributes = seen.attributes(before.as_ref());
        Some(Event::new(seen.r#type, seen.id, action, attributes, at_ms))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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

    fn told(tracker: &mut Tracker, step: wire::WatchStep) -> String {
        let change =
            wire::WatchChange { revision: 5, steps: vec![step], ..wire::WatchChange::default() };
        let kind = Some(Kind::Change(change));
        let progress = tracker.take(wire::WatchEvent { kind });
        assert_eq!(progress.revision, 5);
        progress.events.iter().map(Event::line).collect()
    }

    #[test]
    fn a_service_is_created_scaled_and_removed() {
        let mut tracker = Tracker::default();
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
        let scaled = told(&mut Tracker::default(), step);
        assert!(scaled.contains(r#""replicas.new":"3","replicas.old":"2""#), "{scaled}");
    }

    #[test]
    fn tasks_have_no_events_in_docker() {
        let kind = wire::object::Kind::Task(wire::Task::default());
        let task = wire::Object { kind: Some(kind) };
        assert_eq!(told(&mut Tracker::default(), put(task, None)), "");
    }
}
