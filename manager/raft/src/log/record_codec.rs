//! Encodes entries and metadata as records, and as changes of the log.

use crate::convert::{entry_from_wire, entry_to_wire, log_id_to_wire, vote_to_wire};
use crate::log::engine::{Meta, Op};
use crate::records;
use crate::records::{Kind, RecordError};
use crate::types::{Entry, LogId, Vote};

pub(crate) fn entry_op(entry: &Entry) -> Op {
    let index = entry.log_id.index;
    Op::Entry { index, record: records::encode(Kind::Entry, index, &entry_to_wire(entry)) }
}

/// Decodes the entry of a record.
pub(crate) fn decode_entry(index: u64, record: &[u8]) -> Result<Entry, RecordError> {
    let entry = records::parse(Kind::Entry, index, record)?;
    entry_from_wire(entry).map_err(RecordError::Field)
}

pub(crate) fn vote_op(vote: &Vote) -> Op {
    Op::Meta { name: Meta::Vote, record: records::encode(Kind::Vote, 0, &vote_to_wire(vote)) }
}

/// Purges everything up to and including `log_id`, which is in a snapshot or not needed.
pub(crate) fn purge_ops(log_id: &LogId) -> [Op; 2] {
    let record = records::encode(Kind::Purged, 0, &log_id_to_wire(log_id));
    [Op::Meta { name: Meta::Purged, record }, Op::Purge { upto: log_id.index }]
}

pub(crate) fn committed_op(log_id: Option<&LogId>) -> Op {
    let record = log_id.map(|log_id| records::encode(Kind::Committed, 0, &log_id_to_wire(log_id)));
    Op::Meta { name: Meta::Committed, record: record.unwrap_or_default() }
}
