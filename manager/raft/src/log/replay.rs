//! Replays the log's segments at startup, and distinguishes a torn tail, which a crash may leave,
//! from corruption.

use crate::disk::{Disk, read_all};
use crate::encryption::seal::{Part, Sealing};
use crate::error::{Damage, StartError};
use crate::log::engine::{Contents, Op};
use crate::log::frame::Found;
use crate::log::segment::{Head, Name};
use crate::log::wal::Segment;
use crate::log::{frame, release_mark, segment};
use crate::member::RaftId;
use std::borrow::Cow;
use std::collections::VecDeque;
use weft_proto::wire;

/// The replayed log.
#[derive(Debug)]
pub(crate) struct Replayed {
    pub(crate) contents: Contents,
    pub(crate) log: [u8; 16],
    pub(crate) closed: VecDeque<Segment>,
    pub(crate) last: Segment,
    /// End offset of the last complete frame in the last segment.
    pub(crate) end: u64,
    pub(crate) next_sequence: u64,
    /// Only zeros follow, no torn tail.
    pub(crate) clean: bool,
    pub(crate) purged: Option<u64>,
    pub(crate) unconfirmed: Option<UnconfirmedFrame>,
}

/// The last frame, if nothing proves that it was ever synced.
///
/// After a failed sync the page cache still shows data that the disk lacks, and a later sync
/// succeeds without writing it. So this frame counts only once it has been rewritten.
#[derive(Debug)]
pub(crate) struct UnconfirmedFrame {
    /// Its offset in the last segment.
    pub(crate) at: u64,
    pub(crate) ops: Vec<Op>,
}

/// A segment file with its decoded header.
struct Opened {
    head: Head,
    bytes: Vec<u8>,
    /// Offset of the first frame.
    begin: usize,
}

/// Reads the whole log; `None` if there is none. Removes unfinished segments, which a crash left.
pub(crate) fn replay(
    disk: &dyn Disk,
    owner: &wire::RaftIdentity,
    sealing: &Sealing,
) -> Result<Option<Replayed>, StartError> {
    let files = open_all(disk, owner)?;
    let Some(first) = files.first() else {
        return Ok(None);
    };
    let mut replay = Replay {
        sealing,
        contents: Contents::default(),
        segments: VecDeque::new(),
        sequence: first.head.first_sequence,
        purged: None,
    };
    let log = first.head.segment_id.log;
    for (file, next) in files.iter().zip(files.iter().skip(1)) {
        replay.closed(file, &next.head)?;
    }
    let Some(last) = files.last() else {
        return Ok(None);
    };
    let Tail { end, clean, unconfirmed } = replay.last(last)?;
    let Some(segment) = replay.segments.pop_back() else {
        return Ok(None);
    };
    Ok(Some(Replayed {
        contents: replay.contents,
        log,
        closed: replay.segments,
        last: segment,
        end: offset(end),
        next_sequence: replay.sequence,
        clean,
        purged: replay.purged,
        unconfirmed,
    }))
}

/// The end of the last segment.
struct Tail {
    /// End offset of its last complete frame.
    end: usize,
    clean: bool,
    unconfirmed: Option<UnconfirmedFrame>,
}

/// Where reading a segment stopped.
struct Stop<'a> {
    at: usize,
    /// The mark found there.
    mark: Option<Found<'a>>,
    /// Offset and body of the frame before.
    last: Option<(usize, Cow<'a, [u8]>)>,
}

fn open_all(disk: &dyn Disk, owner: &wire::RaftIdentity) -> Result<Vec<Opened>, StartError> {
    release_mark::check(disk)?;
    let io = |source| StartError::ReadLog { source };
    let mut numbers = Vec::new();
    for name in disk.names().map_err(io)? {
        match segment::parse_name(&name) {
            Name::Segment(number) => numbers.push(number),
            Name::Unfinished => disk.remove(&name).map_err(io)?,
            Name::Other => {}
        }
    }
    numbers.sort_unstable();
    let mut files: Vec<Opened> = Vec::new();
    for number in numbers {
        let name = segment::name(number);
        if let Some(before) = files.last()
            && before.head.segment_id.segment + 1 != number
        {
            return Err(StartError::Damaged {
                file: segment::name(before.head.segment_id.segment + 1),
                at: 0,
                source: Damage::MissingFile,
            });
        }
        let file = disk.open(&name).map_err(io)?;
        let bytes = read_all(file.as_ref()).map_err(io)?;
        let damaged = |source| StartError::Damaged { file: name.clone(), at: 0, source };
        let (head, begin) =
            segment::decode(number, &bytes).map_err(|e| damaged(Damage::Record(e)))?;
        if head.owner != *owner {
            return Err(StartError::OtherOwner {
                cluster: owner.cluster.clone(),
                id: RaftId(owner.raft_id),
                found_cluster: head.owner.cluster,
                found_id: RaftId(head.owner.raft_id),
            });
        }
        if let Some(before) = files.last()
            && before.head.segment_id.log != head.segment_id.log
        {
            return Err(damaged(Damage::OtherLog));
        }
        files.push(Opened { head, bytes, begin });
    }
    Ok(files)
}

struct Replay<'a> {
    sealing: &'a Sealing,
    contents: Contents,
    segments: VecDeque<Segment>,
    /// Expected sequence number of the next frame.
    sequence: u64,
    purged: Option<u64>,
}

impl Replay<'_> {
    /// Reads a segment that is not the last: every frame up to the end offset that the next segment
    /// records.
    fn closed(&mut self, file: &Opened, next: &Head) -> Result<(), StartError> {
        let Stop { at, .. } = self.frames(file, usize::try_from(next.previous_end).ok())?;
        if u64::try_from(at).ok() != Some(next.previous_end) || self.sequence != next.first_sequence
        {
            return Err(damaged(file, at, Damage::Unreadable));
        }
        Ok(())
    }

    /// Reads the last segment, up to the first incomplete frame.
    fn last(&mut self, file: &Opened) -> Result<Tail, StartError> {
        let Stop { at, mark, last } = self.frames(file, None)?;
        let segment_id = file.head.segment_id;
        if at == file.begin {
            // A segment is synced with its first frame before it gets its name.
            return Err(damaged(file, at, Damage::Unreadable));
        }
        match mark {
            Some(Found::Mark { closed: true, .. }) => {
                return Err(StartError::Damaged {
                    file: segment::name(segment_id.segment + 1),
                    at: 0,
                    source: Damage::MissingFile,
                });
            }
            // The mark of a frame that is missing.
            Some(Found::Mark { sequence, .. }) if sequence + 1 != self.sequence => {
                return Err(damaged(file, at, Damage::Order));
            }
            Some(_) | None => {}
        }
        if frame::has_later_frame(segment_id, &file.bytes, at, self.sequence) {
            return Err(damaged(file, at, Damage::Unreadable));
        }
        let tail = at + if mark.is_some() { frame::HEAD } else { 0 };
        let clean = file.bytes.get(tail..).unwrap_or_default();
        // A mark is written after the sync; a segment is renamed after its first frame is synced.
        let unconfirmed =
            last.filter(|(at, _)| mark.is_none() && *at != file.begin).map(|(at, body)| {
                let ops =
                    frame::decode(&body).ok_or_else(|| damaged(file, at, Damage::Unreadable))?;
                let at = offset(at);
                Ok(UnconfirmedFrame { at, ops })
            });
        Ok(Tail {
            end: at,
            clean: clean.iter().all(|byte| *byte == 0),
            unconfirmed: unconfirmed.transpose()?,
        })
    }

    /// Applies frames until `stop`, or until there is none.
    fn frames<'f>(
        &mut self,
        file: &'f Opened,
        stop: Option<usize>,
    ) -> Result<Stop<'f>, StartError> {
        let segment_id = file.head.segment_id;
        let mut segment = Segment { number: segment_id.segment, last_entry: None };
        let mut at = file.begin;
        let mut mark = None;
        let mut last = None;
        while stop != Some(at) {
            match frame::parse_at(segment_id, &file.bytes, at) {
                Found::Frame { sequence, sealed, body, next } => {
                    if sequence != self.sequence {
                        return Err(damaged(file, at, Damage::Order));
                    }
                    let part =
                        Part::Frame { log: segment_id.log, segment: segment_id.segment, sequence };
                    let body = self
                        .sealing
                        .open(part, sealed, body)
                        .map_err(|e| damaged(file, at, Damage::Record(e)))?;
                    let ops = frame::decode(&body);
                    for op in ops.ok_or_else(|| damaged(file, at, Damage::Unreadable))? {
                        self.apply(op, &mut segment);
                    }
                    last = Some((at, body));
                    self.sequence += 1;
                    at = next;
                }
                found @ Found::Mark { .. } => {
                    mark = Some(found);
                    break;
                }
                Found::Nothing => break,
            }
        }
        self.segments.push_back(segment);
        Ok(Stop { at, mark, last })
    }

    fn apply(&mut self, op: Op, segment: &mut Segment) {
        match &op {
            Op::Entry { index, .. } => segment.last_entry = segment.last_entry.max(Some(*index)),
            Op::Purge { upto } => self.purged = self.purged.max(Some(*upto)),
            Op::Truncate { .. } | Op::Meta { .. } => {}
        }
        self.contents.apply(op);
    }
}

fn damaged(file: &Opened, at: usize, source: Damage) -> StartError {
    StartError::Damaged {
        file: segment::name(file.head.segment_id.segment),
        at: offset(at),
        source,
    }
}

fn offset(at: usize) -> u64 {
    // usize is at most 64 bits wide.
    u64::try_from(at).unwrap_or(u64::MAX)
}
