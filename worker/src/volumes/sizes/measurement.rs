//! Measures one directory and its disk, without keeping that disk busy for long. Blocks.

use crate::volumes::sizes::disk_usage::disk_usage;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant};
use std::{fs, io};
use weft_proto::time::{Clock, Timestamp};
use weft_runtime::engine::DiskSpace;

/// How long a walk runs at full speed.
const BURST: Duration = Duration::from_secs(2);
/// How long it works between two checks whether to rest or to stop.
const SLICE: Duration = Duration::from_millis(20);
/// After the burst it rests this many times as long as it works, which leaves 90% to the tasks.
const REST_FACTOR: u32 = 9;

/// The size of a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Measurement {
    /// Without symlinks.
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    /// When the walk began: no part of the sum is older.
    pub(super) at: Timestamp,
    /// The mount point of its file system.
    pub(super) disk: PathBuf,
    pub(super) space: DiskSpace,
}

/// Returns a measurement, and how long the work took. Gives up when the sender of `stop` is dropped.
pub(super) fn measure(
    path: &Path,
    clock: &dyn Clock,
    stop: &Receiver<()>,
) -> (io::Result<Measurement>, Duration) {
    let (mut worked, mut resumed) = (Duration::ZERO, Instant::now());
    let pace = || {
        let slice = resumed.elapsed();
        if slice < SLICE {
            return Ok(());
        }
        worked += slice;
        let rest = if worked < BURST { Duration::ZERO } else { slice * REST_FACTOR };
        let waited = stop.recv_timeout(rest);
        resumed = Instant::now();
        match waited {
            Err(RecvTimeoutError::Timeout) => Ok(()),
            Ok(()) | Err(RecvTimeoutError::Disconnected) => Err(io::ErrorKind::Interrupted.into()),
        }
    };
    let measurement = take(path, clock.timestamp(), pace);
    (measurement, worked + resumed.elapsed())
}

fn take(
    path: &Path,
    at: Timestamp,
    pace: impl FnMut() -> io::Result<()>,
) -> io::Result<Measurement> {
    let path = fs::canonicalize(path)?;
    let device = fs::metadata(&path)?.dev();
    let is_on_it = |dir: &&Path| fs::metadata(dir).is_ok_and(|found| found.dev() == device);
    let disk = path.ancestors().take_while(is_on_it).last().unwrap_or(path.as_path()).to_owned();
    let space =
        DiskSpace::of(&path).ok_or_else(|| io::Error::other("its file system reports no size"))?;
    let bytes = disk_usage(&path, pace)?;
    Ok(Measurement { path, bytes, at, disk, space })
}
