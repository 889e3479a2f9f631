//! Loads and verifies the log when a member starts.

use crate::convert::{log_id_from_wire, vote_from_wire};
use crate::error::StartError;
use crate::log::engine::{Contents, Meta};
use crate::log::record_codec;
use crate::records;
use crate::records::{Kind, RecordError};
use crate::types::{Entry, LogId, Vote};
use std::collections::BTreeMap;

/// The whole log, verified record by record.
#[derive(Debug, Default)]
pub(crate) struct LoadedLog {
    pub(crate) vote: Option<Vote>,
    pub(crate) purged: Option<LogId>,
    pub(crate) committed: Option<LogId>,
    pub(crate) entries: BTreeMap<u64, Entry>,
}

impl LoadedLog {
    /// Verifies everything. Refuses a damaged log instead of skipping the damage: a member that
    /// votes with a hole in its log can lose acknowledged entries.
    pub(crate) fn load(contents: &Contents) -> Result<LoadedLog, StartError> {
        let mut loaded = LoadedLog::default();
        for (name, record) in &contents.metas {
            loaded.meta(*name, record).map_err(|source| damaged(name.name().to_owned(), source))?;
        }
        // Skip entries that were purged but survived a crash.
        let first = loaded.first();
        for (index, record) in contents.entries.range(first..) {
            let entry = record_codec::decode_entry(*index, record)
                .map_err(|e| damaged(format!("entry {index}"), e))?;
            loaded.entries.insert(*index, entry);
        }
        loaded.validate()?;
        Ok(loaded)
    }

    pub(crate) fn last(&self) -> Option<LogId> {
        self.entries.last_key_value().map(|(_, entry)| entry.log_id).or(self.purged)
    }

    fn first(&self) -> u64 {
        self.purged.map_or(0, |purged| purged.index + 1)
    }

    fn meta(&mut self, name: Meta, record: &[u8]) -> Result<(), RecordError> {
        match name {
            Meta::Vote => {
                let vote = records::parse(Kind::Vote, 0, record)?;
                self.vote = Some(vote_from_wire(vote));
            }
            Meta::Purged => {
                let log_id = records::parse(Kind::Purged, 0, record)?;
                self.purged = Some(log_id_from_wire(log_id));
            }
            Meta::Committed => {
                let log_id = records::parse(Kind::Committed, 0, record)?;
                self.committed = Some(log_id_from_wire(log_id));
            }
        }
        Ok(())
    }

    /// Checks that no entry is missing, and corrects a commit marker that a crash left ahead of the
    /// log.
    fn validate(&mut self) -> Result<(), StartError> {
        for (expected, &found) in (self.first()..).zip(self.entries.keys()) {
            if expected != found {
                return Err(StartError::MissingEntry { index: expected });
            }
        }
        // The commit marker is written without a sync of its own, so it may be older than the log
        // but never ahead of it; if it is ahead, the entries it covered are gone.
        if self.committed > self.last() {
            self.committed = self.last();
        }
        Ok(())
    }
}

fn damaged(record: String, source: RecordError) -> StartError {
    StartError::Record { record, source }
}
