//! Wraps everything on disk in an envelope: kind, version, checksum, protobuf body.
//!
//! ```text
//! byte 0      kind (a letter)
//! byte 1      version of the body's layout; the highest bit is set if the payload is sealed:
//!             an entry's body, or the data that follows a snapshot's header
//! bytes 2..6  CRC-32C, little endian, of: byte 0, byte 1, position (u64, big endian), body
//! bytes 6..   body
//! ```
//! The position (a log index, or else 0) is part of the checksum but is not stored, so a record at
//! the wrong position fails the check.

use crate::convert::ConvertError;
use crate::encryption::seal::SealError;
use prost::Message;

const HEAD: usize = 6;

/// The only layout so far. Any other is rejected.
const VERSION: u8 = 1;

const SEALED: u8 = 0x80;

/// The kind of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Vote,
    Purged,
    Committed,
    Entry,
    /// Header of a log segment.
    Segment,
    /// Footer of a snapshot.
    SnapshotEnd,
}

impl Kind {
    fn letter(self) -> u8 {
        match self {
            Kind::Vote => b'V',
            Kind::Purged => b'P',
            Kind::Committed => b'C',
            Kind::Entry => b'E',
            Kind::Segment => b'L',
            Kind::SnapshotEnd => b'Z',
        }
    }
}

/// Errors of decoding a record.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RecordError {
    /// The record is truncated.
    #[error("the record is truncated: {len} bytes")]
    Short {
        /// Number of bytes found.
        len: usize,
    },
    /// The bytes are another kind of record, or no record at all.
    #[error("wrong kind of record: expected {expected:?}, found {found:?}")]
    Kind {
        /// Expected letter.
        expected: char,
        /// Letter found.
        found: char,
    },
    /// The record was written by a newer release.
    #[error(
        "the record has layout {found}, which this release is too old for: use the release that \
         wrote it, or a newer one"
    )]
    Version {
        /// Version found.
        found: u8,
    },
    /// The record is corrupt.
    #[error("the checksum does not match: the record is damaged or in the wrong place")]
    Checksum,
    /// The content is encrypted, and this member was started without a key.
    #[error("the record is sealed, and no key was given")]
    NoKey,
    /// The content is not encrypted, but this member was started with a key, so something else
    /// wrote it.
    #[error("the record is not sealed, though a key was given")]
    NotSealed,
    /// The content is encrypted with another key, or for another position.
    #[error("the record cannot be opened with the given key")]
    Unseal(#[source] SealError),
    /// The checksum matches, but the body cannot be decoded.
    #[error("the record's body cannot be decoded")]
    Decode(#[source] prost::DecodeError),
    /// A field of the body is missing or out of range.
    #[error("the record's body is incomplete")]
    Field(#[source] ConvertError),
}

impl RecordError {
    /// Reports whether the record is permanently lost: no other release and no other key could read
    /// it.
    pub(crate) fn is_lasting(&self) -> bool {
        match self {
            RecordError::Version { .. }
            | RecordError::NoKey
            | RecordError::NotSealed
            | RecordError::Unseal(_) => false,
            RecordError::Short { .. }
            | RecordError::Kind { .. }
            | RecordError::Checksum
            | RecordError::Decode(_)
            | RecordError::Field(_) => true,
        }
    }
}

/// Encodes `body` as an unencrypted record for `position`.
pub(crate) fn encode(kind: Kind, position: u64, body: &impl Message) -> Vec<u8> {
    wrap(kind, position, false, &body.encode_to_vec())
}

/// Decodes a record of [`encode`].
pub(crate) fn parse<M: Message + Default>(
    kind: Kind,
    position: u64,
    record: &[u8],
) -> Result<M, RecordError> {
    let (sealed, body) = unwrap(kind, position, record)?;
    if sealed {
        return Err(RecordError::NoKey);
    }
    decode(body)
}

pub(crate) fn decode<M: Message + Default>(body: &[u8]) -> Result<M, RecordError> {
    M::decode(body).map_err(RecordError::Decode)
}

/// Wraps bytes in an envelope. `sealed` is only recorded: the caller encrypts.
pub(crate) fn wrap(kind: Kind, position: u64, sealed: bool, body: &[u8]) -> Vec<u8> {
    let letter = kind.letter();
    let version = VERSION | if sealed { SEALED } else { 0 };
    let mut record = Vec::with_capacity(HEAD + body.len());
    record.extend([letter, version]);
    record.extend(checksum(letter, version, position, body).to_le_bytes());
    record.extend(body);
    record
}

/// Encodes an empty record at position 0 in another layout, which releases that do not know it
/// reject.
pub(crate) fn encode_in_layout(kind: Kind, layout: u8) -> Vec<u8> {
    let mut record = vec![kind.letter(), layout];
    record.extend(checksum(kind.letter(), layout, 0, &[]).to_le_bytes());
    record
}

/// Returns the layout of a record of [`encode_in_layout`].
pub(crate) fn layout(kind: Kind, record: &[u8]) -> Result<u8, RecordError> {
    let found = record.get(1).copied().unwrap_or_default();
    if record == encode_in_layout(kind, found) {
        return Ok(found);
    }
    Err(RecordError::Checksum)
}

/// Unwraps an envelope: returns whether the content is sealed, and the bytes.
pub(crate) fn unwrap(
    kind: Kind,
    position: u64,
    record: &[u8],
) -> Result<(bool, &[u8]), RecordError> {
    let short = RecordError::Short { len: record.len() };
    let Some(([letter, version, a, b, c, d], body)) = record.split_first_chunk::<HEAD>() else {
        return Err(short);
    };
    if *letter != kind.letter() {
        return Err(RecordError::Kind {
            expected: char::from(kind.letter()),
            found: char::from(*letter),
        });
    }
    let layout = version & !SEALED;
    if layout != VERSION {
        return Err(RecordError::Version { found: layout });
    }
    if checksum(*letter, *version, position, body) != u32::from_le_bytes([*a, *b, *c, *d]) {
        return Err(RecordError::Checksum);
    }
    Ok((version & SEALED != 0, body))
}

fn checksum(letter: u8, version: u8, position: u64, body: &[u8]) -> u32 {
    let head = crc32c::crc32c(&[letter, version]);
    let head = crc32c::crc32c_append(head, &position.to_be_bytes());
    crc32c::crc32c_append(head, body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use weft_proto::wire;

    fn vote() -> wire::RaftVote {
        wire::RaftVote { term: 7, node: 3, committed: true }
    }

    #[test]
    fn a_sealed_record_opens_only_in_its_own_place_and_kind() {
        let sealed = encode(Kind::Vote, 5, &vote());
        assert_eq!(parse(Kind::Vote, 5, &sealed), Ok(vote()));
        assert_eq!(parse::<wire::RaftVote>(Kind::Vote, 6, &sealed), Err(RecordError::Checksum));
        assert!(matches!(
            parse::<wire::RaftVote>(Kind::Purged, 5, &sealed),
            Err(RecordError::Kind { .. })
        ));
    }

    #[test]
    fn every_single_flipped_bit_is_detected() {
        let sealed = encode(Kind::Vote, 0, &vote());
        for at in 0..sealed.len() * 8 {
            let mut damaged = sealed.clone();
            damaged[at / 8] ^= 1 << (at % 8);
            assert!(
                parse::<wire::RaftVote>(Kind::Vote, 0, &damaged).is_err(),
                "bit {at} flipped unnoticed"
            );
        }
    }

    #[test]
    fn a_newer_layout_is_rejected_with_its_number() {
        let mut sealed = encode(Kind::Vote, 0, &vote());
        sealed[1] = 2;
        assert_eq!(
            parse::<wire::RaftVote>(Kind::Vote, 0, &sealed),
            Err(RecordError::Version { found: 2 })
        );
    }

    #[test]
    fn any_truncated_record_is_rejected() {
        let sealed = encode(Kind::Vote, 0, &vote());
        for len in 0..sealed.len() {
            assert!(parse::<wire::RaftVote>(Kind::Vote, 0, &sealed[..len]).is_err());
        }
    }
}
