//! Defines the parts in which a command that is larger than a log entry is replicated (chunking).

use crate::id::CommandId;
use crate::time::Timestamp;
use std::fmt;
use std::sync::Arc;

/// Maximum size of an entry of the Raft log, in bytes.
pub const MAX_ENTRY_BYTES: usize = 1 << 20;
/// Maximum size of a release, in bytes. The files of a stack may have 64 MiB, which a release holds up
/// to three times: as they are, as they were, and for its automatic rollback.
pub const MAX_RELEASE_BYTES: usize = 256 << 20;
/// Maximum size of a command that is sent in parts, in bytes: a new release, and the manual one that
/// is recorded with it.
pub const MAX_COMMAND_BYTES: usize = 2 * MAX_RELEASE_BYTES;

/// A piece of an encoded command. The command is applied with its last part.
#[derive(Clone, PartialEq, Eq)]
pub struct CommandPart {
    /// The same for all parts of one encoding. It is not the command's ID, which a request keeps when
    /// it is decided again.
    pub upload: CommandId,
    /// The command's ID.
    pub command: CommandId,
    /// The command's time.
    pub at: Timestamp,
    /// Its position, from 0.
    pub number: usize,
    /// The number of parts.
    pub count: usize,
    /// Its bytes, which may be those of a secret.
    pub data: Arc<[u8]>,
}

impl CommandPart {
    /// Checks whether it completes the command.
    pub fn is_last(&self) -> bool {
        self.number + 1 == self.count
    }
}

impl fmt::Debug for CommandPart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CommandPart")
            .field("upload", &self.upload)
            .field("command", &self.command)
            .field("at", &self.at)
            .field("number", &self.number)
            .field("count", &self.count)
            .field("data", &format_args!("({} bytes)", self.data.len()))
            .finish()
    }
}
