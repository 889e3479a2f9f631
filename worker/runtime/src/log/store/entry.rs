//! Stores the output of one task: a directory with log files, and a record that describes them.

use super::backlog::Backlog;
use crate::Exit;
use crate::log::search::{LogFile, line_end, list, records};
use crate::log::{FILE_BYTES, LogLine, LogStream, RECORD_BYTES, file, format, writer};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::fs::{DirBuilder, File};
use std::io::{Read, Write};
use std::os::unix::fs::{DirBuilderExt, FileExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use std::{fs, io};
use weft_kernel::durable;
use weft_proto::time::Timestamp;
use weft_proto::{Name, ServiceId, TaskId};

/// It has names, so it is encrypted like the assignments.
const RECORD_FILE: &str = "task";
/// Exit codes after SIGKILL and SIGTERM.
const STOP_CODES: [i32; 2] = [137, 143];

/// Beyond this number, the oldest gaps of a log are joined.
const MAX_GAPS: usize = 8;

/// Encrypts the records of logs.
pub trait RecordKey: Send + Sync + std::fmt::Debug {
    /// Encrypts a record.
    fn seal(&self, plain: &[u8]) -> io::Result<Vec<u8>>;
    /// Decrypts a record; `None` if it is damaged.
    fn open(&self, sealed: &[u8]) -> Option<Vec<u8>>;
}

/// The task that wrote a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogOwner {
    /// Its ID.
    pub task: TaskId,
    /// Its name, which it shares with the tasks before and after it.
    pub name: String,
    /// The ID of its service.
    pub service: ServiceId,
    /// The name of its service.
    pub service_name: Name,
    /// The stack of its service.
    pub stack: Option<Name>,
    /// Whether it runs in a container.
    pub has_image: bool,
    /// A checksum that differs between the releases of a service.
    pub spec: u32,
    /// When it was created.
    pub created: Timestamp,
}

/// How a task ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Outcome {
    Succeeded,
    Stopped,
    Failed,
}

impl Outcome {
    pub(super) fn of(exit: &Exit) -> Self {
        match exit.shell_code() {
            Some(0) => Outcome::Succeeded,
            Some(code) if exit.oom_killed || !STOP_CODES.contains(&code) => Outcome::Failed,
            Some(_) | None => Outcome::Stopped,
        }
    }
}

/// Describes a log that is complete.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct End {
    pub(super) first_line: SystemTime,
    pub(super) at: SystemTime,
    pub(super) outcome: Outcome,
}

/// A time in which lines may have been rotated away before they were stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogGap {
    /// `None`: the start of the task.
    pub from: Option<SystemTime>,
    /// The time of the next line.
    pub to: SystemTime,
}

/// How far Docker's files have been read.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Cursor {
    /// Identifies a file, whose name changes.
    pub(super) inode: u64,
    /// Number of records in that file.
    pub(super) records: usize,
    /// Whether the copy ends inside a line of that stream.
    in_stdout_line: bool,
    in_stderr_line: bool,
}

impl Cursor {
    /// Records that a line, or a piece of one, was copied.
    pub(super) fn note(&mut self, line: &LogLine) {
        match line.stream {
            LogStream::Stdout => self.in_stdout_line = line.partial,
            LogStream::Stderr => self.in_stderr_line = line.partial,
        }
    }

    /// Checks whether a line has been copied without its end.
    pub(super) fn is_in_line(self) -> bool {
        self.in_stdout_line || self.in_stderr_line
    }
}

/// What the store has taken over.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Kept {
    /// Files from this number on are left from an interrupted attempt.
    pub(super) next_file: u64,
    /// Of a running container: the engine has the lines from this time on.
    pub(super) copied_before: Option<SystemTime>,
    /// Set if the last copy was made from the engine's files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) cursor: Option<Cursor>,
    pub(super) end: Option<End>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) gaps: Vec<LogGap>,
    #[serde(skip)]
    pub(super) files: Vec<LogFile>,
}

#[derive(Serialize, Deserialize)]
struct Record {
    owner: LogOwner,
    kept: Kept,
}

#[derive(Debug)]
pub(super) struct Entry {
    dir: PathBuf,
    key: Option<Arc<dyn RecordKey>>,
    owner: Arc<LogOwner>,
    kept: Mutex<Kept>,
    /// Of a container whose engine's files can be read.
    pub(super) backlog: Mutex<Option<Backlog>>,
    /// Held while files are added or deleted.
    pub(super) writing: tokio::sync::Mutex<()>,
}

impl Entry {
    pub(super) fn new(root: &Path, key: Option<Arc<dyn RecordKey>>, owner: LogOwner) -> Self {
        // Log collectors take their fields from this name.
        let kind = if owner.has_image { "container" } else { "process" };
        let dir = root.join(format!("{kind}@{}@{}", owner.service, owner.task));
        Self::at(dir, key, Record { owner, kept: Kept::default() })
    }

    /// Loads a directory. One without a record is deleted, since nobody may read it.
    pub(super) fn load(dir: PathBuf, key: &Arc<dyn RecordKey>) -> Option<Self> {
        let sealed = match fs::read(dir.join(RECORD_FILE)) {
            // It may be readable at the next start.
            Err(error) if error.kind() != io::ErrorKind::NotFound => return None,
            read => read.unwrap_or_default(),
        };
        let plain = key.open(&sealed).unwrap_or_default();
        let Ok(mut record) = serde_json::from_slice::<Record>(&plain) else {
            _ = fs::remove_dir_all(dir);
            return None;
        };
        record.kept.files = files(&dir, record.kept.next_file).ok()?;
        Some(Self::at(dir, Some(key.clone()), record))
    }

    fn at(dir: PathBuf, key: Option<Arc<dyn RecordKey>>, Record { owner, kept }: Record) -> Self {
        Entry {
            dir,
            key,
            owner: Arc::new(owner),
            kept: Mutex::new(kept),
            backlog: Mutex::default(),
            writing: Default::default(),
        }
    }

    pub(super) fn owner(&self) -> &Arc<LogOwner> {
        &self.owner
    }

    pub(super) fn kept(&self) -> Kept {
        self.kept.lock().clone()
    }

    pub(super) fn end(&self) -> Option<End> {
        self.kept.lock().end
    }

    /// Records a gap, which the next commit stores.
    pub(super) fn add_gap(&self, gap: LogGap) {
        let gaps = &mut self.kept.lock().gaps;
        if gaps.last().is_none_or(|last| last.to < gap.to) {
            gaps.push(gap);
        }
        if gaps.len() > MAX_GAPS {
            gaps[0].from = gaps.remove(0).from;
        }
    }

    /// Prepares for new files, and returns the number of the first.
    pub(super) fn begin(&self) -> io::Result<u64> {
        create_dir(&self.dir)?;
        let next = self.kept.lock().next_file;
        for left in list(&self.dir)?.iter().filter(|file| file.number >= next) {
            fs::remove_file(&left.path)?;
        }
        Ok(next)
    }

    /// Links the new files of a process. Returns the number of the next one.
    pub(super) fn link(&self, from: &Path, has_exited: bool) -> io::Result<u64> {
        let first = self.begin()?;
        let (mut next, all) = (first, list(from)?);
        for (index, source) in all.iter().enumerate().filter(|(_, it)| it.number >= first) {
            if source.number > next {
                let from = files(&self.dir, next)?.last().map(|last| last.modified);
                self.add_gap(LogGap { from, to: first_time(source).unwrap_or(source.modified) });
            }
            let target = file(&self.dir, source.number);
            match fs::hard_link(&source.path, &target).map_err(|error| error.kind()) {
                Ok(()) => {}
                Err(io::ErrorKind::NotFound) => continue,
                // On another file system, a file is copied once it is complete.
                Err(_) if has_exited || index + 1 < all.len() => {
                    _ = fs::copy(&source.path, &target)?
                }
                Err(_) => break,
            }
            next = source.number + 1;
        }
        Ok(next)
    }

    /// Appends lines to a file. Returns the number of the file for the next ones.
    pub(super) fn append(&self, number: u64, lines: &[LogLine]) -> io::Result<u64> {
        let Some(last) = lines.last() else { return Ok(number) };
        let mut encoded = Vec::new();
        for line in lines {
            let mut rest = line.clone();
            while rest.bytes.len() > RECORD_BYTES {
                let bytes = rest.bytes.split_to(RECORD_BYTES);
                encoded.append(&mut format::encode(&LogLine { bytes, partial: true, ..rest }));
            }
            encoded.append(&mut format::encode(&rest));
        }
        let mut opened = writer::append(&self.dir, number)?;
        opened.write_all(&encoded)?;
        opened.set_modified(last.time)?;
        Ok(number + u64::from(opened.metadata()?.len() >= FILE_BYTES))
    }

    /// Shows the files before `next_file` to readers.
    pub(super) fn commit(
        &self,
        next_file: u64,
        copied_before: Option<SystemTime>,
        cursor: Option<Cursor>,
        exit: Option<(SystemTime, Outcome)>,
    ) -> io::Result<()> {
        let files = files(&self.dir, next_file)?;
        let end = exit.map(|(at, outcome)| End {
            first_line: files.first().and_then(first_time).unwrap_or(at),
            at: files.last().map_or(at, |file| file.modified.max(at)),
            outcome,
        });
        let kept = Kept { next_file, copied_before, cursor, end, files, ..self.kept() };
        *self.kept.lock() = kept.clone();
        create_dir(&self.dir)?;
        let record = Record { owner: LogOwner::clone(&self.owner), kept };
        let Some(key) = &self.key else { return Ok(()) };
        let sealed = key.seal(&serde_json::to_vec(&record)?);
        durable::replace_volatile(&self.dir.join(RECORD_FILE), &sealed?)
    }

    /// Deletes the oldest `bytes`.
    pub(super) fn shorten(&self, mut bytes: u64) -> io::Result<()> {
        let kept = self.kept();
        let shortened = kept.files.iter().try_for_each(|file| {
            let cut = bytes.min(file.bytes);
            bytes -= cut;
            match cut {
                0 => Ok(()),
                // A full disk has no room for the rest.
                _ if cut < file.bytes && keep_from(file, cut).is_ok() => Ok(()),
                _ => fs::remove_file(&file.path),
            }
        });
        let files = files(&self.dir, kept.next_file)?;
        let first = files.first().and_then(first_time);
        let mut kept = self.kept.lock();
        kept.gaps.retain(|gap| first.is_some_and(|first| gap.to > first));
        kept.files = files;
        shortened
    }

    pub(super) fn delete(&self) -> io::Result<()> {
        if self.dir.exists() { fs::remove_dir_all(&self.dir) } else { Ok(()) }
    }
}

fn files(dir: &Path, before: u64) -> io::Result<Vec<LogFile>> {
    let mut files = list(dir)?;
    files.retain(|file| file.number < before);
    files.shrink_to_fit();
    Ok(files)
}

fn first_time(file: &LogFile) -> Option<SystemTime> {
    let mut start = Vec::new();
    File::open(&file.path).ok()?.take(2 * RECORD_BYTES as u64).read_to_end(&mut start).ok()?;
    records(&start).next().map(|line| line.time)
}

/// Replaces a file with its records after `offset`.
fn keep_from(file: &LogFile, offset: u64) -> io::Result<()> {
    let mut rest = vec![0; usize::try_from(file.bytes - offset).map_err(io::Error::other)?];
    File::open(&file.path)?.read_exact_at(&mut rest, offset)?;
    durable::replace_volatile(&file.path, &rest[line_end(&rest, 0)..])?;
    File::open(&file.path)?.set_modified(file.modified)
}

pub(super) fn create_dir(dir: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(dir)
}

pub(super) fn read_json<T: DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}
