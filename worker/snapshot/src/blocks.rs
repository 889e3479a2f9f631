//! Finds the blocks of a file that differ from their hashes.

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

/// Databases change single pages: with 64 KiB, a pass sends nearly four times as much.
const BLOCK: usize = 16 << 10;
/// Bytes whose hashes are stored together.
pub(crate) const CHUNK: u64 = 4 << 20;
/// Bytes that are read at once, few enough to stay in the processor's cache.
pub(crate) const WINDOW: usize = 256 << 10;

type Hash = [u8; 16];
/// Stands for a block of zeros, whatever its length.
const ZEROS: Hash = [0; 16];

/// A run of blocks that differ.
pub(crate) enum Change<'a> {
    Data(u64, &'a [u8]),
    Hole(Range<u64>),
}

/// Returns the offset of the first data at or after `offset`; `None` if only a hole follows. This also
/// waits for a `write` that is in progress, which has already set the file's times.
pub(crate) fn next_data(file: &File, offset: u64) -> io::Result<Option<u64>> {
    match seek(file, SeekFrom::Data(offset)) {
        Err(Errno::NXIO) => Ok(None),
        Err(Errno::INVAL | Errno::NOTSUP) => Ok(Some(offset)),
        found => Ok(Some(found?)),
    }
}

/// Reads as much as fits. What a file has lost since its size was taken reads as zeros.
pub(crate) fn read(file: &File, mut offset: u64, mut buffer: &mut [u8]) -> io::Result<()> {
    while !buffer.is_empty() {
        match file.read_at(buffer, offset)? {
            0 => break,
            count => (offset, buffer) = (offset + count as u64, &mut buffer[count..]),
        }
    }
    buffer.fill(0);
    Ok(())
}

/// Compares the next part of a chunk, which starts at `offset` of its file, with the chunk's `old`
/// hashes. Appends its hashes to `new`.
pub(crate) fn compare<'a>(
    offset: u64,
    data: &'a [u8],
    old: &[u8],
    new: &mut Vec<u8>,
) -> Vec<Change<'a>> {
    let mut runs: Vec<(Range<usize>, bool)> = Vec::new();
    for (start, block) in (0..).step_by(BLOCK).zip(data.chunks(BLOCK)) {
        let hash = hash(block);
        let known = old.get(new.len()..).and_then(<[u8]>::first_chunk).unwrap_or(&ZEROS);
        new.extend(hash);
        let (end, is_hole) = (start + block.len(), hash == ZEROS);
        match runs.last_mut() {
            _ if hash == *known => {}
            Some((run, was_hole)) if run.end == start && *was_hole == is_hole => run.end = end,
            Some(_) | None => runs.push((start..end, is_hole)),
        }
    }
    let change = |(run, is_hole): (Range<usize>, bool)| {
        let (start, end) = (offset + run.start as u64, offset + run.end as u64);
        if is_hole { Change::Hole(start..end) } else { Change::Data(start, &data[run]) }
    };
    runs.into_iter().map(change).collect()
}

fn hash(block: &[u8]) -> Hash {
    static EMPTY: [u8; BLOCK] = [0; BLOCK];
    if EMPTY.starts_with(block) {
        return ZEROS;
    }
    blake3::hash(block).as_bytes().first_chunk().copied().unwrap_or(ZEROS)
}
