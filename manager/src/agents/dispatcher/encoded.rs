//! Encodes messages to agents in parts that sessions share. Pure.
//!
//! Concatenated protobuf messages decode as one, with the elements of their repeated fields in a
//! row. So an assignment is encoded once, however many nodes get it, and a message is a header
//! followed by references to such parts.

use crate::agents::dispatcher::delta::AssignmentChange;
use bytes::{BufMut, Bytes};
use prost::Message;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use weft_proto::assignment::{Assignment, AssignmentKey};
use weft_proto::resume::Digest;
use weft_proto::wire;

/// Protobuf key of `ManagerMessage.assignments`: field 2, length-delimited.
const ASSIGNMENTS_KEY: u8 = (2 << 3) | 2;

/// A message with its gRPC framing, as the concatenation of these parts.
#[derive(Clone, Debug)]
pub(super) struct Encoded(pub(super) Vec<Bytes>);

impl Encoded {
    /// Frames a message that begins with `head`.
    fn framed(head: &[u8], rest: Vec<Bytes>) -> Encoded {
        // Not compressed. Agents refuse messages long before the length overflows.
        let mut first = vec![0];
        first.put_u32(u32::try_from(head.len() + length(&rest)).unwrap_or(u32::MAX));
        first.put_slice(head);
        Encoded([first.into()].into_iter().chain(rest).collect())
    }
}

impl From<wire::ManagerMessage> for Encoded {
    fn from(message: wire::ManagerMessage) -> Encoded {
        Encoded::framed(&message.encode_to_vec(), Vec::new())
    }
}

/// A snapshot or a delta.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Update {
    pub(super) revision: u64,
    pub(super) snapshot: bool,
    pub(super) managers: Vec<SocketAddr>,
    /// Empty if the revision is not new.
    pub(super) receipt: Vec<u8>,
    /// Its upserts and removals.
    pub(super) parts: Vec<Bytes>,
}

impl From<Update> for Encoded {
    fn from(update: Update) -> Encoded {
        let fields = wire::Assignments {
            revision: update.revision,
            snapshot: update.snapshot,
            receipt: update.receipt,
            manager_addrs: update.managers.iter().map(ToString::to_string).collect(),
            ..wire::Assignments::default()
        }
        .encode_to_vec();
        let mut head = vec![ASSIGNMENTS_KEY];
        // A vector has room for anything.
        let _ = prost::encode_length_delimiter(fields.len() + length(&update.parts), &mut head);
        head.extend(fields);
        Encoded::framed(&head, update.parts)
    }
}

fn length(parts: &[Bytes]) -> usize {
    parts.iter().map(Bytes::len).sum()
}

/// Encodes assignments as one part of an [`Update`].
pub(super) fn upserts(assignments: impl IntoIterator<Item = Assignment>) -> Bytes {
    let upserts = assignments.into_iter().map(|one| (&one).into()).collect();
    wire::Assignments { upserts, ..wire::Assignments::default() }.encode_to_vec().into()
}

/// Encoded assignments with their digest.
#[derive(Debug)]
pub(super) struct Part {
    pub(super) bytes: Bytes,
    pub(super) digest: Digest,
}

impl Part {
    pub(super) fn of(assignments: impl IntoIterator<Item = Assignment>) -> Part {
        let all: Vec<_> = assignments.into_iter().collect();
        Part { digest: all.iter().map(Digest::of).sum(), bytes: upserts(all) }
    }
}

/// Encoded changes of assignments.
#[derive(Debug, Default)]
pub(super) struct Changes {
    /// The last upsert or removal of each.
    records: BTreeMap<AssignmentKey, Bytes>,
    /// The changes of its backends since, in order. Only a session's own changes have any.
    backends: BTreeMap<AssignmentKey, Vec<Bytes>>,
}

impl Changes {
    pub(super) fn of(changes: &[AssignmentChange]) -> Changes {
        Changes { records: changes.iter().map(encode).collect(), backends: BTreeMap::new() }
    }

    /// Adds later upserts and removals, without copying their encoding.
    pub(super) fn share(&mut self, later: &Changes) {
        later.records.iter().for_each(|(key, part)| self.put((*key, part.clone())));
    }

    /// Adds an upsert or removal.
    pub(super) fn put(&mut self, (key, part): (AssignmentKey, Bytes)) {
        self.backends.remove(&key);
        self.records.insert(key, part);
    }

    /// Adds a change of backends.
    pub(super) fn amend(&mut self, key: AssignmentKey, part: Bytes) {
        self.backends.entry(key).or_default().push(part);
    }

    /// Lists what is upserted or removed.
    pub(super) fn keys(&self) -> impl Iterator<Item = AssignmentKey> {
        self.records.keys().copied()
    }

    pub(super) fn len(&self) -> usize {
        self.records.len() + self.backends.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(super) fn into_parts(self) -> Vec<Bytes> {
        self.records.into_values().chain(self.backends.into_values().flatten()).collect()
    }
}

impl Extend<AssignmentChange> for Changes {
    fn extend<I: IntoIterator<Item = AssignmentChange>>(&mut self, changes: I) {
        changes.into_iter().for_each(|change| self.put(encode(&change)));
    }
}

impl FromIterator<AssignmentChange> for Changes {
    fn from_iter<I: IntoIterator<Item = AssignmentChange>>(changes: I) -> Changes {
        let mut all = Changes::default();
        all.extend(changes);
        all
    }
}

pub(super) fn encode((key, assignment): &AssignmentChange) -> (AssignmentKey, Bytes) {
    let mut part = wire::Assignments::default();
    match assignment {
        Some(assignment) => part.upserts = vec![assignment.into()],
        None => part.removals = vec![key.into()],
    }
    (*key, part.encode_to_vec().into())
}

#[cfg(test)]
impl Update {
    /// Reads the message as an agent does.
    pub(super) fn decode(self) -> weft_proto::assignment::Assignments {
        self.into_wire().try_into().unwrap()
    }

    pub(super) fn into_wire(self) -> wire::Assignments {
        let bytes = Encoded::from(self).0.concat();
        let (prefix, message) = bytes.split_at(5);
        assert_eq!(prefix[1..], u32::try_from(message.len()).unwrap().to_be_bytes());
        let kind = wire::ManagerMessage::decode(message).unwrap().kind;
        let Some(wire::manager_message::Kind::Assignments(update)) = kind else {
            panic!("{kind:?}");
        };
        update
    }
}
