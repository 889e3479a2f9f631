use super::*;

/// The replicas of a service.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Replicas(u32);

impl Kept for Replicas {
    fn keep(object: wire::object::Kind) -> Option<Self> {
        let wire::object::Kind::Service(service) = object else { return None };
        Some(Replicas(service.spec?.replicated?.replicas))
    }
}

fn service(id: &str, replicas: u32) -> wire::Object {
    let replicated = Some(wire::ReplicatedMode { replicas });
    let spec = Some(wire::ServiceSpec { replicated, ..wire::ServiceSpec::default() });
    let service = wire::Service { id: id.to_owned(), spec, ..wire::Service::default() };
    wire::Object { kind: Some(wire::object::Kind::Service(service)) }
}

fn event(kind: Kind) -> wire::WatchEvent {
    wire::WatchEvent { kind: Some(kind) }
}

fn change(previous: u64, revision: u64, step: wire::WatchStep) -> wire::WatchEvent {
    event(Kind::Change(wire::WatchChange { revision, previous, at_ms: 7, steps: vec![step] }))
}

fn put(id: &str, replicas: u32) -> wire::WatchStep {
    wire::WatchStep { kind: Some(StepKind::Put(service(id, replicas))), before: None }
}

fn snapshot(revision: u64, objects: Vec<wire::Object>, last: bool) -> wire::WatchEvent {
    event(Kind::Snapshot(wire::WatchSnapshot { revision, objects, last }))
}

/// Returns the old and the new replicas of each change.
fn take(tracker: &mut Tracker<Replicas>, event: wire::WatchEvent) -> Vec<[Option<u32>; 2]> {
    let Update::Changes(changes) = tracker.take(event).unwrap() else { panic!("missed") };
    let values = changes.into_iter().map(|change| match change.step {
        Step::Put { old, new, .. } => [old, Some(new)],
        Step::Removed { old, .. } => [old, None],
    });
    values.map(|both| both.map(|value| value.map(|replicas| replicas.0))).collect()
}

#[test]
fn each_change_has_the_old_and_the_new_value() {
    let mut tracker = Tracker::new(4);
    assert_eq!(take(&mut tracker, change(4, 5, put("a", 2))), [[None, Some(2)]]);
    assert_eq!(take(&mut tracker, change(5, 6, put("a", 5))), [[Some(2), Some(5)]]);
    let key = Some(wire::ObjectKey { kind: Some(wire::object_key::Kind::Service("a".to_owned())) });
    let kind = Some(StepKind::Deleted(wire::WatchDeleted { key, name: "web".to_owned() }));
    let removed = change(6, 7, wire::WatchStep { kind, before: None });
    assert_eq!(take(&mut tracker, removed), [[Some(5), None]]);
    assert_eq!(take(&mut tracker, change(7, 8, put("a", 1))), [[None, Some(1)]]);
    assert_eq!(tracker.revision(), 8);
}

#[test]
fn a_watch_from_a_time_starts_at_any_revision_and_is_sent_the_old_value() {
    let mut tracker = Tracker::new(0);
    let step = wire::WatchStep { before: Some(service("a", 2)), ..put("a", 5) };
    assert_eq!(take(&mut tracker, change(40, 41, step)), [[Some(2), Some(5)]]);
    assert_eq!(tracker.revision(), 41);
}

#[test]
fn duplicates_are_dropped_and_a_gap_is_an_error() {
    let mut tracker = Tracker::new(4);
    assert_eq!(take(&mut tracker, change(4, 5, put("a", 2))).len(), 1);
    assert_eq!(take(&mut tracker, change(4, 5, put("a", 2))).len(), 0);
    let gap = tracker.take(change(6, 7, put("a", 3)));
    assert_eq!(gap, Err(Gap { seen: 5, next: 7 }));
    assert_eq!(tracker.revision(), 5);
}

#[test]
fn objects_that_were_removed_during_a_resync_are_forgotten() {
    let mut tracker = Tracker::new(0);
    take(&mut tracker, snapshot(4, vec![service("a", 1), service("b", 1)], true));
    let resync = wire::WatchResync { since_revision: 4, reason: "compacted".to_owned() };
    let missed = Update::Missed { since: 4, reason: "compacted".to_owned() };
    assert_eq!(tracker.take(event(Kind::Resync(resync))), Ok(missed));
    take(&mut tracker, snapshot(9, vec![service("b", 2)], false));
    assert_eq!((tracker.revision(), tracker.confirmed_revision()), (4, None));
    take(&mut tracker, snapshot(9, Vec::new(), true));
    assert_eq!(tracker.confirmed_revision(), Some(9));
    assert_eq!(take(&mut tracker, change(9, 10, put("a", 3))), [[None, Some(3)]]);
    assert_eq!(take(&mut tracker, change(10, 11, put("b", 3))), [[Some(2), Some(3)]]);
}

#[test]
fn a_broken_stream_leaves_no_part_of_a_snapshot_and_no_confirmed_revision() {
    let mut tracker = Tracker::new(0);
    take(&mut tracker, event(Kind::Progress(wire::WatchProgress { revision: 3 })));
    take(&mut tracker, snapshot(4, vec![service("a", 1)], false));
    tracker.interrupted();
    assert_eq!((tracker.revision(), tracker.confirmed_revision()), (3, None));
    take(&mut tracker, snapshot(5, Vec::new(), true));
    assert_eq!(take(&mut tracker, change(5, 6, put("a", 3))), [[None, Some(3)]]);
}
