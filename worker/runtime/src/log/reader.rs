//! Reads log lines: joins the records of long ones, and finds the last lines.

use super::records::{Position, RecordReader};
use super::{LINE_BYTES, LogLine, LogLines, LogQuery, LogStream, Tail};
use bytes::Bytes;
use futures::{StreamExt, stream};
use std::collections::VecDeque;
use std::io;
use std::path::Path;
use std::time::SystemTime;

/// Number of lines per batch: enough to make the thread switch cheap, few enough to save memory.
const BATCH_LINES: usize = 256;

/// Size in bytes at which a batch is complete.
const BATCH_BYTES: usize = 1 << 20;

/// A line, with the positions of its first and last record.
#[derive(Debug)]
struct Line {
    first: Position,
    last: Position,
    line: LogLine,
}

/// Joins the records of each stream.
#[derive(Debug, Default)]
pub(super) struct Joiner {
    /// The incomplete line of each stream.
    open: [Option<(Position, SystemTime, Vec<u8>)>; 2],
    /// Complete lines, in order of completion.
    ready: VecDeque<Line>,
}

impl Joiner {
    fn add(&mut self, at: Position, record: LogLine) {
        let (time, stream) = (record.time, record.stream);
        let open = &mut self.open[index(stream)];
        if open.is_none() && !record.partial {
            let (first, last, line) = (at, at, record);
            return self.ready.push_back(Line { first, last, line });
        }
        let (first, started, mut bytes) = open.take().unwrap_or((at, time, Vec::new()));
        bytes.extend_from_slice(&record.bytes);
        let mut line = |first, time, bytes: Vec<u8>, partial| {
            let line = LogLine { time, stream, bytes: Bytes::from(bytes), partial };
            let last = at;
            self.ready.push_back(Line { first, last, line });
        };
        let (first, started, bytes) = if bytes.len() > LINE_BYTES {
            let rest = bytes.split_off(character_start(&bytes, LINE_BYTES));
            line(first, started, bytes, true);
            (at, time, rest)
        } else {
            (first, started, bytes)
        };
        if record.partial {
            *open = Some((first, started, bytes));
        } else {
            line(first, started, bytes, false);
        }
    }

    /// Adds a record, and returns the lines that it completes.
    pub(super) fn push(&mut self, record: LogLine) -> impl Iterator<Item = LogLine> {
        self.add(Position::default(), record);
        self.ready.drain(..).map(|ready| ready.line)
    }

    /// Checks whether a line waits for its end.
    pub(super) fn is_open(&self) -> bool {
        self.incomplete().next().is_some()
    }

    /// Returns the starts of the incomplete lines.
    fn incomplete(&self) -> impl Iterator<Item = Position> {
        self.open.iter().flatten().map(|(first, ..)| *first)
    }

    /// Gives up waiting for the ends of incomplete lines.
    pub(super) fn flush(&mut self) -> Vec<LogLine> {
        let streams = [LogStream::Stdout, LogStream::Stderr];
        let open = streams.map(|stream| Some((stream, self.open[index(stream)].take()?)));
        let line = |(stream, (_, time, bytes))| LogLine {
            time,
            stream,
            bytes: Bytes::from(bytes),
            partial: true,
        };
        open.into_iter().flatten().map(line).collect()
    }
}

/// Joins the records of long lines that come from elsewhere than log files.
pub(crate) fn join_records(records: LogLines) -> LogLines {
    let mut joiner = Joiner::default();
    let join = move |record| {
        let lines: Vec<_> = match record {
            Some(Ok(record)) => joiner.push(record).map(Ok).collect(),
            error_or_end => joiner.flush().into_iter().map(Ok).chain(error_or_end).collect(),
        };
        stream::iter(lines)
    };
    records.map(Some).chain(stream::iter([None])).flat_map(join).boxed()
}

fn index(stream: LogStream) -> usize {
    match stream {
        LogStream::Stdout => 0,
        LogStream::Stderr => 1,
    }
}

/// Returns where the character that contains byte `at` starts; `at` for text that is not UTF-8.
fn character_start(bytes: &[u8], at: usize) -> usize {
    let continues = |at: &usize| bytes.get(*at).is_some_and(|byte| byte & 0xC0 == 0x80);
    (at.saturating_sub(3)..=at).rev().find(|at| !continues(at)).unwrap_or(at)
}

/// A position in the log of one task.
#[derive(Debug)]
pub(super) struct LogReader {
    records: RecordReader,
    joiner: Joiner,
    since: Option<SystemTime>,
    /// Skips lines that end before this position.
    from: Position,
}

impl LogReader {
    /// Opens the log at the start of the query.
    pub(super) fn open(dir: &Path, query: LogQuery) -> io::Result<Self> {
        let at_start = || Self {
            records: RecordReader::new(dir),
            joiner: Joiner::default(),
            since: query.since,
            from: (0, 0),
        };
        let Tail::Last(wanted) = query.tail else {
            return Ok(at_start());
        };
        // Reading forward twice is simpler than reading backwards, and bounded by the log's size.
        // Only positions are kept, so a large tail does not hold the lines in memory.
        let mut scan = at_start();
        let mut lines: VecDeque<(Position, Position)> = VecDeque::new();
        let mut keep = |first, last| {
            lines.push_back((first, last));
            if lines.len() > wanted {
                lines.pop_front();
            }
        };
        let mut behind = (0, 0);
        while let Some(line) = scan.next()? {
            keep(line.first, line.last);
            behind = (line.last.0, line.last.1 + 1);
        }
        // Incomplete lines can only end after the last complete one.
        let incomplete = || scan.joiner.incomplete();
        incomplete().for_each(|first| keep(first, behind));
        if lines.is_empty() {
            return Ok(scan); // no line matches yet: continue at the end
        }
        // A line of one stream may start before another one that ends earlier.
        let start =
            lines.iter().map(|(first, _)| *first).chain(incomplete()).min().unwrap_or_default();
        let mut reader = at_start();
        reader.records.seek(start)?;
        reader.from = lines.front().map_or(start, |(_, last)| *last);
        Ok(reader)
    }

    /// Continues where a search has ended.
    pub(super) fn resume(dir: &Path, at: Position, joiner: Joiner) -> io::Result<Self> {
        let mut records = RecordReader::new(dir);
        records.seek(at)?;
        Ok(Self { records, joiner, since: None, from: (0, 0) })
    }

    /// Reads the next lines; empty if there are none yet.
    pub(super) fn batch(&mut self) -> io::Result<Vec<LogLine>> {
        let (mut lines, mut size) = (Vec::new(), 0);
        while lines.len() < BATCH_LINES && size < BATCH_BYTES {
            let Some(line) = self.next()? else { break };
            size += line.line.bytes.len();
            lines.push(line.line);
        }
        Ok(lines)
    }

    /// Returns what there is of lines whose end has not been written.
    pub(super) fn incomplete(&mut self) -> Vec<LogLine> {
        self.joiner.flush()
    }

    fn next(&mut self) -> io::Result<Option<Line>> {
        loop {
            while let Some(line) = self.joiner.ready.pop_front() {
                let recent = self.since.is_none_or(|since| line.line.time >= since);
                if recent && line.last >= self.from {
                    return Ok(Some(line));
                }
            }
            match self.records.next()? {
                Some((at, record)) => self.joiner.add(at, record),
                None => return Ok(None),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::{LogStream, LogWriter};
    use super::*;
    use crate::log::RECORD_BYTES;
    use std::time::{Duration, UNIX_EPOCH};

    fn written(lines: u64) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = LogWriter::open(dir.path()).unwrap();
        for n in 0..lines {
            let at = UNIX_EPOCH + Duration::from_secs(n);
            writer.write(LogStream::Stdout, at, format!("{n}\n").as_bytes()).unwrap();
        }
        dir
    }

    fn read(dir: &Path, query: LogQuery) -> Vec<String> {
        let lines = LogReader::open(dir, query).unwrap().batch().unwrap();
        lines.iter().map(|line| String::from_utf8_lossy(&line.bytes).into_owned()).collect()
    }

    #[test]
    fn the_tail_is_the_last_lines() {
        let dir = written(10);
        let tail = |wanted| LogQuery { tail: Tail::Last(wanted), ..LogQuery::default() };
        assert_eq!(read(dir.path(), tail(2)), ["8", "9"]);
        assert_eq!(read(dir.path(), tail(0)), [""; 0]);
        assert_eq!(read(dir.path(), tail(99)).len(), 10);
    }

    #[test]
    fn lines_before_since_are_skipped() {
        let dir = written(10);
        let query = LogQuery {
            since: Some(UNIX_EPOCH + Duration::from_secs(7)),
            tail: Tail::Last(5),
            follow: false,
        };
        assert_eq!(read(dir.path(), query), ["7", "8", "9"]);
    }

    #[test]
    fn a_tail_of_zero_continues_with_new_lines() {
        let dir = written(3);
        let query = LogQuery { tail: Tail::Last(0), ..LogQuery::default() };
        let mut reader = LogReader::open(dir.path(), query).unwrap();
        let mut writer = LogWriter::open(dir.path()).unwrap();
        writer.write(LogStream::Stderr, UNIX_EPOCH, b"new\n").unwrap();
        assert_eq!(reader.batch().unwrap()[0].bytes, "new");
    }

    fn long(dir: &Path) -> LogWriter {
        let mut writer = LogWriter::open(dir).unwrap();
        let mut write = |stream, text: &str| {
            writer.write(stream, UNIX_EPOCH, text.as_bytes()).unwrap();
        };
        write(LogStream::Stdout, "first\n");
        // The euro sign has three bytes, so record boundaries fall inside characters.
        write(LogStream::Stdout, &"€".repeat(RECORD_BYTES));
        write(LogStream::Stderr, "between\n");
        write(LogStream::Stdout, "end\nlast\n");
        writer
    }

    #[test]
    fn a_long_line_is_returned_whole_and_counts_once() {
        let dir = tempfile::tempdir().unwrap();
        long(dir.path());
        let whole = "€".repeat(RECORD_BYTES) + "end";
        let all = ["first", "between", &whole, "last"];
        assert_eq!(read(dir.path(), LogQuery::default()), all);
        for wanted in 0..=all.len() {
            let query = LogQuery { tail: Tail::Last(wanted), ..LogQuery::default() };
            assert_eq!(read(dir.path(), query), all[all.len() - wanted..]);
        }
    }

    #[test]
    fn an_oversized_line_is_split_at_a_character_boundary() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = LogWriter::open(dir.path()).unwrap();
        let text = "€".repeat(LINE_BYTES);
        let line = format!("{text}\n");
        writer.write(LogStream::Stdout, UNIX_EPOCH, line.as_bytes()).unwrap();
        let mut reader = LogReader::open(dir.path(), LogQuery::default()).unwrap();
        let batches =
            std::iter::from_fn(|| Some(reader.batch().unwrap()).filter(|b| !b.is_empty()));
        let lines: Vec<_> = batches.flatten().collect();
        let parts = lines.iter().map(|line| std::str::from_utf8(&line.bytes).unwrap());
        assert_eq!(parts.collect::<String>(), text);
        assert!(lines.iter().all(|line| line.bytes.len() <= LINE_BYTES));
        let partial: Vec<_> = lines.iter().map(|line| line.partial).collect();
        assert_eq!(partial, [true, true, true, false]);
    }

    #[test]
    fn a_tail_that_starts_with_incomplete_lines_continues_when_they_complete() {
        let text = "x".repeat(RECORD_BYTES + 1);
        for wanted in 0..4 {
            let dir = tempfile::tempdir().unwrap();
            let mut writer = LogWriter::open(dir.path()).unwrap();
            let mut write = |stream, text: &str| {
                writer.write(stream, UNIX_EPOCH, text.as_bytes()).unwrap();
            };
            write(LogStream::Stdout, &text);
            write(LogStream::Stderr, &text);
            let query = LogQuery { tail: Tail::Last(wanted), ..LogQuery::default() };
            let mut reader = LogReader::open(dir.path(), query).unwrap();
            assert_eq!(reader.batch().unwrap(), []);
            write(LogStream::Stderr, "end\n");
            write(LogStream::Stdout, "end\nnext\n");
            let lines = reader.batch().unwrap();
            let lengths: Vec<_> = lines.iter().map(|line| line.bytes.len()).collect();
            assert_eq!(lengths, [text.len() + 3, text.len() + 3, 4], "{wanted}");
        }
    }

    #[test]
    fn an_unterminated_line_is_not_lost() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = LogWriter::open(dir.path()).unwrap();
        let text = "x".repeat(RECORD_BYTES + 1);
        writer.write(LogStream::Stdout, UNIX_EPOCH, text.as_bytes()).unwrap();
        let mut reader = LogReader::open(dir.path(), LogQuery::default()).unwrap();
        assert_eq!(reader.batch().unwrap(), []);
        assert_eq!(reader.incomplete()[0].bytes.len(), RECORD_BYTES);
    }
}
