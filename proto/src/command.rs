//! Defines commands: the transactions in the Raft log, which are the only way to change the
//! cluster's state.

mod part;
mod release_update;

pub use part::{CommandPart, MAX_COMMAND_BYTES, MAX_ENTRY_BYTES, MAX_RELEASE_BYTES};
pub use release_update::ReleaseUpdate;

use crate::audit::{Actor, AuditRecord};
use crate::id::CommandId;
use crate::object::{Object, ObjectKey, RemovedNode};
use crate::time::Timestamp;

/// Precondition on an object's current version, for optimistic concurrency control.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Precondition {
    /// None: create the object or overwrite it.
    Any,
    /// The object does not exist.
    Absent,
    /// The object exists in exactly this version.
    Version(u64),
    /// The user has the session with this [number](crate::object::UserSession::number).
    Session(u64),
}

/// One change of a transaction.
#[expect(
    clippy::large_enum_variant,
    reason = "nearly every change is a put: a box would cost an allocation and save nothing"
)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Creates or replaces an object.
    Put {
        /// The new object.
        object: Object,
        /// Precondition on the current object.
        expect: Precondition,
    },
    /// Deletes an object. With [`Precondition::Any`] an absent one is no conflict.
    Delete {
        /// Key of the object.
        key: ObjectKey,
        /// Precondition on the current object.
        expect: Precondition,
    },
    /// Changes nothing, but rejects the transaction unless the precondition holds.
    Guard {
        /// Key of the object.
        key: ObjectKey,
        /// Precondition on the current object.
        expect: Precondition,
    },
    /// Replaces some steps of a release. It is a conflict if that has changed since it was read,
    /// except by earlier changes of this transaction.
    UpdateRelease(ReleaseUpdate),
}

impl Change {
    /// Returns the key of its object.
    pub fn key(&self) -> ObjectKey {
        match self {
            Change::Put { object, .. } => object.key(),
            Change::Delete { key, .. } | Change::Guard { key, .. } => *key,
            Change::UpdateRelease(update) => ObjectKey::Release(update.release.id),
        }
    }

    /// Creates an object; a conflict if it exists.
    pub fn create(object: impl Into<Object>) -> Change {
        Change::Put { object: object.into(), expect: Precondition::Absent }
    }

    /// Replaces an object that was read; a conflict if it has changed since.
    pub fn update(object: impl Into<Object>) -> Change {
        let object = object.into();
        let expect = Precondition::Version(object.meta().version);
        Change::Put { object, expect }
    }

    /// Deletes an object that was read; a conflict if it has changed since.
    pub fn remove(object: impl Into<Object>) -> Change {
        let object = object.into();
        Change::Delete { key: object.key(), expect: Precondition::Version(object.meta().version) }
    }
}

/// A transaction: every replica applies all of its changes atomically, or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// Idempotency key: a command proposed twice is applied once.
    pub id: CommandId,
    /// Stamped by the proposer; `apply` has no clock.
    pub at: Timestamp,
    /// Changes, applied in order.
    pub changes: Vec<Change>,
    /// The caller, for the audit log; `None`: the cluster itself.
    pub actor: Option<Actor>,
}

/// What a log entry holds, alone or in a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Proposal {
    /// A whole command.
    Command(Command),
    /// A part of a large one.
    Part(CommandPart),
}

/// Reason for rejecting a transaction, of which nothing was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConflictKind {
    /// An object changed since it was read: read it again and retry.
    Version,
    /// An object that should be created exists.
    Exists,
    /// An object that should exist does not.
    Missing,
    /// A unique name, port, address or number belongs to another object.
    Taken,
    /// The object violates an invariant of the state.
    Invalid,
}

/// Rejection of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Conflict {
    /// Machine-readable reason.
    pub kind: ConflictKind,
    /// Explanation, for display.
    pub message: String,
}

/// Result of a command: the revision at which it was applied, or the conflict.
pub type CommandResult = Result<u64, Conflict>;

/// A recently applied command, kept to deduplicate retries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedCommand {
    /// Command ID.
    pub id: CommandId,
    /// Time at which it was proposed.
    pub at: Timestamp,
    /// Result, returned again to a retry.
    pub result: CommandResult,
}

/// Snapshot of the whole state, as stored on disk and sent to followers that lag behind the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoreSnapshot {
    /// Index of the last applied log entry.
    pub revision: u64,
    /// All objects.
    pub objects: Vec<Object>,
    /// Recently applied commands, oldest first, so that retries are idempotent.
    pub recent: Vec<AppliedCommand>,
    /// Tombstones of removed nodes, oldest first.
    pub removed: Vec<RemovedNode>,
    /// Audit log, oldest first.
    pub audit: Vec<AuditRecord>,
    /// Parts of the commands that are not complete yet, oldest first.
    pub parts: Vec<CommandPart>,
}
