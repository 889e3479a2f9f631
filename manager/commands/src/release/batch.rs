//! Collects the changes of several steps into one transaction of bounded size.
//!
//! Each step was decided on a copy of the state that has the steps before it. The revisions of that
//! copy mean nothing to the store, so none of them may get into the transaction.

use std::collections::BTreeSet;
use weft_core::transaction::BYTES;
use weft_proto::command::Change;
use weft_proto::convert::encode_changes;
use weft_proto::object::{Object, ObjectKey, ReleaseStep, RoutesChange, StackRelease};
use weft_proto::spec::ServiceSpec;

/// Number of transactions over which a release spreads its steps. Each costs a round that looks at all
/// steps, so this must not grow with the stack. Each is also one record of the audit log, so a stack of
/// the usual size has a record for every service.
const TRANSACTIONS: usize = 20;

/// Returns how many services a transaction of a release may write.
pub(crate) fn max_services(release: &StackRelease) -> usize {
    release.steps().len().div_ceil(TRANSACTIONS).max(1)
}

/// The changes that are committed together with a release.
pub(super) struct Batch {
    changes: Vec<Change>,
    written: BTreeSet<ObjectKey>,
    /// Number of steps with changes that it still takes.
    room: usize,
    /// Size of the changes, and of the steps that the release is written with.
    bytes: usize,
    /// The revision of the real state, until the first change of routes is checked against that.
    unchecked: Option<u64>,
}

impl Batch {
    /// Begins a transaction that is decided at this revision.
    pub(super) fn new(revision: u64, max_services: usize) -> Self {
        Batch {
            changes: Vec::new(),
            written: BTreeSet::new(),
            room: max_services,
            bytes: 0,
            unchecked: Some(revision),
        }
    }

    /// Checks whether further steps are left to the next round.
    pub(super) fn is_full(&self) -> bool {
        self.room == 0 || self.bytes >= BYTES
    }

    pub(super) fn has_changes(&self) -> bool {
        !self.changes.is_empty()
    }

    /// Checks whether changes expect a version that this transaction has yet to give, as those after
    /// the growth of a network do.
    pub(super) fn precedes(&self, changes: &[Change]) -> bool {
        changes.iter().any(|change| self.written.contains(&change.key()))
    }

    /// Adds a step that has changed, with what it writes.
    pub(super) fn add(&mut self, step: &ReleaseStep, changes: Vec<Change>) {
        let specs = step.before.iter().chain([&step.spec]);
        self.bytes += specs.map(ServiceSpec::encoded_len).sum::<usize>() + step.error.len();
        self.bytes += encode_changes(&changes).len();
        self.room = self.room.saturating_sub(usize::from(!changes.is_empty()));
        for mut change in changes {
            // The routes were compared with each other on the copy. If no other transaction has changed
            // any since, that holds for all, and the store must not take the first for a rival.
            if let Change::Put { object: Object::Service(service), .. } = &mut change
                && let Some(RoutesChange::Checked(revision)) = &mut service.routes
            {
                *revision = self.unchecked.take().unwrap_or(u64::MAX);
            }
            if !matches!(change, Change::Guard { .. }) {
                self.written.insert(change.key());
            }
            self.changes.push(change);
        }
    }

    pub(super) fn into_changes(self) -> Vec<Change> {
        self.changes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture::{after, network, service, state};
    use weft_core::store::{State, apply};
    use weft_proto::CommandId;
    use weft_proto::command::{Command, Precondition};
    use weft_proto::object::{Service, StepGoal};
    use weft_proto::time::Timestamp;

    fn step() -> ReleaseStep {
        let service = service(1, 1);
        ReleaseStep::new(StepGoal::Deploy, service.id, service.spec)
    }

    fn routed(number: u8, revision: u64) -> Vec<Change> {
        let routes = Some(RoutesChange::Checked(revision));
        vec![Change::create(Service { routes, ..service(number, 1) })]
    }

    #[test]
    fn new_routes_conflict_with_those_of_another_transaction_and_not_with_each_other() {
        let (read, at) = (state(vec![network(1).into()]), Timestamp::default());
        let mut batch = Batch::new(read.revision(), 3);
        for number in 1..=3 {
            batch.add(&step(), routed(number, read.revision() + u64::from(number)));
        }
        let (id, changes) = (CommandId::from_entropy(u128::MAX), batch.into_changes());
        let command = Command { id, at, changes, actor: None };
        let is_accepted = |now: &State| apply(now, now.index() + 100, &command).result.is_ok();
        assert!(is_accepted(&read));
        assert!(!is_accepted(&after(&read, at, routed(4, read.revision()))));
    }

    #[test]
    fn a_step_waits_for_the_next_transaction_if_it_has_read_what_this_one_writes() {
        let key = ObjectKey::Network(network(1).id);
        let guard = || vec![Change::Guard { key, expect: Precondition::Version(1) }];
        let mut batch = Batch::new(1, 3);
        batch.add(&step(), guard());
        assert!(!batch.precedes(&guard()));
        batch.add(&step(), vec![Change::update(network(1))]);
        assert!(batch.precedes(&guard()));
    }

    #[test]
    fn steps_without_changes_fill_it_only_by_their_size() {
        let (mut batch, mut large) = (Batch::new(1, 1), step());
        large.spec.task.env = vec!["x".repeat(BYTES / 2)];
        batch.add(&large, Vec::new());
        assert!(!batch.is_full());
        batch.add(&large, Vec::new());
        assert!(batch.is_full());
    }
}
