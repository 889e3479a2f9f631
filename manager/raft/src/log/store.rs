//! Implements openraft's log storage: a copy of the log in memory for readers, and the writer
//! thread for the disk.

use crate::config::APPEND_BYTES;
use crate::election::backoff::ElectionPause;
use crate::log::engine::Op;
use crate::log::loaded::LoadedLog;
use crate::log::record_codec;
use crate::log::writer::{Completion, Writer};
use crate::types::{Entry, LogId, Payload, TypeConfig, Vote};
use openraft::storage::{IOFlushed, RaftLogStorage};
use openraft::{LogState, OptionalSend, RaftLogReader};
use parking_lot::RwLock;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::io;
use std::ops::RangeBounds;
use std::sync::Arc;
use tokio::time::Instant;

/// The log of one member. All changes go through the writer's queue in the order they are made
/// here, so that the disk never sees an append overtake the truncation before it.
pub(crate) struct LogStore {
    memory: Arc<RwLock<Memory>>,
    writer: Writer,
    pause: Arc<ElectionPause>,
}

/// The log in memory.
#[derive(Debug)]
struct Memory {
    entries: BTreeMap<u64, Entry>,
    vote: Option<Vote>,
    purged: Option<LogId>,
    committed: Option<LogId>,
    /// Approximate bytes of entries ever appended, including those found at startup.
    written: u64,
}

impl LogStore {
    /// Creates the log from what was loaded. `snapshot` is the last entry that is in a snapshot.
    pub(crate) fn new(
        loaded: LoadedLog,
        snapshot: Option<u64>,
        writer: Writer,
        pause: Arc<ElectionPause>,
    ) -> Self {
        let behind = loaded.entries.range(snapshot.map_or(0, |last| last + 1)..);
        let memory = Memory {
            written: behind.map(|(_, entry)| weight(entry)).sum(),
            entries: loaded.entries,
            vote: loaded.vote,
            purged: loaded.purged,
            committed: loaded.committed,
        };
        LogStore { memory: Arc::new(RwLock::new(memory)), writer, pause }
    }
}

impl LogStore {
    /// Returns a reader.
    pub(crate) fn reader(&self) -> LogReader {
        LogReader { memory: Arc::clone(&self.memory) }
    }
}

/// A reader of the log, one per follower.
#[derive(Clone)]
pub(crate) struct LogReader {
    memory: Arc<RwLock<Memory>>,
}

impl LogReader {
    /// Returns the vote and the last entry, in the log or in a snapshot.
    pub(crate) fn vote_and_last(&self) -> (Option<Vote>, Option<LogId>) {
        let memory = self.memory.read();
        let last = memory.entries.last_key_value().map(|(_, entry)| entry.log_id).or(memory.purged);
        (memory.vote, last)
    }

    /// Returns the last entry that is known to be committed.
    pub(crate) fn committed(&self) -> Option<LogId> {
        let memory = self.memory.read();
        memory.committed.max(memory.purged)
    }

    /// Returns the approximate bytes of entries appended after the snapshot that this member
    /// started with. Never decreases.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.memory.read().written
    }

    /// Returns the index up to which the log can be purged so that about `kept` bytes remain;
    /// `None` if it is already that small. `snapshot` is the last entry that is in a snapshot.
    pub(crate) fn purgeable(&self, snapshot: u64, kept: u64) -> Option<u64> {
        let memory = self.memory.read();
        let (first, _) = memory.entries.first_key_value()?;
        let mut bytes = 0;
        let upto = memory
            .entries
            .iter()
            .rev()
            .find(|(_, entry)| {
                bytes += weight(entry);
                bytes > kept
            })
            .map(|(index, _)| snapshot.min(*index));
        upto.filter(|upto| upto >= first)
    }
}

impl RaftLogReader<TypeConfig> for LogReader {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> io::Result<Vec<Entry>>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        let memory = self.memory.read();
        Ok(memory.entries.range(range).map(|(_, entry)| entry.clone()).collect())
    }

    async fn read_vote(&mut self) -> io::Result<Option<Vote>> {
        Ok(self.memory.read().vote)
    }

    /// openraft limits a message by its number of entries only; this limits its bytes.
    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> io::Result<Vec<Entry>> {
        let memory = self.memory.read();
        let (mut bytes, max_bytes) = (0, u64::try_from(APPEND_BYTES).unwrap_or(u64::MAX));
        let mut portion = Vec::new();
        for (_, entry) in memory.entries.range(start..end) {
            bytes += weight(entry);
            // The first entry is sent whatever its size, or replication would stall.
            if bytes > max_bytes && !portion.is_empty() {
                break;
            }
            portion.push(entry.clone());
        }
        Ok(portion)
    }
}

/// Approximate size of an entry, in a message and on the disk.
fn weight(entry: &Entry) -> u64 {
    const ENVELOPE: usize = 64;
    let bytes = match &entry.payload {
        Payload::Normal(command) => ENVELOPE + command.bytes.len(),
        Payload::Blank => ENVELOPE,
        Payload::Membership(membership) => ENVELOPE * (1 + membership.nodes().count()),
    };
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogReader;

    async fn get_log_state(&mut self) -> io::Result<LogState<TypeConfig>> {
        let memory = self.memory.read();
        let last = memory.entries.last_key_value();
        Ok(LogState {
            last_purged_log_id: memory.purged,
            last_log_id: last.map(|(_, entry)| entry.log_id).or(memory.purged),
        })
    }

    async fn get_log_reader(&mut self) -> LogReader {
        self.reader()
    }

    async fn save_vote(&mut self, vote: &Vote) -> io::Result<()> {
        let started = Instant::now();
        self.writer.write(vec![record_codec::vote_op(vote)]).await?;
        self.memory.write().vote = Some(*vote);
        self.pause.vote_written(started.elapsed(), vote.committed);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> io::Result<()> {
        let ops = vec![record_codec::committed_op(committed.as_ref())];
        self.memory.write().committed = committed;
        self.writer.submit(ops, Completion::Lazy);
        Ok(())
    }

    async fn read_committed(&mut self) -> io::Result<Option<LogId>> {
        Ok(self.memory.read().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> io::Result<()>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        let ops = entries.iter().map(record_codec::entry_op).collect();
        {
            let mut memory = self.memory.write();
            memory.written += entries.iter().map(weight).sum::<u64>();
            memory.entries.extend(entries.into_iter().map(|entry| (entry.log_id.index, entry)));
        }
        self.writer.submit(ops, Completion::Appended(callback));
        Ok(())
    }

    async fn truncate_after(&mut self, last: Option<LogId>) -> io::Result<()> {
        let first = last.map_or(0, |last| last.index + 1);
        drop(self.memory.write().entries.split_off(&first));
        self.writer.write(vec![Op::Truncate { first }]).await
    }

    async fn purge(&mut self, upto: LogId) -> io::Result<()> {
        let purged = {
            let mut memory = self.memory.write();
            let kept = memory.entries.split_off(&(upto.index + 1));
            let purged = memory.purged.map_or(upto, |before| before.max(upto));
            memory.purged = Some(purged);
            let removed = std::mem::replace(&mut memory.entries, kept);
            drop(memory);
            drop(removed);
            purged
        };
        // If a crash loses this, entries are only kept for longer.
        self.writer.submit(record_codec::purge_ops(&purged).to_vec(), Completion::Lazy);
        Ok(())
    }
}
