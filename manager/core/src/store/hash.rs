//! Hashes the whole state, to compare replicas.

use crate::store::State;
use aws_lc_rs::digest::{Context, SHA256};
use prost::Message;
use weft_proto::wire;

/// Changed whenever the hashed content changes, so that replicas of different releases do not look
/// diverged.
const LAYOUT: &[u8] = b"weft state 3";

impl State {
    /// Returns the SHA-256 of everything that is replicated: all objects by kind and ID, the
    /// recently applied commands, the tombstones, the audit log and the parts of incomplete
    /// commands, oldest first. Replicas at the same revision have the same hash. Walks the whole
    /// state: not for the path of a request.
    pub fn hash(&self) -> [u8; 32] {
        let mut hash = Context::new(&SHA256);
        hash.update(LAYOUT);
        hash.update(&self.revision().to_be_bytes());
        for item in self.items() {
            record(&mut hash, &wire::Object::from(&item));
        }
        // Marks the end of the objects: none of them is a message without a kind.
        record(&mut hash, &wire::Object { kind: None });
        for applied in self.recent() {
            record(&mut hash, &wire::AppliedCommand::from(&applied));
        }
        record(&mut hash, &wire::AppliedCommand::default());
        for node in self.tombstones() {
            record(&mut hash, &wire::RemovedNode::from(&**node));
        }
        record(&mut hash, &wire::RemovedNode::default());
        for one in self.audit() {
            record(&mut hash, &wire::AuditRecord::from(&**one));
        }
        for part in self.parts.iter() {
            record(&mut hash, &wire::CommandPart::from(part));
        }
        let digest = hash.finish();
        let mut bytes = [0; 32];
        bytes.copy_from_slice(digest.as_ref());
        bytes
    }
}

/// Adds a message with a length prefix, so that no two lists of messages have the same bytes.
fn record(hash: &mut Context, message: &impl Message) {
    hash.update(&message.encode_length_delimited_to_vec());
}

#[cfg(test)]
mod tests {
    use crate::fixture;
    use crate::fixture::{network, service, state};
    use crate::store::{State, apply};
    use weft_proto::command::{Change, Command};
    use weft_proto::time::Timestamp;

    fn create(n: u8) -> Command {
        fixture::command(n.into(), Timestamp::from_millis(1), vec![Change::create(network(n))])
    }

    #[test]
    fn replicas_agree_however_they_reached_a_state() {
        let start = state(vec![service(1, 1).into()]);
        let live = apply(&start, 5, &create(2)).state;
        let restored = State::from_snapshot(live.to_snapshot());
        assert_eq!(live.hash(), restored.hash());
    }

    #[test]
    fn every_difference_shows() {
        let start = state(vec![service(1, 1).into()]);
        let with = apply(&start, 5, &create(2)).state;
        let other = apply(&start, 5, &create(3)).state;
        assert_ne!(start.hash(), with.hash());
        assert_ne!(with.hash(), other.hash());
        // The same objects, but only one state would recognize the command again.
        let mut forgetful = with.to_snapshot();
        forgetful.recent.pop();
        assert_ne!(State::from_snapshot(forgetful).hash(), with.hash());
    }
}
