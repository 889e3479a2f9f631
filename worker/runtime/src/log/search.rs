//! Searches log files in large blocks, and decodes only the records that may match.

use super::format::decode;
use super::reader::{Joiner, LogReader};
use super::records::Position;
use super::{LogLine, RECORD_BYTES, file, numbers};
use memchr::{memchr, memmem, memrchr};
use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use weft_proto::log_pattern::{ESCAPE, LogPattern};

/// Bytes that are searched at once: several records of any length, and within a CPU's cache.
const BLOCK_BYTES: usize = 8 * RECORD_BYTES;
/// Blocks after which a search gives up its thread, and can be cancelled.
const BLOCKS_PER_STEP: usize = 256;

/// Selects lines by time and text.
#[derive(Clone, Debug, Default)]
pub struct LogFilter {
    /// Only lines written at or after this time.
    pub since: Option<SystemTime>,
    /// Only lines written before this time.
    pub before: Option<SystemTime>,
    /// Only lines that match.
    pub pattern: Option<LogPattern>,
}

impl LogFilter {
    pub(super) fn accepts(&self, line: &LogLine) -> bool {
        self.overlaps(line.time, line.time)
            && self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(&line.bytes))
    }

    pub(super) fn overlaps(&self, first: SystemTime, last: SystemTime) -> bool {
        self.since.is_none_or(|since| last >= since) && self.before.is_none_or(|end| first < end)
    }
}

/// A log file, as it was when it was listed.
#[derive(Clone, Debug)]
pub(super) struct LogFile {
    pub(super) number: u64,
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    pub(super) modified: SystemTime,
}

/// Lists the log files of a directory, oldest first.
pub(super) fn list(dir: &Path) -> io::Result<Vec<LogFile>> {
    let described = numbers(dir)?.into_iter().filter_map(|number| {
        let path = file(dir, number);
        let found = path.metadata().ok()?;
        Some(LogFile { number, path, bytes: found.len(), modified: found.modified().ok()? })
    });
    Ok(described.collect())
}

/// A search in the files of one task. Between its steps it holds no buffer and no open file.
#[derive(Debug)]
pub(super) struct Search {
    files: VecDeque<LogFile>,
    at: Position,
    /// Whether `at` may be inside a record.
    unaligned: bool,
    joiner: Joiner,
    filter: LogFilter,
}

impl Search {
    /// Searches the last `bytes` of the files.
    pub(super) fn new(all: &[LogFile], mut bytes: u64, filter: LogFilter) -> Self {
        let (mut files, mut at) = (VecDeque::new(), (0, 0));
        for file in all.iter().rev() {
            files.push_front(file.clone());
            at = (file.number, file.bytes.saturating_sub(bytes));
            bytes = bytes.saturating_sub(file.bytes);
            if bytes == 0 {
                break;
            }
        }
        Search { files, at, unaligned: at.1 > 0, joiner: Joiner::default(), filter }
    }

    pub(super) fn is_done(&self) -> bool {
        self.files.is_empty()
    }

    /// Returns the next lines: half a block of them or more, or what it has found after a while.
    pub(super) fn step(&mut self) -> io::Result<Vec<LogLine>> {
        let (mut buffer, mut lines) = (vec![0; BLOCK_BYTES], Vec::<LogLine>::new());
        let (mut opened, mut found) = (self.open()?, 0);
        for _ in 0..BLOCKS_PER_STEP {
            let Some(file) = self.files.front().filter(|_| found < BLOCK_BYTES / 2) else { break };
            let left = usize::try_from(file.bytes - self.at.1).unwrap_or(usize::MAX);
            let read = match &opened {
                Some(opened) => opened.read_at(&mut buffer[..left.min(BLOCK_BYTES)], self.at.1)?,
                None => 0,
            };
            if let Some(end) = memrchr(b'\n', &buffer[..read]) {
                let block = &buffer[..=end];
                let start =
                    if std::mem::take(&mut self.unaligned) { line_end(block, 0) } else { 0 };
                let known = lines.len();
                self.search(&block[start..], &mut lines);
                found +=
                    lines[known..].iter().map(|it| it.bytes.len() + size_of_val(it)).sum::<usize>();
                self.at.1 += block.len() as u64;
            } else if read == BLOCK_BYTES {
                // No record is this long: a power failure has left a hole.
                self.at.1 += read as u64;
            } else {
                self.files.pop_front();
                self.at = self.files.front().map_or(self.at, |next| (next.number, 0));
                self.unaligned = false;
                opened = self.open()?;
            }
        }
        Ok(lines)
    }

    /// Returns what there is of lines whose end has not been written.
    pub(super) fn incomplete(&mut self) -> Vec<LogLine> {
        let mut lines = self.joiner.flush();
        lines.retain(|line| self.filter.accepts(line));
        lines
    }

    /// Returns a reader of all that a task has written since its files were listed.
    pub(super) fn into_reader(self, dir: &Path) -> io::Result<LogReader> {
        LogReader::resume(dir, self.at, self.joiner)
    }

    /// Opens the current file, unless it was deleted or shortened since it was listed.
    fn open(&self) -> io::Result<Option<File>> {
        let Some(file) = self.files.front() else { return Ok(None) };
        match File::open(&file.path) {
            Ok(opened) => Ok((opened.metadata()?.len() >= file.bytes).then_some(opened)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    fn search(&mut self, mut block: &[u8], lines: &mut Vec<LogLine>) {
        let Self { joiner, filter, .. } = self;
        // A match may span the records of a long line, so those are joined first.
        let is_plain = !joiner.is_open() && !has_partial_record(block);
        if is_plain && is_out_of_range(filter, block) {
            return;
        }
        let pattern =
            filter.pattern.as_ref().filter(|_| is_plain && memchr(ESCAPE, block).is_none());
        while !block.is_empty() {
            let (start, end) = match pattern {
                None => (0, block.len()),
                Some(pattern) => match pattern.candidate(block) {
                    Some(found) => (line_start(block, found.start), line_end(block, found.end)),
                    None => return,
                },
            };
            for record in records(&block[start..end]) {
                lines.extend(joiner.push(record).filter(|line| filter.accepts(line)));
            }
            block = &block[end..];
        }
    }
}

/// Decodes the complete records of a block.
pub(super) fn records(block: &[u8]) -> impl Iterator<Item = LogLine> {
    let mut start = 0;
    memchr::memchr_iter(b'\n', block)
        .filter_map(move |end| decode(&block[std::mem::replace(&mut start, end + 1)..end]))
}

fn has_partial_record(block: &[u8]) -> bool {
    memmem::find_iter(block, b" P ")
        .any(|at| block[..at].ends_with(b"stdout") || block[..at].ends_with(b"stderr"))
}

fn is_out_of_range(filter: &LogFilter, block: &[u8]) -> bool {
    if filter.since.is_none() && filter.before.is_none() {
        return false;
    }
    let last = &block[line_start(block, block.len().saturating_sub(1))..];
    let ends = records(block).next().zip(records(last).next());
    ends.is_some_and(|(first, last)| {
        first.time <= last.time && !filter.overlaps(first.time, last.time)
    })
}

fn line_start(block: &[u8], at: usize) -> usize {
    memrchr(b'\n', &block[..at]).map_or(0, |end| end + 1)
}

/// Returns the position after the first newline from `at` on.
pub(super) fn line_end(block: &[u8], at: usize) -> usize {
    memchr(b'\n', &block[at..]).map_or(block.len(), |end| at + end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{LogQuery, LogStream, LogWriter};
    use std::time::{Duration, UNIX_EPOCH};

    #[test]
    fn a_search_finds_what_reading_every_line_finds() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = LogWriter::open(dir.path()).unwrap();
        let at = |seconds| UNIX_EPOCH + Duration::from_secs(seconds);
        for n in 0..9000 {
            // The word of the long line lies across two records.
            let padding = "x".repeat(if n == 4000 { 9 * RECORD_BYTES - 2 } else { 0 });
            writer
                .write(LogStream::Stdout, at(n), format!("{padding}line {n}\n").as_bytes())
                .unwrap();
        }
        let mut reader = LogReader::open(dir.path(), LogQuery::default()).unwrap();
        let batches =
            std::iter::from_fn(|| Some(reader.batch().unwrap()).filter(|it| !it.is_empty()));
        let all: Vec<_> = batches.flatten().collect();
        for text in ["", "xline", "^line 7.$", "stdout|1970", "1[^y]*2", "y*", "99$"] {
            for (since, before) in [(None, None), (Some(at(3999)), Some(at(4100)))] {
                let filter = LogFilter { since, before, pattern: LogPattern::new(text).unwrap() };
                let mut search = Search::new(&list(dir.path()).unwrap(), u64::MAX, filter.clone());
                let found =
                    std::iter::from_fn(|| (!search.is_done()).then(|| search.step().unwrap()));
                let expected = all.iter().filter(|line| filter.accepts(line)).cloned();
                assert!(found.flatten().eq(expected), "{text} {since:?}");
            }
        }
    }
}
