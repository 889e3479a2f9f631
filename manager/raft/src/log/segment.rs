//! Names the segment files of the log, and encodes their headers.
//!
//! ```text
//! 00000007.log    a segment; 00000007.tmp while it is being created
//! 00000000.log    not a segment, but the mark of `release_mark`
//! bytes 0..8      "WEFTLOG1"
//! bytes 8..12     length of the header's record, u32 LE
//! record          kind, version, checksum, RaftSegmentHead (owner, log and segment number)
//! frames          from the next multiple of eight bytes; the first repeats the current metadata,
//!                 so that older segments are only needed for their entries
//! ```

use crate::convert::required;
use crate::log::frame::SegmentId;
use crate::log::release_mark;
use crate::records;
use crate::records::{Kind, RecordError};
use prost::Message;
use weft_proto::wire;

const MAGIC: [u8; 8] = *b"WEFTLOG1";
const PREFIX: usize = 12;

/// Header of a segment.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Head {
    pub(crate) owner: wire::RaftIdentity,
    pub(crate) segment_id: SegmentId,
    /// Sequence number of its first frame.
    pub(crate) first_sequence: u64,
    /// End offset of the previous segment.
    pub(crate) previous_end: u64,
}

/// Returns the name of a finished segment.
pub(crate) fn name(number: u64) -> String {
    format!("{number:08}.log")
}

/// Returns the name of a segment that is being created.
pub(crate) fn unfinished(number: u64) -> String {
    format!("{number:08}.tmp")
}

/// The role of a file in the log's directory.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Name {
    Segment(u64),
    Unfinished,
    /// Not part of the log, and ignored.
    Other,
}

/// Parses a file name.
pub(crate) fn parse_name(text: &str) -> Name {
    let Some((stem, extension)) = text.rsplit_once('.') else {
        return Name::Other;
    };
    match (stem.parse(), extension) {
        (Ok(release_mark::NUMBER), "log") => Name::Other,
        (Ok(number), "log") if name(number) == text => Name::Segment(number),
        (Ok(_), "tmp") => Name::Unfinished,
        _ => Name::Other,
    }
}

/// Encodes the header of a segment, up to its first frame.
pub(crate) fn encode(head: &Head) -> Vec<u8> {
    let body = wire::RaftSegmentHead {
        owner: Some(head.owner.clone()),
        log: head.segment_id.log.to_vec(),
        number: head.segment_id.segment,
        first_sequence: head.first_sequence,
        previous_end: head.previous_end,
    };
    let record =
        records::wrap(Kind::Segment, head.segment_id.segment, false, &body.encode_to_vec());
    with_magic(record)
}

fn with_magic(record: Vec<u8>) -> Vec<u8> {
    let mut bytes = MAGIC.to_vec();
    // A cluster's name, a few numbers: far from 4 GiB.
    bytes.extend(u32::try_from(record.len()).unwrap_or(0).to_le_bytes());
    bytes.extend(record);
    bytes.resize(bytes.len().next_multiple_of(8), 0);
    bytes
}

/// Encodes the mark of `release_mark`: a segment header in another layout.
pub(crate) fn encode_mark(layout: u8) -> Vec<u8> {
    with_magic(records::encode_in_layout(Kind::Segment, layout))
}

/// Returns the layout of a mark.
pub(crate) fn decode_mark(bytes: &[u8]) -> Result<u8, RecordError> {
    let (record, _) = head_record(bytes)?;
    records::layout(Kind::Segment, record)
}

/// Returns the record of a header, and the offset of the first frame.
fn head_record(bytes: &[u8]) -> Result<(&[u8], usize), RecordError> {
    let short = RecordError::Short { len: bytes.len() };
    let (prefix, rest) = bytes.split_first_chunk::<PREFIX>().ok_or_else(|| short.clone())?;
    let (magic, len) = prefix.split_at(MAGIC.len());
    if magic != MAGIC {
        return Err(RecordError::Kind {
            expected: char::from(MAGIC[0]),
            found: char::from(magic[0]),
        });
    }
    let mut word = [0; 4];
    word.copy_from_slice(len);
    let len = usize::try_from(u32::from_le_bytes(word)).map_err(|_| short.clone())?;
    let record = rest.get(..len).ok_or(short)?;
    Ok((record, (PREFIX + len).next_multiple_of(8)))
}

/// Decodes the header of segment `number`, and returns it with the offset of the first frame.
pub(crate) fn decode(number: u64, bytes: &[u8]) -> Result<(Head, usize), RecordError> {
    let (record, begin) = head_record(bytes)?;
    let (_, body) = records::unwrap(Kind::Segment, number, record)?;
    let head: wire::RaftSegmentHead = records::decode(body)?;
    let owner = required("head.owner", head.owner).map_err(RecordError::Field)?;
    let log = <[u8; 16]>::try_from(head.log.as_slice())
        .map_err(|_| RecordError::Short { len: head.log.len() })?;
    if head.number != number {
        return Err(RecordError::Checksum);
    }
    let head = Head {
        owner,
        segment_id: SegmentId { log, segment: number },
        first_sequence: head.first_sequence,
        previous_end: head.previous_end,
    };
    Ok((head, begin))
}
