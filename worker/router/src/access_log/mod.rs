//! Writes the access log: one JSON line per request, to `access.log` in the router's directory.
//!
//! Worker threads buffer lines and a dedicated thread writes them. If the disk cannot keep up,
//! lines are dropped instead of delaying requests, and the log reports how many.

mod line;

use crate::completed_request::Exchange;
use crate::process::Clock;
use chrono::{DateTime, SecondsFormat, Utc};
use rustix::process::setpriority_process;
use std::cell::RefCell;
use std::fmt::Write as _;
use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};
use std::{fs, io, thread};
use tokio::sync::Notify;
use tokio::time::sleep;

/// Size in bytes at which the log is rotated, and the number of rotated files to keep. They take up
/// memory, because the router's directory is under `/run`.
const SIZE_MAX: u64 = 16 << 20;
const ROTATED_FILES: u32 = 1;
/// How many bytes a thread buffers, and for how long, before it passes them to the writer.
const BATCH_BYTES: usize = 32 << 10;
const FLUSH_DELAY: Duration = Duration::from_millis(200);
/// Capacity reserved for a line; few are longer.
const LINE_CAPACITY: usize = 1 << 10;
/// Maximum number of batches queued for the writer.
const QUEUE_LENGTH: usize = 256;
/// How long the writer sleeps to let batches accumulate. Every wakeup takes CPU time from requests.
const WRITER_DELAY: Duration = Duration::from_millis(10);
/// Nice value of the writer thread: on busy CPUs, requests take priority over logging.
const NICENESS: i32 = 10;

/// The thread that writes the log.
#[derive(Debug)]
pub(crate) struct AccessLog {
    batches: mpsc::SyncSender<Option<Batch>>,
    lost: Arc<AtomicU64>,
    clock: Clock,
    writer: JoinHandle<()>,
}

#[derive(Debug, Default)]
struct Batch {
    text: Vec<u8>,
    lines: u64,
}

impl AccessLog {
    pub(crate) fn start(path: PathBuf, clock: Clock) -> io::Result<Self> {
        let (batches, waiting) = mpsc::sync_channel(QUEUE_LENGTH);
        let lost = Arc::new(AtomicU64::new(0));
        let counted = Arc::clone(&lost);
        let writer = thread::Builder::new()
            .name("access-log".to_owned())
            .spawn(move || write(path, &waiting, &counted, clock))?;
        Ok(Self { batches, lost, clock, writer })
    }

    /// Returns a line buffer for one worker thread.
    pub(crate) fn lines(&self) -> LineBuffer {
        LineBuffer {
            batch: RefCell::default(),
            timestamp: RefCell::default(),
            due: Notify::new(),
            batches: self.batches.clone(),
            lost: Arc::clone(&self.lost),
            clock: self.clock,
        }
    }

    /// Returns the counter of dropped lines.
    pub(crate) fn lost(&self) -> Arc<AtomicU64> {
        Arc::clone(&self.lost)
    }

    /// Stops the writer and blocks until the last line is written.
    pub(crate) fn end(self) {
        let _ = self.batches.send(None);
        // The writer does not panic.
        let _ = self.writer.join();
    }
}

/// Buffers the log lines of one thread.
#[derive(Debug)]
pub(crate) struct LineBuffer {
    batch: RefCell<Batch>,
    timestamp: RefCell<TimestampCache>,
    due: Notify,
    batches: mpsc::SyncSender<Option<Batch>>,
    lost: Arc<AtomicU64>,
    clock: Clock,
}

impl LineBuffer {
    pub(crate) fn add(&self, exchange: &Exchange<'_>) {
        let mut timestamp = self.timestamp.borrow_mut();
        let mut batch = self.batch.borrow_mut();
        if batch.lines == 0 {
            batch.text.reserve(BATCH_BYTES + LINE_CAPACITY);
        }
        line::write(exchange, timestamp.at((self.clock)()), &mut batch.text);
        batch.lines += 1;
        let (first, full) = (batch.lines == 1, batch.text.len() >= BATCH_BYTES);
        drop(batch);
        if full {
            self.flush();
        } else if first {
            self.due.notify_one();
        }
    }

    /// Flushes partial batches after a delay, until the future is dropped.
    pub(crate) async fn write_when_due(&self) {
        loop {
            self.due.notified().await;
            sleep(FLUSH_DELAY).await;
            self.flush();
        }
    }

    fn flush(&self) {
        let batch = self.batch.take();
        let lines = batch.lines;
        if lines > 0 && self.batches.try_send(Some(batch)).is_err() {
            self.lost.fetch_add(lines, Ordering::Relaxed);
        }
    }
}

impl Drop for LineBuffer {
    fn drop(&mut self) {
        self.flush();
    }
}

/// Caches the formatted time. Most lines have the same timestamp as the previous one, or differ
/// only in the milliseconds.
#[derive(Debug, Default)]
struct TimestampCache {
    millisecond: u64,
    text: String,
}

impl TimestampCache {
    fn at(&mut self, now: SystemTime) -> &str {
        const MILLISECONDS: usize = "2026-12-22T05:30:00.".len();
        let since = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
        let since = since.as_secs() * 1000 + u64::from(since.subsec_millis());
        let before = std::mem::replace(&mut self.millisecond, since);
        if self.text.is_empty() || since / 1000 != before / 1000 {
            self.text = time(now);
        } else if since != before {
            self.text.truncate(MILLISECONDS);
            // Writing to a string cannot fail.
            let _ = write!(self.text, "{:03}Z", since % 1000);
        }
        &self.text
    }
}

fn time(now: SystemTime) -> String {
    DateTime::<Utc>::from(now).to_rfc3339_opts(SecondsFormat::Millis, true)
}

fn write(path: PathBuf, batches: &mpsc::Receiver<Option<Batch>>, lost: &AtomicU64, clock: Clock) {
    // Lowering the priority needs no privileges.
    let _ = setpriority_process(None, NICENESS);
    let mut log = LogFile { path, file: None };
    let mut reported = 0;
    while let Ok(Some(batch)) = next(batches) {
        if log.append(&batch.text).is_err() {
            lost.fetch_add(batch.lines, Ordering::Relaxed);
            continue;
        }
        let all = lost.load(Ordering::Relaxed);
        if all > reported {
            let now = time(clock());
            let line = format!("{{\"time\":\"{now}\",\"lost_lines\":{}}}\n", all - reported);
            if log.append(line.as_bytes()).is_ok() {
                reported = all;
            }
        }
    }
}

/// Waits for the next batch.
fn next(batches: &mpsc::Receiver<Option<Batch>>) -> Result<Option<Batch>, mpsc::RecvError> {
    match batches.try_recv() {
        Err(mpsc::TryRecvError::Empty) => {
            thread::sleep(WRITER_DELAY);
            batches.recv()
        }
        batch => batch.map_err(|_| mpsc::RecvError),
    }
}

/// The open log file. External tools may rotate it too.
struct LogFile {
    path: PathBuf,
    file: Option<File>,
}

impl LogFile {
    fn append(&mut self, text: &[u8]) -> io::Result<()> {
        let on_disk = fs::metadata(&self.path).ok();
        let same = |file: &File| {
            let on_disk = on_disk.as_ref().map(|on_disk| (on_disk.dev(), on_disk.ino()));
            file.metadata().is_ok_and(|own| Some((own.dev(), own.ino())) == on_disk)
        };
        let full = on_disk.as_ref().is_some_and(|on_disk| on_disk.len() >= SIZE_MAX);
        if full {
            rotate(&self.path)?;
        }
        let mut file = match self.file.take().filter(|file| !full && same(file)) {
            Some(file) => file,
            None => OpenOptions::new().create(true).append(true).mode(0o640).open(&self.path)?,
        };
        file.write_all(text)?;
        self.file = Some(file);
        Ok(())
    }
}

/// Renames `access.log` to `access.log.1`, that one to `access.log.2`, and so on.
fn rotate(path: &Path) -> io::Result<()> {
    let older = |number: u32| match number {
        0 => path.to_owned(),
        _ => path.with_extension(format!("log.{number}")),
    };
    for number in (0..ROTATED_FILES).rev() {
        match fs::rename(older(number), older(number + 1)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests;
