//! Keeps Docker's log files open until they are copied. In a burst, Docker deletes them faster than
//! its API can send them.

use super::entry::{Cursor, LogGap};
use crate::log::format::without_newline;
use crate::log::{JsonLog, LogLine, LogStream, parse_time};
use serde::Deserialize;
use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek};
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::SystemTime;

/// Limits of what is held for one task. Its disk space is not free meanwhile.
const MAX_BYTES: u64 = 256 << 20;
const MAX_FILES: usize = 256;

/// The files of one container that may have lines to copy, oldest first.
#[derive(Clone, Debug)]
pub(super) struct Backlog {
    log: JsonLog,
    files: VecDeque<OpenFile>,
}

#[derive(Clone, Debug)]
struct OpenFile {
    file: Arc<File>,
    inode: u64,
    /// The file before it may have been missed.
    follows_gap: bool,
}

#[derive(Deserialize)]
struct Record<'a> {
    log: String,
    stream: &'a str,
    time: &'a str,
}

impl Backlog {
    /// Returns `None` if the files cannot be opened, as when the engine runs in a container.
    pub(super) fn open(log: JsonLog) -> Option<Backlog> {
        let mut backlog = Backlog { log, files: VecDeque::new() };
        backlog.refresh();
        (!backlog.files.is_empty()).then_some(backlog)
    }

    /// Opens the files that are new.
    pub(super) fn refresh(&mut self) {
        let (mut new, mut is_contiguous) = (VecDeque::<OpenFile>::new(), false);
        // Newest first, because a rotation renames them in the same direction.
        for age in 0..self.log.max_files.min(MAX_FILES) {
            let mut path = self.log.path.clone().into_os_string();
            if age > 0 {
                path.push(format!(".{age}"));
            }
            let Ok((inode, file)) =
                File::open(path).and_then(|file| Ok((file.metadata()?.ino(), file)))
            else {
                continue;
            };
            is_contiguous = self.files.iter().any(|it| it.inode == inode);
            if is_contiguous {
                break;
            }
            if new.iter().all(|it| it.inode != inode) {
                new.push_front(OpenFile { file: Arc::new(file), inode, follows_gap: false });
            }
        }
        let is_whole_log =
            self.files.is_empty() && new.len() < self.log.max_files.clamp(2, MAX_FILES);
        if let Some(oldest) = new.front_mut() {
            oldest.follows_gap = !is_contiguous && !is_whole_log;
        }
        self.files.append(&mut new);
        while self.files.len() > MAX_FILES
            || self.files.len() > 2 && self.deleted_bytes() > MAX_BYTES
        {
            self.files.pop_front();
            self.files[0].follows_gap = true;
        }
    }

    pub(super) fn has_rotated(&self) -> bool {
        self.files.len() > 1
    }

    /// Returns the size of the files that Docker no longer has.
    pub(super) fn deleted_bytes(&self) -> u64 {
        let all = self.files.iter().filter_map(|it| it.file.metadata().ok());
        all.filter(|it| it.nlink() == 0).map(|it| it.len()).sum()
    }

    /// Passes on the lines from before a time that the last call has not: it has read up to `cursor`,
    /// and left out those from `since` on. Only one call at a time, since clones share their positions.
    pub(super) fn read(
        &self,
        cursor: Option<Cursor>,
        since: Option<SystemTime>,
        before: Option<SystemTime>,
        mut take: impl FnMut(LogLine) -> io::Result<()>,
    ) -> io::Result<Copied> {
        let mut copied = Copied { cursor: cursor.unwrap_or_default(), ..Copied::default() };
        let mut last = since;
        let mut is_complete = true;
        let mut has_gap = false;
        // A file and a number of records in it. If the file is gone, all that are left are newer.
        let unread_from = cursor.map(|cursor| {
            let file = self.files.iter().position(|it| it.inode == cursor.inode);
            file.map_or((0, 0), |file| (file, cursor.records))
        });
        for (file, open) in self.files.iter().enumerate() {
            has_gap |= open.follows_gap;
            let mut reader = BufReader::new(&*open.file);
            reader.rewind()?;
            let mut is_too_new = true;
            (copied.cursor.inode, copied.cursor.records) = (open.inode, 0);
            for (index, record) in reader.split(b'\n').enumerate() {
                let Some(line) = parse(&record?) else { continue };
                copied.cursor.records = index + 1;
                // The time alone would not do: all pieces of a long line have that of the first.
                let is_new = Some(line.time) >= since
                    || unread_from.is_some_and(|from| (file, index) >= from);
                if std::mem::take(&mut has_gap) && is_new {
                    let to = last.map_or(line.time, |last| last.max(line.time));
                    copied.gaps.push(LogGap { from: last, to });
                }
                if before.is_some_and(|before| line.time >= before) {
                    is_complete = false;
                    continue;
                }
                is_too_new = false;
                if is_new {
                    last = last.max(Some(line.time));
                    copied.cursor.note(&line);
                    take(line)?;
                }
            }
            if is_too_new && !is_complete {
                break;
            }
            // The newest one may still grow.
            let is_rotated = self.files.back().is_some_and(|newest| newest.inode != open.inode);
            copied.inodes.extend((is_complete && is_rotated).then_some(open.inode));
        }
        Ok(copied)
    }

    /// Closes the files that were copied to their end.
    pub(super) fn release(&mut self, copied: &Copied) {
        self.files.retain(|it| !copied.inodes.contains(&it.inode));
    }
}

/// The outcome of [`Backlog::read`].
#[derive(Debug, Default)]
pub(super) struct Copied {
    inodes: Vec<u64>,
    pub(super) cursor: Cursor,
    pub(super) gaps: Vec<LogGap>,
}

/// Returns `None` for a record that is being written, or that a power failure has damaged.
fn parse(record: &[u8]) -> Option<LogLine> {
    let Record { log, stream, time } = serde_json::from_slice(record).ok()?;
    let (bytes, partial) = without_newline(log.into());
    let stream = if stream == "stderr" { LogStream::Stderr } else { LogStream::Stdout };
    Some(LogLine { time: parse_time(time)?, stream, bytes, partial })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::store::tests::at;
    use std::fs;

    #[test]
    fn deleted_files_are_read_once_and_missed_ones_are_a_gap() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("c-json.log");
        let rotate = |second: u64| {
            _ = fs::rename(&path, path.with_extension("log.1"));
            let record = format!(
                r#"{{"log":"a\n","stream":"stdout","time":"1970-01-01T00:00:0{second}Z"}}"#
            );
            fs::write(&path, record + "\n").unwrap();
        };
        rotate(1);
        let mut backlog = Backlog::open(JsonLog { path: path.clone(), max_files: 2 }).unwrap();
        for second in 2..=7 {
            rotate(second);
            if ![5, 6].contains(&second) {
                backlog.refresh();
            }
        }
        let mut times = Vec::new();
        let mut gaps = Vec::new();
        let mut cursor = None;
        for (since, before) in [(None, Some(at(3))), (Some(at(3)), None)] {
            let copied = backlog
                .read(cursor, since, before, |line| {
                    times.push(line.time);
                    Ok(())
                })
                .unwrap();
            backlog.release(&copied);
            cursor = Some(copied.cursor);
            gaps.extend(copied.gaps);
        }
        assert_eq!(times, [1, 2, 3, 4, 6, 7].map(at));
        assert_eq!(gaps, [LogGap { from: Some(at(4)), to: at(6) }]);
        assert_eq!(backlog.deleted_bytes(), 0);
    }

    #[test]
    fn each_piece_of_a_long_line_is_read_once_although_it_has_the_time_of_the_first() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("c-json.log");
        let write = |pieces: &[&str]| {
            let record = |text: &&str| {
                format!(r#"{{"log":"{text}","stream":"stdout","time":"1970-01-01T00:00:01Z"}}"#)
            };
            fs::write(&path, pieces.iter().map(record).collect::<Vec<_>>().join("\n")).unwrap();
        };
        let mut text = Vec::new();
        let mut cursor = None;
        // Opened anew each time, as after a restart of the daemon. Returns whether the line goes on.
        let mut copy = |second: u64| {
            let backlog = Backlog::open(JsonLog { path: path.clone(), max_files: 3 }).unwrap();
            let since = cursor.is_some().then_some(at(second - 1));
            let take = |line: LogLine| {
                text.extend_from_slice(&line.bytes);
                Ok(())
            };
            let copied = backlog.read(cursor, since, Some(at(second)), take).unwrap();
            cursor = Some(copied.cursor);
            copied.cursor.is_in_line()
        };
        write(&["a"]);
        assert!(copy(2));
        write(&["a", "b"]);
        fs::rename(&path, path.with_extension("log.1")).unwrap();
        write(&["c"]);
        assert!(copy(3));
        assert!(copy(4));
        write(&["c", r"d\n"]);
        assert!(!copy(5));
        assert_eq!(text, b"abcd");
    }
}
