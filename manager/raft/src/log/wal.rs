//! Writes the write-ahead log (WAL) to append-only segment files, with one fsync per batch.
//!
//! At most one frame is in flight to the disk at any time, and nothing is written after it until it
//! has been synced. So a torn tail after the last whole frame was never acknowledged, and any
//! damage before a later frame or mark is corruption of acknowledged data.

use crate::disk::{Disk, DiskFile};
use crate::encryption::seal::{Part, Sealing};
use crate::error::{Damage, StartError};
use crate::log::engine::{Contents, LogEngine, Meta, Op};
use crate::log::frame::SegmentId;
use crate::log::replay::{Replayed, UnconfirmedFrame};
use crate::log::segment::Head;
use crate::log::{frame, replay, segment};
use std::collections::{BTreeMap, VecDeque};
use std::fs::File;
use std::io;
use std::sync::Arc;
use weft_proto::wire;

/// Sizes of the segment files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    /// Size after which a new segment is started, in bytes.
    pub(crate) segment: u64,
    /// Number of zero bytes by which a file grows at a time (preallocation). Overwriting them
    /// changes neither the file's length nor its blocks, which roughly halves the time of an fsync.
    pub(crate) ahead: u64,
}

impl Default for Sizes {
    fn default() -> Self {
        Sizes { segment: 8 << 20, ahead: 1 << 20 }
    }
}

/// Maximum size of one write. The page cache makes its folios as large as the write that fills them,
/// and ext4 walks all blocks of a folio for every later write to it and for every sync.
const WRITE_BYTES: usize = 16 << 10;

/// A log in a directory.
#[derive(Debug)]
pub(crate) struct Wal {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) owner: wire::RaftIdentity,
    pub(crate) log: [u8; 16],
    pub(crate) sealing: Sealing,
    pub(crate) sizes: Sizes,
    pub(crate) active: Active,
    /// Closed segments, the oldest first.
    pub(crate) closed: VecDeque<Segment>,
    /// Sequence number of the next frame.
    pub(crate) sequence: u64,
    pub(crate) metas: BTreeMap<Meta, Vec<u8>>,
    pub(crate) purged: Option<u64>,
    /// Changes that may wait for the next durable batch: losing them is harmless.
    pub(crate) held: Vec<Op>,
    pub(crate) written: Option<Written>,
    pub(crate) failed: bool,
    /// Lock file, held as long as the directory is in use.
    pub(crate) lock: Option<File>,
}

/// A frame that is written and not synced yet.
#[derive(Debug)]
pub(crate) struct Written {
    ops: Vec<Op>,
    /// Offset of the next frame.
    end: u64,
}

/// A segment, and the entry that keeps it from being removed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Segment {
    pub(crate) number: u64,
    /// Highest index of an entry in it.
    pub(crate) last_entry: Option<u64>,
}

/// The segment that is being written.
#[derive(Debug)]
pub(crate) struct Active {
    pub(crate) segment: Segment,
    pub(crate) file: Box<dyn DiskFile>,
    /// Offset of the next frame.
    pub(crate) end: u64,
    /// Length of the file, including the zeros after `end`.
    pub(crate) size: u64,
}

impl Wal {
    /// Opens the log in `disk` and discards a torn tail, which a crash left of an unacknowledged
    /// write. If there is no log, creates one with the id `fresh`, if given. Refuses a log that is
    /// corrupt or belongs to another member.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        owner: &wire::RaftIdentity,
        sealing: &Sealing,
        sizes: Sizes,
        fresh: Option<[u8; 16]>,
    ) -> Result<(Wal, Contents), StartError> {
        let sealing = sealing.of(owner);
        let io = |source| StartError::ReadLog { source };
        let found = replay::replay(disk.as_ref(), owner, &sealing)?;
        let Some(found) = found else {
            let Some(log) = fresh else {
                return Err(StartError::Damaged {
                    file: segment::name(1),
                    at: 0,
                    source: Damage::MissingFile,
                });
            };
            let segment_id = SegmentId { log, segment: 1 };
            let engine = Wal::begin(disk, owner, sealing, sizes, segment_id)
                .map_err(|source| StartError::WriteLog { source })?;
            return Ok((engine, Contents::default()));
        };
        let Replayed {
            contents,
            log,
            mut closed,
            last,
            end,
            next_sequence,
            clean,
            purged,
            unconfirmed,
        } = found;
        let file = disk.open(&segment::name(last.number)).map_err(io)?;
        // A killed process may leave a new name that is not synced yet.
        disk.sync_names().map_err(io)?;
        closed.retain(|s| s.number != last.number);
        let size = file.size().map_err(io)?;
        let mut engine = Wal {
            disk,
            owner: owner.clone(),
            log,
            sealing,
            sizes,
            active: Active { segment: last, file, end, size },
            closed,
            sequence: next_sequence,
            metas: contents.metas.clone(),
            purged,
            held: Vec::new(),
            written: None,
            failed: false,
            lock: None,
        };
        let settle = |engine: &mut Wal| {
            if let Some(last) = unconfirmed {
                engine.rewrite(last)?;
            } else if clean {
                engine.mark()?;
            } else {
                // A torn tail is not overwritten: parts of it could show through later.
                engine.roll(Vec::new())?;
            }
            engine.reclaim()
        };
        settle(&mut engine).map_err(|source| StartError::WriteLog { source })?;
        Ok((engine, contents))
    }

    fn begin(
        disk: Arc<dyn Disk>,
        owner: &wire::RaftIdentity,
        sealing: Sealing,
        sizes: Sizes,
        segment_id: SegmentId,
    ) -> io::Result<Wal> {
        let head = Head { owner: owner.clone(), segment_id, first_sequence: 0, previous_end: 0 };
        let active = create(disk.as_ref(), &head, &sealing, sizes, &[])?;
        Ok(Wal {
            disk,
            owner: owner.clone(),
            log: segment_id.log,
            sealing,
            sizes,
            active,
            closed: VecDeque::new(),
            sequence: 1,
            metas: BTreeMap::new(),
            purged: None,
            held: Vec::new(),
            written: None,
            failed: false,
            lock: None,
        })
    }

    fn segment_id(&self) -> SegmentId {
        SegmentId { log: self.log, segment: self.active.segment.number }
    }

    /// Syncs the frame of all pending changes (group commit), writing it first if necessary.
    fn sync_batch(&mut self) -> io::Result<()> {
        let Written { ops, end } = match self.written.take() {
            Some(written) => written,
            None => self.write_batch()?,
        };
        self.active.file.sync()?;
        self.active.end = end;
        self.sequence += 1;
        for op in ops {
            self.track(op);
        }
        self.mark()
    }

    /// Writes all pending changes as one frame.
    fn write_batch(&mut self) -> io::Result<Written> {
        if self.active.end >= self.sizes.segment {
            self.roll(Vec::new())?;
        }
        let ops = std::mem::take(&mut self.held);
        let bytes = sealed_frame(self.segment_id(), self.sequence, &self.sealing, &ops)?;
        let end = self.active.end + length(&bytes);
        self.write_growing(bytes, end)?;
        Ok(Written { ops, end })
    }

    /// Writes a sync mark: everything before it was synced, and so is corrupt if it cannot be read.
    /// The mark itself is not synced: the kernel writes it back within its usual half a minute,
    /// unless the next frame replaces it.
    fn mark(&self) -> io::Result<()> {
        let mark = frame::mark(self.segment_id(), self.sequence - 1, false);
        if self.active.end + length(&mark) > self.active.size {
            return Ok(());
        }
        self.active.file.write_at(self.active.end, &mark)
    }

    /// Writes up to `end`, and extends the file with zeros if it is too short for that and a mark.
    fn write_growing(&mut self, mut bytes: Vec<u8>, end: u64) -> io::Result<()> {
        let from = self.active.end;
        if end + length(&[0; frame::HEAD]) > self.active.size {
            let size = (end + self.sizes.ahead).next_multiple_of(self.sizes.ahead.max(1));
            bytes.resize(usize::try_from(size - from).map_err(io::Error::other)?, 0);
            self.active.size = size;
        }
        write_in_pieces(self.active.file.as_ref(), from, &bytes)
    }

    fn track(&mut self, op: Op) {
        match op {
            Op::Entry { index, .. } => {
                let last = &mut self.active.segment.last_entry;
                *last = (*last).max(Some(index));
            }
            Op::Truncate { .. } => {}
            Op::Purge { upto } => self.purged = self.purged.max(Some(upto)),
            Op::Meta { name, record } => {
                self.metas.insert(name, record);
            }
        }
    }

    /// Rewrites the last frame in a new segment, which replaces everything from its offset on.
    fn rewrite(&mut self, last: UnconfirmedFrame) -> io::Result<()> {
        self.active.end = last.at;
        self.sequence -= 1;
        self.roll(last.ops)
    }

    /// Starts a new segment, whose first frame holds `ops` besides the metadata.
    fn roll(&mut self, ops: Vec<Op>) -> io::Result<()> {
        let before = self.segment_id();
        let head = Head {
            owner: self.owner.clone(),
            segment_id: SegmentId { log: self.log, segment: before.segment + 1 },
            first_sequence: self.sequence,
            previous_end: self.active.end,
        };
        let mut first = self.state();
        first.extend(ops.iter().cloned());
        let active = create(self.disk.as_ref(), &head, &self.sealing, self.sizes, &first)?;
        let before_active = std::mem::replace(&mut self.active, active);
        self.closed.push_back(before_active.segment);
        for op in ops {
            self.track(op);
        }
        // Makes the loss of the newest segment detectable.
        let mark = frame::mark(before, self.sequence - 1, true);
        before_active.file.write_at(before_active.end, &mark)?;
        self.sequence += 1;
        Ok(())
    }

    /// Returns the metadata as changes, for the start of a segment.
    fn state(&self) -> Vec<Op> {
        self.metas
            .iter()
            .map(|(name, record)| Op::Meta { name: *name, record: record.clone() })
            .chain(self.purged.map(|upto| Op::Purge { upto }))
            .collect()
    }

    /// Removes segments whose entries are all purged. One after the other, so that a crash leaves
    /// no gap between those that remain.
    fn reclaim(&mut self) -> io::Result<()> {
        while let Some(oldest) = self.closed.front()
            && oldest.last_entry <= self.purged
        {
            self.disk.remove(&segment::name(oldest.number))?;
            self.disk.sync_names()?;
            self.closed.pop_front();
        }
        Ok(())
    }

    /// Adds changes to the pending ones. Of metadata changes that replace each other, only the last
    /// is kept.
    fn hold(&mut self, ops: Vec<Op>) {
        for op in ops {
            let replaced = match &op {
                Op::Meta { name, .. } => self
                    .held
                    .iter()
                    .position(|held| matches!(held, Op::Meta { name: n, .. } if n == name)),
                Op::Entry { .. } | Op::Truncate { .. } | Op::Purge { .. } => None,
            };
            match replaced {
                Some(at) => self.held[at] = op,
                None => self.held.push(op),
            }
        }
    }
}

impl LogEngine for Wal {
    fn commit(&mut self, ops: Vec<Op>, durable: bool) -> io::Result<()> {
        if self.failed {
            return Err(io::Error::other("an earlier write of the log failed"));
        }
        self.hold(ops);
        if !durable || (self.held.is_empty() && self.written.is_none()) {
            return Ok(());
        }
        let result = self.sync_batch().and_then(|()| self.reclaim());
        self.failed = result.is_err();
        result
    }

    #[cfg(feature = "sim")]
    fn write_held(&mut self) -> io::Result<()> {
        if self.held.is_empty() {
            return Ok(());
        }
        let result = self.write_batch();
        self.failed = result.is_err();
        self.written = Some(result?);
        Ok(())
    }
}

/// Creates a segment, durably, whose first frame holds `state`.
fn create(
    disk: &dyn Disk,
    head: &Head,
    sealing: &Sealing,
    sizes: Sizes,
    state: &[Op],
) -> io::Result<Active> {
    let number = head.segment_id.segment;
    let mut bytes = segment::encode(head);
    let first = sealed_frame(head.segment_id, head.first_sequence, sealing, state)?;
    bytes.extend(first);
    let end = length(&bytes);
    let size = (end + sizes.ahead).next_multiple_of(sizes.ahead.max(1));
    bytes.resize(usize::try_from(size).map_err(io::Error::other)?, 0);
    let file = disk.create(&segment::unfinished(number))?;
    write_in_pieces(file.as_ref(), 0, &bytes)?;
    file.sync()?;
    disk.rename(&segment::unfinished(number), &segment::name(number))?;
    disk.sync_names()?;
    Ok(Active { segment: Segment { number, last_entry: None }, file, end, size })
}

fn write_in_pieces(file: &dyn DiskFile, offset: u64, bytes: &[u8]) -> io::Result<()> {
    let mut pieces = (offset..).step_by(WRITE_BYTES).zip(bytes.chunks(WRITE_BYTES));
    pieces.try_for_each(|(at, piece)| file.write_at(at, piece))
}

fn sealed_frame(
    segment_id: SegmentId,
    sequence: u64,
    sealing: &Sealing,
    ops: &[Op],
) -> io::Result<Vec<u8>> {
    let too_long = || io::Error::other("a batch of changes is too long");
    let body = frame::encode(ops).ok_or_else(too_long)?;
    let part = Part::Frame { log: segment_id.log, segment: segment_id.segment, sequence };
    let sealed = sealing.seal(part, &body)?;
    frame::frame(segment_id, sequence, sealing.is_on(), &sealed).ok_or_else(too_long)
}

fn length(bytes: &[u8]) -> u64 {
    // usize is at most 64 bits wide.
    u64::try_from(bytes.len()).unwrap_or(u64::MAX)
}
