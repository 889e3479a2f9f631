//! Applies committed log entries to the store (the Raft state machine).

use crate::store::Store;
use parking_lot::Mutex;
use std::io::Read;
use std::sync::Arc;
use weft_core::store::State;
use weft_proto::command::{Conflict, ConflictKind, StoreSnapshot};
use weft_proto::convert::{ConvertError, Decoder, decode_entry, encode_result, encode_results};
use weft_raft::{Capture, RestoreError, StateMachine};

/// Sizes up to which an entry is applied within some milliseconds, even if its commands scan the
/// state.
const SMALL_ENTRY: usize = 64 << 10;
const SMALL_STATE: usize = 2_000;

/// Implements the Raft state machine on a [`Store`].
#[derive(Debug)]
pub struct StoreMachine {
    store: Arc<Store>,
    decoder: Mutex<Decoder>,
}

impl StoreMachine {
    /// Creates the state machine that writes to `store`.
    pub fn new(store: Arc<Store>) -> Self {
        Self { store, decoder: Mutex::default() }
    }
}

impl StateMachine for StoreMachine {
    fn apply(&self, index: u64, entry: &[u8]) -> Vec<u8> {
        let (commands, batch) = match decode_entry(entry) {
            Ok(read) => read,
            Err(problem) => {
                let result = Err(undecodable(index, &problem));
                self.store.advance(index);
                return encode_result(&result);
            }
        };
        let mut decoder = self.decoder.lock();
        let commands = commands
            .iter()
            .map(|bytes| decoder.proposal(bytes).map_err(|problem| undecodable(index, &problem)));
        let results = self.store.apply_all(index, entry.len(), commands);
        let mut results = results.iter().map(encode_result);
        if batch {
            return encode_results(results.collect());
        }
        results.next().unwrap_or_default()
    }

    fn may_be_slow(&self, entry: &[u8]) -> bool {
        entry.len() > SMALL_ENTRY || self.store.view().count_objects() > SMALL_STATE
    }

    fn advance(&self, index: u64) {
        self.store.advance(index);
    }

    fn snapshot(&self) -> Capture {
        let view = self.store.view();
        Box::new(move |out| view.write_snapshot(out))
    }

    fn restore(&self, index: u64, from: &mut dyn Read) -> Result<(), RestoreError> {
        let mut state = State::default();
        StoreSnapshot::decode_stream(from, |piece| state.restore_piece(piece))
            .map_err(|problem| RestoreError(Box::new(problem)))?;
        self.store.restore(state.at_index(index));
        Ok(())
    }
}

/// Committed entries are the same on every replica, so all of them reject it consistently.
fn undecodable(index: u64, problem: &ConvertError) -> Conflict {
    tracing::error!(index, %problem, "cannot decode a log entry");
    Conflict { kind: ConflictKind::Invalid, message: problem.to_string() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_core::fixture;
    use weft_core::fixture::network;
    use weft_proto::CommandId;
    use weft_proto::command::{Change, Command, CommandResult, Precondition};
    use weft_proto::convert::{decode_result, decode_results, encode_entry};
    use weft_proto::time::Timestamp;

    fn machine() -> StoreMachine {
        StoreMachine::new(Arc::new(Store::default()))
    }

    /// Restores a snapshot of one replica on another.
    fn hand_over(capture: Capture, to: &StoreMachine, index: u64) {
        let mut bytes = Vec::new();
        capture(&mut bytes).unwrap();
        let whole = StoreSnapshot::decode(&bytes).unwrap();
        assert_eq!(whole.encode(), bytes, "one message, written piece by piece");
        to.restore(index, &mut bytes.as_slice()).unwrap();
    }

    fn create(n: u8) -> Vec<u8> {
        let command =
            fixture::command(n.into(), Timestamp::from_millis(1), vec![Change::create(network(n))]);
        command.encode()
    }

    #[test]
    fn a_replica_that_starts_from_a_snapshot_has_the_same_state() {
        let first = machine();
        assert_eq!(decode_result(&first.apply(1, &create(1))).unwrap(), Ok(1));
        let capture = first.snapshot();
        first.apply(2, &create(2));
        let second = machine();
        // There are entries without a command between the last command and the end of the snapshot.
        hand_over(capture, &second, 5);
        let view = second.store.view();
        assert_eq!((view.revision(), view.networks().count()), (5, 1));
        let again = decode_result(&second.apply(6, &create(1))).unwrap();
        assert_eq!(again, Ok(1), "a retried command is recognised across snapshots");
    }

    fn results(bytes: &[u8]) -> Vec<CommandResult> {
        let results = decode_results(bytes).unwrap();
        results.iter().map(|one| decode_result(one).unwrap()).collect()
    }

    #[test]
    fn each_command_of_an_entry_has_its_own_result_and_its_own_revision() {
        let machine = machine();
        let garbage = b"\xff\xff".to_vec();
        let entry = encode_entry(vec![create(1), create(1), garbage, create(2)]);
        let results = results(&machine.apply(5, &entry));
        assert_eq!(results[0], Ok(5));
        assert_eq!(results[1], Ok(5), "the same command again");
        assert_eq!(results[2].as_ref().unwrap_err().kind, ConflictKind::Invalid);
        assert_eq!(results[3], Ok(6));
        let view = machine.store.view();
        assert_eq!((view.revision(), view.index()), (6, 5));
        // Revisions are ahead of the log index, and stay ahead until it catches up.
        let next = machine.apply(6, &create(3));
        assert_eq!(decode_result(&next).unwrap(), Ok(7));
        machine.advance(20);
        assert_eq!(decode_result(&machine.apply(21, &create(4))).unwrap(), Ok(21));
    }

    #[test]
    fn two_writes_of_one_object_in_one_entry_have_two_versions() {
        let machine = machine();
        machine.apply(1, &create(1));
        let object = network(1);
        let write = |n: u8, expect| {
            let changes = vec![Change::Put { object: object.clone().into(), expect }];
            let id = CommandId::from_entropy(n.into());
            let at = Timestamp::from_millis(1);
            Command { id, at, changes, actor: None }.encode()
        };
        let entry = encode_entry(vec![
            write(2, Precondition::Version(1)),
            write(3, Precondition::Version(1)),
            write(4, Precondition::Any),
            write(5, Precondition::Version(2)),
        ]);
        let results = results(&machine.apply(2, &entry));
        assert_eq!(results[0], Ok(2));
        let beaten = |n: usize| results[n].as_ref().unwrap_err().kind;
        assert_eq!(beaten(1), ConflictKind::Version, "the first one won");
        assert_eq!(results[2], Ok(3));
        // A client that knows version 2 cannot overwrite version 3 by accident.
        assert_eq!(beaten(3), ConflictKind::Version);
        let deltas = machine.store.deltas_since(1, 10).unwrap();
        let revisions: Vec<_> = deltas.iter().map(|d| (d.previous, d.revision)).collect();
        assert_eq!(revisions, [(1, 2), (2, 3)]);
    }

    #[test]
    fn replica_restarted_from_a_snapshot_continues_with_the_same_revisions() {
        let first = machine();
        first.apply(1, &encode_entry(vec![create(1), create(2), create(3)]));
        let second = machine();
        hand_over(first.snapshot(), &second, 1);
        for machine in [&first, &second] {
            machine.apply(2, &encode_entry(vec![create(4), create(5)]));
        }
        let (first, second) = (first.store.view(), second.store.view());
        assert_eq!((second.revision(), second.index()), (5, 2));
        assert_eq!(first.hash(), second.hash());
    }

    #[test]
    fn undecodable_entry_is_rejected_and_skipped() {
        let machine = machine();
        let refused = decode_result(&machine.apply(3, b"\xff\xff")).unwrap();
        assert_eq!(refused.unwrap_err().kind, ConflictKind::Invalid);
        assert_eq!(machine.store.view().revision(), 3);
        assert!(machine.restore(4, &mut b"\xff\xff".as_slice()).is_err());
    }
}
