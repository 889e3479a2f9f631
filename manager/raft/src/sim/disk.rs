//! Simulates a disk behind a page cache, with configurable latency and failures.
//!
//! Directory entries are durable immediately; the log's own tests cover power failures between
//! them.

use crate::disk::{Disk, DiskFile};
use crate::encryption::seal::Sealing;
use crate::error::StartError;
use crate::log::engine::{Contents, LogEngine, Op};
use crate::log::wal::{Sizes, Wal};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use weft_proto::wire;

/// Small, so that a run has many segments.
const SIZES: Sizes = Sizes { segment: 64 << 10, ahead: 8 << 10 };

/// Returns the duration of the next sync.
pub type SyncTime = Box<dyn FnMut() -> Duration + Send>;

/// The disk of one member. Clones are handles to the same disk; it outlives the member.
#[derive(Clone, Default)]
pub struct SimDisk(Arc<Mutex<Files>>);

#[derive(Default)]
struct Files {
    names: BTreeMap<String, usize>,
    files: Vec<Pages>,
    /// Generation of the process that may write: those that were killed may not.
    life: u64,
    sync_time: Option<SyncTime>,
    fails: bool,
    lies: bool,
    syncs: u64,
}

/// A file: as processes see it, and as the disk has it.
#[derive(Default)]
struct Pages {
    cached: Vec<u8>,
    synced: Vec<u8>,
    /// Writes that are not synced yet, oldest first.
    dirty: Vec<(usize, Vec<u8>)>,
}

impl fmt::Debug for SimDisk {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let disk = self.0.lock();
        f.debug_struct("SimDisk")
            .field("names", &disk.names)
            .field("fails", &disk.fails)
            .finish_non_exhaustive()
    }
}

impl SimDisk {
    /// Creates an empty disk whose syncs take no time.
    pub fn new() -> SimDisk {
        SimDisk::default()
    }

    /// Sets the duration of syncs.
    pub fn set_sync_time(&self, time: SyncTime) {
        self.0.lock().sync_time = Some(time);
    }

    /// Makes every sync fail, or none. As on ext4 and XFS, a failed sync discards what was written,
    /// while the page cache still shows it.
    pub fn set_failing(&self, fails: bool) {
        self.0.lock().fails = fails;
    }

    /// Makes the disk report syncs that did not happen, as one with a volatile cache does: a fault
    /// that the log cannot survive, to test that it is detected.
    pub fn set_lying(&self, lies: bool) {
        self.0.lock().lies = lies;
    }

    /// Kills the member's process: what it wrote stays in the page cache.
    pub fn end_process(&self) {
        let mut disk = self.0.lock();
        disk.life += 1;
        disk.fails = false;
    }

    /// Cuts the power. Of the unsynced writes of a file, `keep` returns how many of the oldest
    /// reached the disk anyway, given their number.
    pub fn cut_power(&self, mut keep: impl FnMut(usize) -> usize) {
        self.end_process();
        for file in &mut self.0.lock().files {
            let kept = keep(file.dirty.len()).min(file.dirty.len());
            for (at, bytes) in std::mem::take(&mut file.dirty).into_iter().take(kept) {
                put(&mut file.synced, at, &bytes);
            }
            file.cached.clone_from(&file.synced);
        }
    }

    /// Returns another disk with what this one has synced, as a snapshot of a virtual machine has it.
    #[must_use]
    pub fn copy(&self) -> SimDisk {
        let disk = self.0.lock();
        let synced = |file: &Pages| Pages {
            cached: file.synced.clone(),
            synced: file.synced.clone(),
            dirty: Vec::new(),
        };
        let files = disk.files.iter().map(synced).collect();
        SimDisk(Arc::new(Mutex::new(Files {
            names: disk.names.clone(),
            files,
            ..Files::default()
        })))
    }

    /// Returns the number of syncs.
    pub fn syncs(&self) -> u64 {
        self.0.lock().syncs
    }

    /// Opens the log on this disk for a new process, or creates it.
    pub(super) fn open_log(
        &self,
        owner: &wire::RaftIdentity,
        sealing: &Sealing,
    ) -> Result<(Box<dyn LogEngine>, Contents), StartError> {
        let disk = Arc::new(self.mount());
        let (wal, contents) = Wal::open(disk, owner, sealing, SIZES, Some([1; 16]))?;
        let engine = SimEngine { wal, disk: self.clone() };
        Ok((Box::new(engine), contents))
    }

    fn mount(&self) -> Mounted {
        Mounted { life: self.0.lock().life, disk: self.clone() }
    }
}

/// The disk as one process sees it.
#[derive(Clone, Debug)]
struct Mounted {
    disk: SimDisk,
    life: u64,
}

impl Mounted {
    fn call<T>(&self, call: impl FnOnce(&mut Files) -> io::Result<T>) -> io::Result<T> {
        let mut files = self.disk.0.lock();
        if files.life != self.life {
            return Err(io::Error::other("the member was killed"));
        }
        call(&mut files)
    }

    fn file(&self, number: usize) -> Box<dyn DiskFile> {
        Box::new(MountedFile { disk: self.clone(), number })
    }
}

impl Disk for Mounted {
    fn names(&self) -> io::Result<Vec<String>> {
        self.call(|disk| Ok(disk.names.keys().cloned().collect()))
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let number = self.call(|disk| {
            if disk.names.contains_key(name) {
                return Err(io::ErrorKind::AlreadyExists.into());
            }
            disk.names.insert(name.to_owned(), disk.files.len());
            disk.files.push(Pages::default());
            Ok(disk.files.len() - 1)
        })?;
        Ok(self.file(number))
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn DiskFile>> {
        let number = self.call(|disk| disk.names.get(name).copied().ok_or_else(missing))?;
        Ok(self.file(number))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.call(|disk| {
            let number = disk.names.remove(from).ok_or_else(missing)?;
            disk.names.insert(to.to_owned(), number);
            Ok(())
        })
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.call(|disk| {
            let number = disk.names.remove(name).ok_or_else(missing)?;
            disk.files[number] = Pages::default();
            Ok(())
        })
    }

    fn sync_names(&self) -> io::Result<()> {
        self.call(|_| Ok(()))
    }
}

fn missing() -> io::Error {
    io::ErrorKind::NotFound.into()
}

#[derive(Debug)]
struct MountedFile {
    disk: Mounted,
    number: usize,
}

impl DiskFile for MountedFile {
    fn size(&self) -> io::Result<u64> {
        let size = self.disk.call(|disk| Ok(disk.files[self.number].cached.len()))?;
        u64::try_from(size).map_err(io::Error::other)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let from = usize::try_from(offset).map_err(io::Error::other)?;
        self.disk.call(|disk| {
            let bytes = disk.files[self.number].cached.get(from..from + buffer.len());
            buffer.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
            Ok(())
        })
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let at = usize::try_from(offset).map_err(io::Error::other)?;
        self.disk.call(|disk| {
            let file = &mut disk.files[self.number];
            put(&mut file.cached, at, bytes);
            file.dirty.push((at, bytes.to_vec()));
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.call(|disk| {
            disk.syncs += 1;
            let file = &mut disk.files[self.number];
            if disk.fails {
                file.dirty.clear();
                return Err(io::Error::other("the disk fails"));
            }
            if !disk.lies {
                for (at, bytes) in std::mem::take(&mut file.dirty) {
                    put(&mut file.synced, at, &bytes);
                }
            }
            Ok(())
        })
    }
}

fn put(file: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    let end = at + bytes.len();
    if file.len() < end {
        file.resize(end, 0);
    }
    file[at..end].copy_from_slice(bytes);
}

/// The log, with the disk's latency.
struct SimEngine {
    wal: Wal,
    disk: SimDisk,
}

impl LogEngine for SimEngine {
    fn commit(&mut self, ops: Vec<Op>, durable: bool) -> io::Result<()> {
        self.wal.commit(ops, durable)
    }

    fn write_held(&mut self) -> io::Result<()> {
        self.wal.write_held()
    }

    fn sync_time(&mut self) -> Duration {
        let mut disk = self.disk.0.lock();
        disk.sync_time.as_mut().map_or(Duration::ZERO, |time| time())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn put(index: u64) -> Vec<Op> {
        let record = Vec::new();
        vec![Op::Entry { index, record }]
    }

    fn open(disk: &SimDisk) -> (Box<dyn LogEngine>, Vec<u64>) {
        let owner = wire::RaftIdentity::default();
        let (engine, contents) = disk.open_log(&owner, &Sealing::default()).unwrap();
        (engine, contents.entries.into_keys().collect())
    }

    #[test]
    fn a_power_cut_loses_what_was_not_synced_but_perhaps_not_all_of_it() {
        for (keep, found) in [(0, vec![1]), (usize::MAX, vec![1, 2])] {
            let disk = SimDisk::new();
            let (mut engine, _) = open(&disk);
            engine.commit(put(1), true).unwrap();
            engine.commit(put(2), false).unwrap();
            engine.write_held().unwrap();
            disk.cut_power(|_| keep);
            assert_eq!(open(&disk).1, found);
            assert!(engine.commit(put(4), true).is_err(), "it is dead");
        }
    }

    #[test]
    fn data_discarded_by_a_failed_sync_is_visible_until_power_fails() {
        let disk = SimDisk::new();
        let file = disk.mount().create("it").unwrap();
        file.write_at(0, b"it").unwrap();
        disk.set_failing(true);
        assert!(file.sync().is_err());
        disk.end_process();
        let file = disk.mount().open("it").unwrap();
        file.sync().unwrap();
        assert_eq!(file.size().unwrap(), 2);
        disk.cut_power(|all| all);
        assert_eq!(disk.mount().open("it").unwrap().size().unwrap(), 0);
    }

    #[test]
    fn a_lying_disk_loses_data_that_it_reported_as_synced() {
        let disk = SimDisk::new();
        let file = disk.mount().create("it").unwrap();
        disk.set_lying(true);
        file.write_at(0, b"it").unwrap();
        file.sync().unwrap();
        disk.cut_power(|_| 0);
        assert_eq!(disk.mount().open("it").unwrap().size().unwrap(), 0);
    }
}
