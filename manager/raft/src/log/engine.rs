//! Defines the storage interface of the log: its changes, atomic batches of them, and fsync.

use std::collections::BTreeMap;
use std::io;

/// One change of the log. The records are encoded already (see `records`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    /// Writes the entry at `index`, replacing what was there.
    Entry { index: u64, record: Vec<u8> },
    /// Removes the entries from `first` on.
    Truncate { first: u64 },
    /// Discards the entries up to and including `upto`.
    Purge { upto: u64 },
    /// Sets a metadata value; an empty record removes it.
    Meta { name: Meta, record: Vec<u8> },
}

/// The metadata stored alongside the entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Meta {
    Vote,
    Purged,
    Committed,
}

impl Meta {
    pub(crate) const ALL: [Meta; 3] = [Meta::Vote, Meta::Purged, Meta::Committed];

    /// Returns its name in messages.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Meta::Vote => "vote",
            Meta::Purged => "purged",
            Meta::Committed => "committed",
        }
    }
}

/// A log that is written by one thread. The interface is deliberately small: the log keeps a copy
/// in memory, so an engine is only read when a member starts.
pub(crate) trait LogEngine: Send + 'static {
    /// Applies all of `ops` in order, or, after a crash, none of them. If `durable`, they and all
    /// before them are synced when this returns; otherwise they may wait for the next durable
    /// commit. After an error the state on disk is unknown and the engine must not be used again.
    fn commit(&mut self, ops: Vec<Op>, durable: bool) -> io::Result<()>;

    /// Writes the pending changes that the next durable commit will sync. Only used in simulations,
    /// where time passes between write and sync, and a crash may fall in between.
    #[cfg(feature = "sim")]
    fn write_held(&mut self) -> io::Result<()> {
        Ok(())
    }

    /// Returns the duration of the next durable commit in a simulation, where commits must not
    /// block.
    #[cfg(feature = "sim")]
    fn sync_time(&mut self) -> std::time::Duration {
        std::time::Duration::ZERO
    }
}

/// The contents of a log after a number of changes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Contents {
    pub(crate) metas: BTreeMap<Meta, Vec<u8>>,
    pub(crate) entries: BTreeMap<u64, Vec<u8>>,
}

impl Contents {
    pub(crate) fn apply(&mut self, op: Op) {
        match op {
            Op::Entry { index, record } => {
                self.entries.insert(index, record);
            }
            Op::Truncate { first } => {
                self.entries.split_off(&first);
            }
            Op::Purge { upto } => {
                self.entries = match upto.checked_add(1) {
                    Some(kept) => self.entries.split_off(&kept),
                    None => BTreeMap::new(),
                };
            }
            Op::Meta { name, record } if record.is_empty() => {
                self.metas.remove(&name);
            }
            Op::Meta { name, record } => {
                self.metas.insert(name, record);
            }
        }
    }
}
