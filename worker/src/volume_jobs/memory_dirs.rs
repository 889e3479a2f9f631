//! Gives jobs directories in memory, for the work files that a full disk has no room for. Losing
//! those costs time, and no data.
//!
//! They share a tmpfs, which is mounted only while it is needed. The run directory itself would be
//! too small, and the whole machine suffers if that fills up.

use crate::volume_jobs::remove_dir;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fs, io};
use tracing::{info, warn};
use weft_proto::VolumeJobId;
use weft_snapshot::check_room;

/// The least that the work files of a job need: a manifest and a pack of restic.
const MIN_BYTES: u64 = 96 << 20;
const MIN_INODES: u64 = 1_000;
/// Bytes of the tmpfs for each of its inodes, which take about 1 KiB besides.
const BYTES_PER_INODE: u64 = 2 << 10;

/// Checks whether the disk of a directory is too full for work files.
pub(super) fn is_full(dir: &Path) -> bool {
    // Some file systems do not count inodes.
    rustix::fs::statvfs(dir).is_ok_and(|disk| disk.f_files > 0 && disk.f_favail < MIN_INODES)
        || check_room(dir, MIN_BYTES).is_err_and(|it| it.kind() == io::ErrorKind::StorageFull)
}

pub(crate) struct MemoryDirs {
    root: PathBuf,
    /// The jobs that have a directory.
    jobs: Mutex<BTreeSet<VolumeJobId>>,
}

impl MemoryDirs {
    /// Frees what a daemon that was killed has left.
    pub(crate) fn below(run_dir: &Path) -> Self {
        let dirs = MemoryDirs { root: run_dir.join("volume-jobs"), jobs: Mutex::default() };
        dirs.unmount();
        dirs
    }

    /// Returns the directory `name` of a job, if it has that.
    pub(super) fn find(&self, job: VolumeJobId, name: &str) -> Option<PathBuf> {
        Some(self.root.join(job.to_string()).join(name)).filter(|dir| dir.exists())
    }

    pub(super) fn create(&self, job: VolumeJobId, name: &str) -> io::Result<PathBuf> {
        let mut jobs = self.jobs.lock();
        if jobs.is_empty() {
            self.mount().map_err(|error| {
                io::Error::other(format!(
                    "its disk is full, and it cannot work in memory instead ({error}): free some space"
                ))
            })?;
        }
        if jobs.insert(job) {
            info!(%job, "a disk is full, so a volume job keeps its work files in memory");
        }
        let dir = self.root.join(job.to_string()).join(name);
        fs::create_dir_all(&dir).map(|()| dir)
    }

    /// Frees the directories of all jobs but those that are `open`.
    pub(super) fn keep_only(&self, open: &BTreeSet<VolumeJobId>) {
        let mut jobs = self.jobs.lock();
        for job in &*jobs - open {
            if let Err(error) = remove_dir(&self.root.join(job.to_string())) {
                warn!(%job, %error, "cannot free the work files of a volume job");
            }
            jobs.remove(&job);
            if jobs.is_empty() {
                self.unmount();
            }
        }
    }

    fn mount(&self) -> io::Result<()> {
        // Tasks and restic need memory too.
        let bytes = (available_memory()? / 3).max(MIN_BYTES);
        let options = format!("mode=0700,size={bytes},nr_inodes={}", bytes / BYTES_PER_INODE);
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
        fs::create_dir_all(&self.root)?;
        Ok(mount(Some("weft"), &self.root, Some("tmpfs"), flags, Some(options.as_str()))?)
    }

    /// Each step fails if nothing is mounted.
    fn unmount(&self) {
        // Emptied first, because the mount namespace of a task may keep the file system alive.
        drop(remove_dir(&self.root));
        _ = umount2(&self.root, MntFlags::MNT_DETACH);
        drop(fs::remove_dir(&self.root));
    }
}

/// In bytes.
fn available_memory() -> io::Result<u64> {
    let text = fs::read_to_string("/proc/meminfo")?;
    let value = text.lines().find_map(|line| line.strip_prefix("MemAvailable:"));
    let kib = value.and_then(|value| value.split_whitespace().next()?.parse::<u64>().ok());
    kib.map(|kib| kib << 10).ok_or_else(|| io::Error::other("the available memory is unknown"))
}
