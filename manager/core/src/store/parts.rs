//! Replicates a transaction that is larger than a log entry in parts (chunking, as in Vault).
//!
//! The parts are state like any other until the last one applies the command atomically. So neither a
//! new leader nor a snapshot between two of them makes a difference.

use crate::store::apply::Step;
use crate::store::item::Item;
use crate::store::state::State;
use std::sync::Arc;
use std::time::Duration;
use weft_proto::CommandId;
use weft_proto::command::{
    Change, Command, CommandPart, CommandResult, Conflict, ConflictKind, MAX_COMMAND_BYTES,
    MAX_ENTRY_BYTES,
};
use weft_proto::object::Object;
use weft_proto::time::Timestamp;

/// Maximum size of a part, in bytes: half a log entry, so that none delays other writes for long.
const PART_BYTES: usize = MAX_ENTRY_BYTES / 2;
/// Time after which an incomplete command is abandoned, by the commands' timestamps. The largest one
/// needs 5 Mbit/s to arrive within it.
const ABANDONED_AFTER: Duration = Duration::from_secs(15 * 60);

/// Returns the maximum size of a transaction with these changes, in bytes. Only releases may take
/// several log entries: all else can be split into transactions, and is.
pub fn max_transaction_bytes(state: &State, changes: &[Change]) -> usize {
    let writes_release = |change: &Change| {
        matches!(change, Change::Put { object: Object::Release(_), .. } | Change::UpdateRelease(_))
    };
    if state.is_finalized() && changes.iter().any(writes_release) {
        MAX_COMMAND_BYTES
    } else {
        MAX_ENTRY_BYTES
    }
}

/// A command exceeds [`max_transaction_bytes`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the command is too large: {size} bytes (limit {limit})")]
pub struct CommandTooLarge {
    size: usize,
    limit: usize,
}

/// An encoded command. Each entry is proposed once the one before it has been accepted.
pub struct LogEntries {
    /// Parts that change no object; none if the command fits into one entry.
    pub earlier: Vec<Vec<u8>>,
    /// The entry whose result is that of the command.
    pub last: Vec<u8>,
}

impl std::fmt::Debug for LogEntries {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LogEntries").field("earlier", &self.earlier.len()).finish_non_exhaustive()
    }
}

impl LogEntries {
    /// Encodes a command. `new_id` is called only if it takes several entries.
    ///
    /// # Errors
    /// It is too large.
    pub fn of(
        state: &State,
        command: &Command,
        new_id: impl FnOnce() -> CommandId,
    ) -> Result<Self, CommandTooLarge> {
        let bytes = command.encode();
        let size = bytes.len();
        if size <= MAX_ENTRY_BYTES {
            return Ok(LogEntries { earlier: Vec::new(), last: bytes });
        }
        let limit = max_transaction_bytes(state, &command.changes);
        if size > limit {
            return Err(CommandTooLarge { size, limit });
        }
        // A short last part would pass for a quick entry, although it applies the whole command.
        let pieces = bytes.chunks(size.div_ceil(size.div_ceil(PART_BYTES)));
        let (upload, count, at) = (new_id(), pieces.len(), command.at);
        let encode = |(number, data): (usize, &[u8])| {
            let data = data.into();
            CommandPart { upload, command: command.id, at, number, count, data }.encode()
        };
        let mut earlier: Vec<Vec<u8>> = pieces.enumerate().map(encode).collect();
        let last = earlier.pop().unwrap_or_default();
        Ok(LogEntries { earlier, last })
    }
}

impl State {
    /// Like [`State::transact`], for a part of a command. The result of any but the last one only
    /// says whether the next may follow.
    pub fn transact_part(
        &mut self,
        index: u64,
        part: CommandPart,
    ) -> (CommandResult, Vec<Step>, Vec<Item>) {
        let unchanged = |result: CommandResult| (result, Vec::new(), Vec::new());
        self.drop_abandoned_parts(part.at);
        if let Some(outcome) = self.outcome(part.command) {
            self.drop_upload(part.upload);
            return unchanged(outcome);
        }
        let received = self.parts_of(part.upload).count();
        if part.number > received {
            return unchanged(Err(missing_parts()));
        }
        if !part.is_last() {
            // Otherwise it is repeated, after an unknown outcome.
            if part.number == received {
                self.keep_part(part, MAX_COMMAND_BYTES);
            }
            return unchanged(Ok(self.revision()));
        }
        let pieces = self.parts_of(part.upload).chain([&part]).map(|it| &*it.data);
        let decoded = Command::decode(&pieces.collect::<Vec<&[u8]>>().concat());
        self.drop_upload(part.upload);
        match decoded {
            Ok(command) => self.transact(index, command),
            Err(problem) => {
                let message = problem.to_string();
                unchanged(Err(Conflict { kind: ConflictKind::Invalid, message }))
            }
        }
    }

    fn parts_of(&self, upload: CommandId) -> impl Iterator<Item = &CommandPart> {
        self.parts.iter().filter(move |part| part.upload == upload)
    }

    /// Adds a part, and drops the commands that began first until at most `limit` bytes are left.
    /// Refusing it would let abandoned ones block all others.
    fn keep_part(&mut self, part: CommandPart, limit: usize) {
        Arc::make_mut(&mut self.parts).push(part);
        while self.parts.iter().map(|it| it.data.len()).sum::<usize>() > limit
            && let Some(oldest) = self.parts.first().map(|it| it.upload)
        {
            self.drop_upload(oldest);
        }
    }

    /// Drops the parts whose proposer has given up, or has died.
    pub(super) fn drop_abandoned_parts(&mut self, now: Timestamp) {
        self.drop_parts(|part| now.since(part.at) > ABANDONED_AFTER);
    }

    fn drop_upload(&mut self, upload: CommandId) {
        self.drop_parts(|part| part.upload == upload);
    }

    fn drop_parts(&mut self, is_dropped: impl Fn(&CommandPart) -> bool) {
        if self.parts.iter().any(&is_dropped) {
            Arc::make_mut(&mut self.parts).retain(|part| !is_dropped(part));
        }
    }
}

/// Its kind makes the proposer decide again.
fn missing_parts() -> Conflict {
    Conflict {
        kind: ConflictKind::Version,
        message: "a large change was not stored, because too many were sent at once, it took too \
                  long, or the clocks of the managers differ"
            .to_owned(),
    }
}

#[cfg(test)]
#[path = "parts_tests.rs"]
mod tests;
