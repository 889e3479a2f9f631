//! Keeps copies from filling a disk that tasks and the Raft log need.

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};

/// Copies leave a twentieth of the disk free, but no more than this.
const MAX_RESERVE_BYTES: u64 = 256 << 20;
/// Bytes that are written between two checks.
const CHECK_BYTES: u64 = 4 << 20;
/// What an operation counts as at least: a block.
const MIN_BYTES: u64 = 4 << 10;

/// Checks that `needed` more bytes in `dir` leave the reserve.
///
/// # Errors
/// They do not.
pub fn check_room(dir: &Path, needed: u64) -> io::Result<()> {
    let disk = rustix::fs::statvfs(dir)?;
    let available = disk.f_bavail.saturating_mul(disk.f_frsize);
    let reserve = (disk.f_blocks.saturating_mul(disk.f_frsize) / 20).min(MAX_RESERVE_BYTES);
    if available >= reserve.saturating_add(needed) {
        return Ok(());
    }
    let [needed, available, reserve] = [needed, available, reserve].map(|n| n.div_ceil(1_000_000));
    let text = format!(
        "the disk is too full for {needed} MB more: {available} MB are free, and {reserve} MB are \
         kept for tasks. Free some space there"
    );
    Err(io::Error::new(io::ErrorKind::StorageFull, text))
}

/// Checks the room again and again while something is written.
#[derive(Debug)]
pub(crate) struct Room {
    dir: PathBuf,
    /// Bytes until the next check.
    credit: u64,
}

impl Room {
    pub(crate) fn of(dir: &Path) -> Self {
        Room { dir: dir.to_owned(), credit: 0 }
    }

    pub(crate) fn take(&mut self, bytes: usize) -> io::Result<()> {
        let bytes = MIN_BYTES.max(bytes as u64);
        if self.credit < bytes {
            check_room(&self.dir, bytes)?;
            self.credit = CHECK_BYTES;
        }
        self.credit = self.credit.saturating_sub(bytes);
        Ok(())
    }
}

/// A file that holds passes until they are sent or applied.
#[derive(Debug)]
pub struct Spool {
    file: File,
    room: Room,
}

impl Spool {
    /// Creates the file, or empties it.
    ///
    /// # Errors
    /// That failed.
    pub fn create(path: &Path) -> io::Result<BufWriter<Self>> {
        let spool = Spool { file: File::create(path)?, room: Room::of(path) };
        Ok(BufWriter::with_capacity(256 << 10, spool))
    }
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.room.take(bytes.len())?;
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
