//! Converts commands of the Raft log and their results.

use crate::command::{
    Change, Command, CommandResult, Conflict, ConflictKind, Precondition, ReleaseUpdate,
};
use crate::convert::log_codec::write_changes;
use crate::convert::raw_fields::write_fields;
use crate::convert::{ConvertError, field, object, stack_release, try_from_wire};
use crate::object::ObjectKey;
use crate::time::Timestamp;
use crate::wire;
use crate::wire::change::Kind as ChangeKind;
use crate::wire::command_result::Kind as ResultKind;
use crate::wire::expect::Kind as ExpectKind;
use prost::Message;

/// Size of the buffer for a command, enough for a small service.
const USUAL_BYTES: usize = 512;

/// Decodes a protobuf message.
pub(super) fn message<W: Message + Default>(bytes: &[u8]) -> Result<W, ConvertError> {
    W::decode(bytes).map_err(|error| ConvertError::new(format!("is damaged: {error}")))
}

impl Command {
    /// Encodes the command for the log.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::with_capacity(USUAL_BYTES);
        write_fields(&mut out, &without_changes(self));
        write_changes(&mut out, &self.changes);
        out
    }

    /// Decodes a command from the log.
    ///
    /// # Errors
    /// The bytes are corrupt, or a field is invalid.
    pub fn decode(bytes: &[u8]) -> Result<Self, ConvertError> {
        message::<wire::Command>(bytes).and_then(read).map_err(|error| error.within("command"))
    }
}

/// Encodes changes so that they can be appended to an encoded command. A change that is proposed in
/// several commands is then encoded only once.
pub fn encode_changes(changes: &[Change]) -> Vec<u8> {
    // Protobuf merges concatenated messages: lists are joined, absent fields change nothing.
    let mut out = Vec::new();
    write_changes(&mut out, changes);
    out
}

impl From<&Command> for wire::Command {
    fn from(command: &Command) -> Self {
        let changes = command.changes.iter().map(Into::into).collect();
        wire::Command { changes, ..without_changes(command) }
    }
}

fn without_changes(command: &Command) -> wire::Command {
    wire::Command {
        id: command.id.into(),
        at_ms: command.at.as_millis(),
        changes: Vec::new(),
        actor: command.actor.as_ref().map(Into::into),
    }
}

pub(super) fn read(wire: wire::Command) -> Result<Command, ConvertError> {
    Ok(Command {
        id: field::parse("id", &wire.id)?,
        at: Timestamp::from_millis(wire.at_ms),
        changes: field::list("changes", wire.changes, read_change)?,
        actor: wire.actor.map(Into::into),
    })
}

try_from_wire!(Command => Command, read, "command");

impl From<&Change> for wire::Change {
    fn from(change: &Change) -> Self {
        wire::Change {
            kind: Some(match change {
                Change::Put { object, expect } => ChangeKind::Put(wire::Put {
                    object: Some(object.into()),
                    expect: Some(expect.into()),
                }),
                Change::Delete { key, expect } => ChangeKind::Delete(wire::Delete {
                    key: Some(key.into()),
                    expect: Some(expect.into()),
                }),
                Change::Guard { key, expect } => ChangeKind::Guard(wire::Guard {
                    key: Some(key.into()),
                    expect: Some(expect.into()),
                }),
                Change::UpdateRelease(update) => ChangeKind::UpdateRelease(wire_update(update)),
            }),
        }
    }
}

pub(super) fn read_change(wire: wire::Change) -> Result<Change, ConvertError> {
    match object::kind(wire.kind)? {
        ChangeKind::Put(put) => read_put(put).map_err(|e| e.within("put")),
        ChangeKind::Delete(delete) => condition(delete.key, delete.expect)
            .map(|(key, expect)| Change::Delete { key, expect })
            .map_err(|e| e.within("delete")),
        ChangeKind::Guard(guard) => condition(guard.key, guard.expect)
            .map(|(key, expect)| Change::Guard { key, expect })
            .map_err(|e| e.within("guard")),
        ChangeKind::UpdateRelease(update) => {
            read_update(update).map(Change::UpdateRelease).map_err(|e| e.within("update_release"))
        }
    }
}

fn wire_update(update: &ReleaseUpdate) -> wire::ReleaseUpdate {
    let positions = |all: &[usize]| Vec::from_iter(all.iter().copied().map(field::wire_position));
    wire::ReleaseUpdate {
        release: Some((&update.release).into()),
        service_positions: positions(&update.service_positions),
        undo_positions: positions(&update.undo_positions),
    }
}

fn read_update(wire: wire::ReleaseUpdate) -> Result<ReleaseUpdate, ConvertError> {
    let release = field::required("release", wire.release)?;
    let release = stack_release::read(release).map_err(|e| e.within("release"))?;
    if wire.service_positions.len() != release.services.len()
        || wire.undo_positions.len() != release.undo.len()
    {
        return Err(ConvertError::new("must have one position for each step"));
    }
    Ok(ReleaseUpdate {
        release,
        service_positions: wire.service_positions.into_iter().map(field::position).collect(),
        undo_positions: wire.undo_positions.into_iter().map(field::position).collect(),
    })
}

fn read_put(wire: wire::Put) -> Result<Change, ConvertError> {
    let object = field::required("object", wire.object)?;
    let expect = field::required("expect", wire.expect)?;
    Ok(Change::Put {
        object: object::read(object).map_err(|e| e.within("object"))?,
        expect: read_expect(expect).map_err(|e| e.within("expect"))?,
    })
}

fn condition(
    key: Option<wire::ObjectKey>,
    expect: Option<wire::Expect>,
) -> Result<(ObjectKey, Precondition), ConvertError> {
    let key = field::required("key", key)?;
    let expect = field::required("expect", expect)?;
    Ok((
        object::read_key(key).map_err(|e| e.within("key"))?,
        read_expect(expect).map_err(|e| e.within("expect"))?,
    ))
}

try_from_wire!(Change => Change, read_change, "change");

impl From<&Precondition> for wire::Expect {
    fn from(expect: &Precondition) -> Self {
        wire::Expect {
            kind: Some(match expect {
                Precondition::Any => ExpectKind::Any(true),
                Precondition::Absent => ExpectKind::Absent(true),
                Precondition::Version(version) => ExpectKind::Version(*version),
                Precondition::Session(number) => ExpectKind::Session(*number),
            }),
        }
    }
}

pub(super) fn read_expect(wire: wire::Expect) -> Result<Precondition, ConvertError> {
    Ok(match object::kind(wire.kind)? {
        ExpectKind::Any(_) => Precondition::Any,
        ExpectKind::Absent(_) => Precondition::Absent,
        ExpectKind::Version(version) => Precondition::Version(version),
        ExpectKind::Session(number) => Precondition::Session(number),
    })
}

try_from_wire!(Expect => Precondition, read_expect, "expect");

/// Encodes the result of a command.
pub fn encode_result(result: &CommandResult) -> Vec<u8> {
    wire::CommandResult::from(result).encode_to_vec()
}

/// Decodes the result of a command.
///
/// # Errors
/// The bytes are corrupt, or a field is invalid.
pub fn decode_result(bytes: &[u8]) -> Result<CommandResult, ConvertError> {
    message::<wire::CommandResult>(bytes)
        .and_then(read_result)
        .map_err(|error| error.within("result"))
}

impl From<&CommandResult> for wire::CommandResult {
    fn from(result: &CommandResult) -> Self {
        wire::CommandResult {
            kind: Some(match result {
                Ok(revision) => ResultKind::Applied(*revision),
                Err(conflict) => ResultKind::Conflict(conflict.into()),
            }),
        }
    }
}

pub(super) fn read_result(wire: wire::CommandResult) -> Result<CommandResult, ConvertError> {
    Ok(match object::kind(wire.kind)? {
        ResultKind::Applied(revision) => Ok(revision),
        ResultKind::Conflict(conflict) => {
            Err(read_conflict(conflict).map_err(|e| e.within("conflict"))?)
        }
    })
}

try_from_wire!(CommandResult => CommandResult, read_result, "result");

impl From<&Conflict> for wire::Conflict {
    fn from(conflict: &Conflict) -> Self {
        wire::Conflict {
            kind: wire::conflict::Kind::from(conflict.kind).into(),
            message: conflict.message.clone(),
        }
    }
}

fn read_conflict(wire: wire::Conflict) -> Result<Conflict, ConvertError> {
    Ok(Conflict {
        kind: field::enumeration::<wire::conflict::Kind, ConflictKind>("kind", wire.kind)?,
        message: wire.message,
    })
}

try_from_wire!(Conflict => Conflict, read_conflict, "conflict");
