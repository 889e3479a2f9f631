//! Decodes a snapshot as a stream, field by field, so that the encoding of a large state is never
//! in memory as a whole.
//!
//! A protobuf message is a sequence of fields, and repeated fields may come in several runs. So the
//! concatenated encodings of a snapshot's parts are a valid encoding of the whole, and a reader may
//! stop after any field.

use crate::command::{MAX_COMMAND_BYTES, StoreSnapshot};
use crate::convert::{ConvertError, Decoder};
use std::io;
use std::io::Read;

/// Maximum length of a field, in bytes. Objects are smaller, and a corrupt length must not exhaust
/// the memory.
const MAX_FIELD: u64 = MAX_COMMAND_BYTES as u64;

/// Error of decoding a snapshot stream.
#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    /// Reading failed.
    #[error("failed to read the snapshot")]
    Read(#[source] io::Error),
    /// The bytes are corrupt, or a field is invalid.
    #[error("the snapshot is invalid")]
    Decode(#[source] ConvertError),
}

impl StoreSnapshot {
    /// Decodes a snapshot field by field. Each field is passed to `each` as a snapshot that
    /// contains nothing else.
    ///
    /// # Errors
    /// The bytes end early or are corrupt, or a field is invalid. Earlier fields have been passed
    /// on by then.
    pub fn decode_stream(
        input: &mut dyn Read,
        mut each: impl FnMut(StoreSnapshot),
    ) -> Result<(), SnapshotError> {
        let (mut field, mut decoder) = (Vec::new(), Decoder::default());
        while next_field(input, &mut field).map_err(SnapshotError::Read)? {
            each(decoder.snapshot_field(&field).map_err(SnapshotError::Decode)?);
        }
        Ok(())
    }
}

/// Reads one field with its tag into `field`; `false` at the end of the input.
fn next_field(input: &mut dyn Read, field: &mut Vec<u8>) -> io::Result<bool> {
    field.clear();
    let Some(tag) = varint(input, field)? else {
        return Ok(false);
    };
    let cut = || io::Error::from(io::ErrorKind::UnexpectedEof);
    let len = match tag & 7 {
        0 => {
            varint(input, field)?.ok_or_else(cut)?;
            0
        }
        1 => 8,
        2 => varint(input, field)?.ok_or_else(cut)?,
        5 => 4,
        _ => return Err(io::Error::new(io::ErrorKind::InvalidData, "no such field")),
    };
    if len > MAX_FIELD {
        return Err(io::Error::new(io::ErrorKind::InvalidData, "a field is too long"));
    }
    let read = input.take(len).read_to_end(field)?;
    if u64::try_from(read).ok() != Some(len) {
        return Err(cut());
    }
    Ok(true)
}

/// Reads a varint and copies its bytes; `None` at the end of the input.
fn varint(input: &mut dyn Read, copy: &mut Vec<u8>) -> io::Result<Option<u64>> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let mut byte = [0];
        match input.read_exact(&mut byte) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof && shift == 0 => {
                return Ok(None);
            }
            other => other?,
        }
        let [byte] = byte;
        copy.push(byte);
        number |= u64::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Ok(Some(number));
        }
    }
    Err(io::Error::new(io::ErrorKind::InvalidData, "a number is too long"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::AppliedCommand;
    use crate::id::CommandId;
    use crate::time::Timestamp;

    fn snapshot() -> StoreSnapshot {
        let recent = |n: u64| AppliedCommand {
            id: CommandId::from_entropy(n.into()),
            result: Ok(n),
            at: Timestamp::from_millis(1),
        };
        StoreSnapshot {
            revision: 300,
            objects: Vec::new(),
            recent: (1..5).map(recent).collect(),
            removed: Vec::new(),
            audit: Vec::new(),
            parts: Vec::new(),
        }
    }

    fn pieces(mut bytes: &[u8]) -> Result<Vec<StoreSnapshot>, SnapshotError> {
        let mut pieces = Vec::new();
        StoreSnapshot::decode_stream(&mut bytes, |piece| pieces.push(piece))?;
        Ok(pieces)
    }

    #[test]
    fn the_pieces_of_a_snapshot_are_the_snapshot() {
        let whole = snapshot();
        let mut sum = StoreSnapshot::default();
        for piece in pieces(&whole.encode()).unwrap() {
            sum.revision = sum.revision.max(piece.revision);
            sum.objects.extend(piece.objects);
            sum.recent.extend(piece.recent);
        }
        assert_eq!(sum, whole);
    }

    #[test]
    fn concatenated_pieces_decode_as_the_whole() {
        let whole = snapshot();
        let revision = StoreSnapshot { revision: 300, ..StoreSnapshot::default() };
        let mut bytes = revision.encode();
        for recent in &whole.recent {
            let piece = StoreSnapshot { recent: vec![recent.clone()], ..StoreSnapshot::default() };
            bytes.extend(piece.encode());
        }
        assert_eq!(StoreSnapshot::decode(&bytes).unwrap(), whole);
    }

    #[test]
    fn a_snapshot_truncated_within_a_field_is_rejected() {
        let bytes = snapshot().encode();
        let whole = pieces(&bytes).unwrap().len();
        for len in 0..bytes.len() {
            let between = pieces(&bytes[..len]).is_ok_and(|pieces| pieces.len() < whole);
            assert!(between || pieces(&bytes[..len]).is_err(), "{len}");
        }
        assert!(pieces(b"\xff\xff").is_err());
    }
}
