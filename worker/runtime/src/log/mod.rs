//! Stores the output of tasks in rotated log files: written by the supervisor, read by the daemon.
//!
//! Files are called `log.<n>` with increasing `n`; each line is `<RFC 3339 time> stdout|stderr F|P
//! <bytes>`, the format that Kubernetes runtimes write, so that log collectors understand it and
//! `cat` shows it. `P` marks a partial line that continues in the next record. Readers join them.

mod follow;
mod format;
mod reader;
mod records;
mod search;
pub mod store;
mod timestamp;
mod writer;

pub(crate) use follow::stream;
pub(crate) use format::without_newline;
pub(crate) use reader::join_records;
pub use search::LogFilter;
pub(crate) use timestamp::parse_any as parse_time;
pub(crate) use writer::LogWriter;

use crate::RuntimeError;
use bytes::Bytes;
use futures::stream::BoxStream;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

/// Maximum size of a log file in bytes, before the next one is started (rotation). With
/// [`FILES_KEPT`] it limits the disk space of a task's logs.
pub(crate) const FILE_BYTES: u64 = 10 << 20;

/// Number of log files kept, including the current one.
pub(crate) const FILES_KEPT: usize = 3;

/// Maximum length of a record in bytes; a longer line is stored in several. The same as Docker's.
pub(crate) const RECORD_BYTES: usize = 16 << 10;

/// Maximum length of a line in bytes; a longer one is split. It is held in memory on its way to the
/// user, and must fit into a gRPC message of 4 MiB with others.
pub(crate) const LINE_BYTES: usize = 1 << 20;

/// The stream that a line was written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum LogStream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// A line of output, or a part of one that is longer than a mebibyte.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogLine {
    /// Time when the supervisor read it.
    pub time: SystemTime,
    /// The stream that it was written to.
    pub stream: LogStream,
    /// The text without its newline; not necessarily UTF-8.
    pub bytes: Bytes,
    /// True if the line continues in the next one of this stream.
    pub partial: bool,
}

/// The start of a log query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Tail {
    /// The oldest line that is kept.
    #[default]
    All,
    /// The last `n` lines.
    Last(usize),
}

/// A log query.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LogQuery {
    /// The start.
    pub tail: Tail,
    /// True to follow the log until the task has exited.
    pub follow: bool,
    /// Skips older lines.
    pub since: Option<SystemTime>,
}

/// Describes how the log of a task is rotated.
#[derive(Clone, Debug)]
pub struct LogRotation {
    /// The directory in which a file is created each time.
    pub dir: PathBuf,
    /// Set if the files can be read without the engine.
    pub json: Option<JsonLog>,
}

/// The uncompressed files of Docker's driver `json-file`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JsonLog {
    /// The current file. Older ones have the suffixes `.1`, `.2` and so on.
    pub path: PathBuf,
    /// Number of files that Docker keeps.
    pub max_files: usize,
}

/// A stream of log lines; ends after the first error.
pub type LogLines = BoxStream<'static, Result<LogLine, RuntimeError>>;

fn file(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("log.{number}"))
}

/// Lists the numbers of the existing log files, in ascending order.
fn numbers(dir: &Path) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    let entries = match fs::read_dir(dir) {
        Ok(entries) => entries,
        // The task was removed while its logs were read: there are no more.
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(numbers),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let name = entry?.file_name();
        let number = name.to_str().and_then(|name| name.strip_prefix("log."));
        numbers.extend(number.and_then(|number| number.parse::<u64>().ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}
