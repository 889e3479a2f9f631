//! Turns a watch stream into events, across reconnects. Pure.

use crate::render::event;
use crate::render::event::{Action, EventRow, Key, ObjectSnapshot};
use std::collections::BTreeMap;
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::watch_event::Kind;
use weft_proto::wire::watch_step::Kind as StepKind;

/// Gap in the revisions: the stream cannot be trusted.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("events between revisions {seen_revision} and {next} are missing")]
pub(super) struct MissingEvents {
    seen_revision: u64,
    next: u64,
}

/// Result of one watch event.
#[derive(Debug, PartialEq)]
pub(super) enum WatchUpdate {
    Rows(Vec<EventRow>),
    /// Events were permanently lost; the state has been resynchronized.
    Missed {
        since: u64,
        reason: String,
    },
}

/// The last revision seen, and the objects at that revision.
#[derive(Debug, Default)]
pub(super) struct WatchState {
    seen_revision: u64,
    objects: BTreeMap<Key, ObjectSnapshot>,
    /// Parts of an incomplete snapshot.
    coming: BTreeMap<Key, ObjectSnapshot>,
}

impl WatchState {
    /// Starts after a revision; 0 starts with the current state, or at a time.
    pub(super) fn new(since: u64) -> Self {
        WatchState { seen_revision: since, ..WatchState::default() }
    }

    /// Revision up to which everything has been seen.
    pub(super) fn seen_revision(&self) -> u64 {
        self.seen_revision
    }

    /// Discards an incomplete snapshot after the stream broke.
    pub(super) fn interrupted(&mut self) {
        self.coming.clear();
    }

    pub(super) fn take(&mut self, event: wire::WatchEvent) -> Result<WatchUpdate, MissingEvents> {
        let nothing = WatchUpdate::Rows(Vec::new());
        match event.kind {
            Some(Kind::Snapshot(portion)) => {
                let seen = portion.objects.into_iter().filter_map(event::snapshot);
                self.coming.extend(seen.map(|seen| (seen.key.clone(), seen)));
                if portion.last {
                    self.objects = std::mem::take(&mut self.coming);
                    self.seen_revision = portion.revision;
                }
                Ok(nothing)
            }
            Some(Kind::Change(change)) => self.change(change).map(WatchUpdate::Rows),
            Some(Kind::Resync(resync)) => {
                self.interrupted();
                Ok(WatchUpdate::Missed { since: self.seen_revision, reason: resync.reason })
            }
            Some(Kind::Progress(progress)) => {
                self.seen_revision = self.seen_revision.max(progress.revision);
                Ok(nothing)
            }
            // An event kind added by a newer version.
            None => Ok(nothing),
        }
    }

    fn change(&mut self, change: wire::WatchChange) -> Result<Vec<EventRow>, MissingEvents> {
        if change.revision <= self.seen_revision {
            // Already seen on an earlier stream.
            return Ok(Vec::new());
        }
        // A watch that starts at a time learns its first revision here.
        if self.seen_revision != 0 && change.previous > self.seen_revision {
            return Err(MissingEvents { seen_revision: self.seen_revision, next: change.revision });
        }
        self.seen_revision = change.revision;
        let at = Timestamp::from_millis(change.at_ms);
        Ok(change
            .steps
            .into_iter()
            .filter_map(|step| {
                if let Some(before) = step.before.and_then(event::snapshot) {
                    self.objects.entry(before.key.clone()).or_insert(before);
                }
                match step.kind? {
                    StepKind::Put(object) => self.put(change.revision, at, object),
                    StepKind::Deleted(deleted) => self.deleted(change.revision, at, deleted),
                }
            })
            .collect())
    }

    fn put(&mut self, revision: u64, at: Timestamp, object: wire::Object) -> Option<EventRow> {
        let seen = event::snapshot(object)?;
        let old = self.objects.insert(seen.key.clone(), seen.clone());
        let action = if old.is_none() && seen.new { Action::Create } else { Action::Update };
        Some(EventRow {
            revision,
            at,
            kind: seen.key.kind,
            id: seen.key.id,
            name: seen.name,
            action,
            changes: old.map_or_else(Vec::new, |old| event::diff(&old.body, &seen.body)),
        })
    }

    fn deleted(
        &mut self,
        revision: u64,
        at: Timestamp,
        deleted: wire::WatchDeleted,
    ) -> Option<EventRow> {
        let key = event::removed(deleted.key?)?;
        self.objects.remove(&key);
        Some(EventRow {
            revision,
            at,
            kind: key.kind,
            id: key.id,
            name: deleted.name,
            action: Action::Remove,
            changes: Vec::new(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_objects;

    fn put(service: wire::Service) -> wire::WatchStep {
        let kind = wire::object::Kind::Service(service);
        let object = wire::Object { kind: Some(kind) };
        let kind = StepKind::Put(object);
        wire::WatchStep { kind: Some(kind), before: None }
    }

    fn service(version: u64, created: i64, updated: i64, replicas: u32) -> wire::Service {
        let mut service = wire::Service::from(&test_objects::service(replicas));
        service.meta = Some(wire::Meta { version, created_at_ms: created, updated_at_ms: updated });
        service
    }

    fn change(previous: u64, revision: u64, steps: Vec<wire::WatchStep>) -> wire::WatchEvent {
        let change = wire::WatchChange { revision, previous, at_ms: 7, steps };
        let kind = Kind::Change(change);
        wire::WatchEvent { kind: Some(kind) }
    }

    fn rows(news: Result<WatchUpdate, MissingEvents>) -> Vec<EventRow> {
        match news.unwrap() {
            WatchUpdate::Rows(rows) => rows,
            WatchUpdate::Missed { .. } => panic!("missed"),
        }
    }

    #[test]
    fn an_object_is_created_updated_and_removed() {
        let mut state = WatchState::new(4);
        let created = rows(state.take(change(4, 5, vec![put(service(5, 1, 1, 2))])));
        assert_eq!(created[0].action, Action::Create);
        let changed = rows(state.take(change(5, 6, vec![put(service(6, 1, 9, 5))])));
        assert_eq!(changed[0].action, Action::Update);
        assert_eq!(changed[0].changes.len(), 1, "{changed:?}");
        let key =
            wire::ObjectKey { kind: Some(wire::object_key::Kind::Service(changed[0].id.clone())) };
        let step = wire::WatchStep {
            kind: Some(StepKind::Deleted(wire::WatchDeleted {
                key: Some(key),
                name: "web".to_owned(),
            })),
            before: None,
        };
        let removed = rows(state.take(change(6, 7, vec![step])));
        assert_eq!((removed[0].action, removed[0].name.as_str()), (Action::Remove, "web"));
        assert_eq!(state.seen_revision(), 7);
    }

    #[test]
    fn the_first_change_after_resuming_is_reported() {
        let mut state = WatchState::new(4);
        let mut step = put(service(5, 1, 9, 5));
        let Some(StepKind::Put(before)) = put(service(4, 1, 1, 2)).kind else {
            panic!("no put");
        };
        step.before = Some(before);
        let changed = rows(state.take(change(4, 5, vec![step])));
        assert_eq!(changed[0].action, Action::Update);
        assert_eq!(changed[0].changes.len(), 1, "{changed:?}");
    }

    #[test]
    fn a_watch_from_a_time_starts_at_any_revision() {
        let mut state = WatchState::new(0);
        assert_eq!(rows(state.take(change(40, 41, vec![put(service(41, 1, 1, 2))]))).len(), 1);
        assert_eq!(state.seen_revision(), 41);
    }

    #[test]
    fn duplicates_are_dropped_and_a_gap_is_an_error() {
        let mut state = WatchState::new(4);
        let again = || change(4, 5, vec![put(service(5, 1, 1, 2))]);
        assert_eq!(rows(state.take(again())).len(), 1);
        assert_eq!(rows(state.take(again())), []);
        let gap = state.take(change(6, 7, vec![put(service(7, 1, 1, 3))]));
        assert_eq!(gap, Err(MissingEvents { seen_revision: 5, next: 7 }));
        assert_eq!(state.seen_revision(), 5);
    }
}
