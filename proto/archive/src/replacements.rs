//! Gives unpacked files their names. A file that replaces another must be on disk before it is
//! renamed, so those wait under temporary names and share one sync.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use tar::Entry;

/// Files after which a batch ends. Bounds what a killed process leaves behind.
pub(crate) const BATCH_FILES: usize = 1000;
/// Bytes after which a batch ends. Bounds the space that old and new files take together.
const BATCH_BYTES: u64 = 32 << 20;
/// Up to this many files are synced one by one: syncing a file system waits for all of its writers.
const FEW_FILES: usize = 8;

/// A file under a temporary name, which is removed unless it was renamed.
struct Temporary {
    path: PathBuf,
    destination: PathBuf,
}

impl Temporary {
    fn beside(destination: &Path) -> Self {
        static COPIES: AtomicU64 = AtomicU64::new(0);
        let number = COPIES.fetch_add(1, Ordering::Relaxed);
        let name = format!(".weft-cp-{}-{number}", std::process::id());
        Self { path: destination.with_file_name(name), destination: destination.to_owned() }
    }

    fn rename(self) -> io::Result<()> {
        fs::rename(&self.path, &self.destination)
    }
}

impl Drop for Temporary {
    fn drop(&mut self) {
        // Usually it has been renamed.
        _ = fs::remove_file(&self.path);
    }
}

/// Files that wait to replace regular files, in the order of the archive. Dropping it keeps the old
/// ones.
#[derive(Default)]
pub(crate) struct Replacements {
    waiting: Vec<Temporary>,
    bytes: u64,
}

impl Replacements {
    /// Unpacks a file, which is at `path` after the next [`Self::commit`] at the latest.
    pub(crate) fn add(&mut self, entry: &mut Entry<'_, impl Read>, path: &Path) -> io::Result<()> {
        let temporary = Temporary::beside(path);
        entry.unpack(&temporary.path)?;
        let is_link = entry.header().entry_type().is_symlink();
        // New files are synced together at the end of the copy, and a link has no content to sync.
        let Some(old) = fs::symlink_metadata(path).ok().filter(|_| !is_link) else {
            return temporary.rename();
        };
        self.waiting.push(temporary);
        self.bytes = self.bytes.saturating_add(entry.size());
        let is_full = self.waiting.len() >= BATCH_FILES || self.bytes >= BATCH_BYTES;
        // Later names must not be resolved through a link that the archive has replaced.
        if is_full || !old.is_file() { self.commit() } else { Ok(()) }
    }

    /// Syncs the waiting files, and then renames them.
    pub(crate) fn commit(&mut self) -> io::Result<()> {
        let Self { waiting, .. } = std::mem::take(self);
        // Volumes may be mounted below the destination.
        let mut by_device = BTreeMap::<u64, Vec<&Path>>::new();
        for file in &waiting {
            let device = fs::symlink_metadata(&file.path)?.dev();
            by_device.entry(device).or_default().push(&file.path);
        }
        for paths in by_device.into_values() {
            let mut files = paths.iter().copied().filter_map(open_if_permitted);
            if paths.len() <= FEW_FILES {
                files.try_for_each(|file| file?.sync_all())?;
            } else {
                sync_together(files)?;
            }
        }
        waiting.into_iter().try_for_each(Temporary::rename)
    }
}

/// The mode of a file may forbid its owner to read it.
fn open_if_permitted(path: &Path) -> Option<io::Result<File>> {
    match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => None,
        opened => Some(opened),
    }
}

/// Syncs files of one file system.
#[cfg(target_os = "linux")]
fn sync_together(mut files: impl Iterator<Item = io::Result<File>>) -> io::Result<()> {
    let Some(file) = files.next() else { return Ok(()) };
    Ok(nix::unistd::syncfs(file?)?)
}

/// On macOS, `fsync` only hands a file to the drive, and `sync_all` flushes the drive's whole cache.
#[cfg(not(target_os = "linux"))]
fn sync_together(files: impl Iterator<Item = io::Result<File>>) -> io::Result<()> {
    let mut last = None;
    for file in files {
        let file = file?;
        nix::unistd::fsync(&file)?;
        last = Some(file);
    }
    last.map_or(Ok(()), |file| file.sync_all())
}
