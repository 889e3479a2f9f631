//! Splits a plan into batches that fit into a Raft log entry, without splitting changes that must
//! be atomic.

use std::collections::{BTreeMap, BTreeSet};
use weft_core::store::State;
use weft_core::transaction::BYTES;
use weft_proto::command::{Change, Command};
use weft_proto::convert::encode_changes;
use weft_proto::object::{Object, ObjectKey, Volume};
use weft_proto::time::Timestamp;
use weft_proto::{CommandId, ServiceId};

/// Maximum number of changes in one batch: a conflict in one of them costs the others another
/// round.
const MAX_CHANGES: usize = 1_000;

/// Changes that are committed together or not at all.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AtomicUnit {
    /// Tasks of one slot of a service: an old task must not be stopped unless its replacement is
    /// created, and vice versa.
    Slot(ServiceId, u32),
    /// Any other object.
    Object(ObjectKey),
}

impl AtomicUnit {
    fn of(state: &State, change: &Change) -> AtomicUnit {
        let key = match change {
            Change::Put { object: Object::Task(task), .. } => {
                return AtomicUnit::Slot(task.service, task.slot);
            }
            Change::Put { object: Object::Volume(volume), .. } => {
                return AtomicUnit::of_volume(state, volume);
            }
            // A node's further slices are committed with the ranges that they come from.
            Change::Put { object: Object::Node(node), .. }
                if state
                    .node(node.id)
                    .is_none_or(|old| old.extra_numbers != node.extra_numbers) =>
            {
                ObjectKey::Cluster
            }
            Change::Put { .. }
            | Change::Delete { .. }
            | Change::Guard { .. }
            | Change::UpdateRelease(_) => change.key(),
        };
        let ObjectKey::Task(id) = key else {
            return AtomicUnit::Object(key);
        };
        state
            .task(id)
            .map_or(AtomicUnit::Object(key), |task| AtomicUnit::Slot(task.service, task.slot))
    }

    /// Groups a volume with the first slot that starts to store data in it: the task must not be
    /// placed without the record of where its data is.
    fn of_volume(state: &State, volume: &Volume) -> AtomicUnit {
        let known = state.volume(volume.id);
        let new = volume.copies.iter().find_map(|(node, copy)| {
            copy.slots.iter().find(|(service, slot)| {
                known.is_none_or(|known| known.home(*service, *slot) != Some(*node))
            })
        });
        match new {
            Some((service, slot)) => AtomicUnit::Slot(*service, *slot),
            None => AtomicUnit::Object(ObjectKey::Volume(volume.id)),
        }
    }

    /// Returns the service of a slot, or the object itself.
    pub(super) fn owner(self) -> ObjectKey {
        match self {
            AtomicUnit::Slot(service, _) => ObjectKey::Service(service),
            AtomicUnit::Object(key) => key,
        }
    }
}

/// The encoded changes of one unit.
#[derive(Debug)]
struct EncodedUnit {
    unit: AtomicUnit,
    changes: usize,
    bytes: Vec<u8>,
}

/// One Raft log entry.
#[derive(Debug)]
pub(super) struct Batch(Vec<EncodedUnit>);

impl Batch {
    pub(super) fn changes(&self) -> usize {
        self.0.iter().map(|part| part.changes).sum()
    }

    /// Encodes the batch as a command.
    pub(super) fn command(&self, id: CommandId, at: Timestamp) -> Vec<u8> {
        let head = Command { id, at, changes: Vec::new(), actor: None };
        let mut bytes = head.encode();
        for part in &self.0 {
            bytes.extend_from_slice(&part.bytes);
        }
        bytes
    }
}

/// Iterator over the batches of a plan.
///
/// Order expresses dependency: slots that follow the change of their own service depend on it, and
/// are skipped when it is not committed.
#[derive(Debug)]
pub(super) struct Batches {
    units: std::vec::IntoIter<(AtomicUnit, Vec<Change>)>,
    /// Units that are not retried yet.
    suppressed: BTreeSet<AtomicUnit>,
    /// Services whose own change is not committed.
    skipped: BTreeSet<ServiceId>,
    /// Did not fit into the last batch.
    next: Option<EncodedUnit>,
    /// Halves of rejected batches, the next one last.
    halves: Vec<Batch>,
}

impl Batches {
    /// Groups changes by unit, in order.
    pub(super) fn new(
        state: &State,
        changes: Vec<Change>,
        suppressed: BTreeSet<AtomicUnit>,
    ) -> Batches {
        let mut units: Vec<(AtomicUnit, Vec<Change>)> = Vec::new();
        let mut places: BTreeMap<AtomicUnit, usize> = BTreeMap::new();
        for change in changes {
            let unit = AtomicUnit::of(state, &change);
            let place = *places.entry(unit).or_insert_with(|| {
                units.push((unit, Vec::new()));
                units.len() - 1
            });
            if let Some((_, changes)) = units.get_mut(place) {
                changes.push(change);
            }
        }
        Batches {
            units: units.into_iter(),
            suppressed,
            skipped: BTreeSet::new(),
            next: None,
            halves: Vec::new(),
        }
    }

    fn part(&mut self) -> Option<EncodedUnit> {
        loop {
            let (unit, changes) = self.units.next()?;
            if self.suppressed.contains(&unit) {
                self.skip_dependents(unit);
            } else if !self.is_skipped(unit) {
                return Some(EncodedUnit {
                    unit,
                    changes: changes.len(),
                    bytes: encode_changes(&changes),
                });
            }
        }
    }

    /// Bisects a rejected batch: its halves come next, so that a bad unit is found in few steps.
    /// Returns the unit if it was alone.
    pub(super) fn split(&mut self, mut batch: Batch) -> Option<AtomicUnit> {
        let half = batch.0.len() / 2;
        let second = batch.0.split_off(half);
        if let ([], [part]) = (batch.0.as_slice(), second.as_slice()) {
            self.skip_dependents(part.unit);
            return Some(part.unit);
        }
        self.halves.extend([Batch(second), batch]);
        None
    }

    fn skip_dependents(&mut self, unit: AtomicUnit) {
        if let AtomicUnit::Object(ObjectKey::Service(id)) = unit {
            self.skipped.insert(id);
        }
    }

    fn is_skipped(&self, unit: AtomicUnit) -> bool {
        matches!(unit, AtomicUnit::Slot(service, _) if self.skipped.contains(&service))
    }
}

impl Iterator for Batches {
    type Item = Batch;

    /// Returns the next batch. Encodes it only now: a whole plan may be gigabytes.
    fn next(&mut self) -> Option<Batch> {
        while let Some(mut batch) = self.halves.pop() {
            batch.0.retain(|part| !self.is_skipped(part.unit));
            if !batch.0.is_empty() {
                return Some(batch);
            }
        }
        let mut batch = Batch(Vec::new());
        let (mut changes, mut bytes) = (0, 0);
        let mut next = self.next.take().filter(|part| !self.is_skipped(part.unit));
        while let Some(part) = next.take().or_else(|| self.part()) {
            changes += part.changes;
            bytes += part.bytes.len();
            if !batch.0.is_empty() && (changes > MAX_CHANGES || bytes > BYTES) {
                self.next = Some(part);
                break;
            }
            batch.0.push(part);
        }
        (!batch.0.is_empty()).then_some(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::*;
    use weft_proto::object::Service;

    fn decoded(batch: &Batch) -> Vec<Change> {
        let bytes = batch.command(CommandId::from_entropy(1), Timestamp::default());
        Command::decode(&bytes).unwrap().changes
    }

    fn all(state: &State, changes: Vec<Change>) -> Vec<Batch> {
        Batches::new(state, changes, BTreeSet::new()).collect()
    }

    fn news(service: &Service, count: u32) -> Vec<Change> {
        let task = |n: u32| Change::create(task(u128::from(n) + 5000, service).slot(n));
        (1..=count).map(task).collect()
    }

    #[test]
    fn a_slots_changes_stay_together_and_batches_are_bounded() {
        let web = service(1, 1);
        let old: Vec<Object> =
            (1..=1500_u32).map(|n| task(n.into(), &web).slot(n).into()).collect();
        let state = state(old);
        let changes: Vec<Change> = state
            .tasks()
            .map(|task| Change::remove((**task).clone()))
            .chain(news(&web, 1500))
            .collect();
        let batches = all(&state, changes.clone());
        for batch in &batches {
            assert!(batch.changes() <= MAX_CHANGES);
            assert_eq!(batch.changes(), 2 * batch.0.len(), "both of a slot");
        }
        let created: usize = batches.iter().map(|batch| decoded(batch).len()).sum();
        assert_eq!(created, changes.len());
        assert!(batches.len() <= 4, "{}", batches.len());
    }

    #[test]
    fn whatever_makes_a_spec_large_makes_batches_small() {
        let large = "x".repeat(100_000);
        let spec = |change: fn(&mut weft_proto::spec::TaskSpec, String)| {
            let mut web = service(1, 1);
            change(&mut web.spec.task, large.clone());
            web
        };
        let services = [
            spec(|spec, large| spec.env = vec![large]),
            spec(|spec, large| {
                let mut file = file(&secret(1, 1), 1);
                file.target = large;
                spec.files = vec![file];
            }),
        ];
        for web in services {
            for batch in all(&State::default(), news(&web, 20)) {
                let bytes = batch.command(CommandId::from_entropy(1), Timestamp::default());
                assert!(bytes.len() <= BYTES + 100, "{}", bytes.len());
            }
        }
    }

    #[test]
    fn more_nodes_than_fit_into_an_entry_can_change_their_status_at_once() {
        let mut nodes: Vec<_> = (1..=250).map(node).collect();
        nodes.iter_mut().for_each(|node| node.status.message = "x".repeat(5_000));
        let state = state(nodes.into_iter().map(Object::from).collect());
        let changes = state.nodes().map(|node| Change::update((**node).clone())).collect();
        let batches = all(&state, changes);
        assert_eq!(batches.iter().map(Batch::changes).sum::<usize>(), 250);
        for batch in batches {
            let bytes = batch.command(CommandId::from_entropy(1), Timestamp::default());
            assert!(bytes.len() <= BYTES + 100, "{}", bytes.len());
        }
    }

    #[test]
    fn bad_unit_is_isolated_in_few_steps_and_all_others_are_committed() {
        let web = service(1, 1);
        let (bad, mut tried, mut created) = (AtomicUnit::Slot(web.id, 700), 0, 0);
        let mut batches = Batches::new(&State::default(), news(&web, 1000), BTreeSet::new());
        while let Some(batch) = batches.next() {
            tried += 1;
            if !batch.0.iter().any(|part| part.unit == bad) {
                created += batch.changes();
            } else if let Some(alone) = batches.split(batch) {
                assert_eq!(alone, bad);
            }
        }
        assert_eq!(created, 999);
        assert!(tried <= 21, "{tried}");
    }

    #[test]
    fn dependents_of_a_service_are_skipped_when_its_own_change_fails() {
        let (web, db) = (service(1, 1), service(2, 1));
        let changes = vec![
            Change::create(task(1, &web).slot(9)),
            Change::update(web.clone()),
            Change::create(task(2, &web)),
            Change::create(task(3, &db)),
        ];
        let own = AtomicUnit::Object(ObjectKey::Service(web.id));
        let kept = |batch: Batch| batch.0.iter().map(|part| part.unit).collect::<Vec<_>>();
        let expected = [AtomicUnit::Slot(web.id, 9), AtomicUnit::Slot(db.id, 1)];
        let mut suppressed = Batches::new(&State::default(), changes.clone(), [own].into());
        assert_eq!(kept(suppressed.next().unwrap()), expected);

        let mut refused = Batches::new(&State::default(), changes, BTreeSet::new());
        let mut created = Vec::new();
        while let Some(batch) = refused.next() {
            if batch.0.iter().any(|part| part.unit == own) {
                refused.split(batch);
            } else {
                created.extend(kept(batch));
            }
        }
        assert_eq!(created, expected);
    }
}
