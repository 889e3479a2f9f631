//! Tells the files that were deployed into a volume from those that tasks have written, by extended
//! attributes that containers can neither see nor change. A change of owner or mode is not a write:
//! entrypoints do that at every start.

use rustix::fs::{XattrFlags, getxattr, lgetxattr, lremovexattr, lsetxattr, removexattr, setxattr};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// On a file or link: its size and modification time as deployed. On the directory of a volume:
/// no file that a task wrote was ever replaced.
const ATTRIBUTE: &str = "trusted.weft.deployed";

/// Maximum number of entries that one check reads: those of several trees.
const MAX_ENTRIES: usize = 20_000;
/// A volume that gets a tree with more items below its root counts as data. Nodes would otherwise check
/// each of them every second.
pub(super) const MAX_WATCHED_ITEMS: usize = 2_000;

fn stamp(meta: &Metadata) -> String {
    format!("{} {} {}", meta.len(), meta.mtime(), meta.mtime_nsec())
}

/// Marks a file or link. Without extended attributes, it counts as data.
pub(super) fn mark(path: &Path) {
    if let Ok(meta) = fs::symlink_metadata(path) {
        _ = lsetxattr(path, ATTRIBUTE, stamp(&meta).as_bytes(), XattrFlags::empty());
    }
}

/// Makes a file or link count as data, also in a copy of its volume.
pub(super) fn unmark(path: &Path) {
    _ = lremovexattr(path, ATTRIBUTE);
}

/// Checks whether a file or link is as it was deployed.
pub(super) fn is_unchanged(path: &Path) -> bool {
    let mut text = [0; 64];
    let length = lgetxattr(path, ATTRIBUTE, &mut text).unwrap_or_default();
    fs::symlink_metadata(path).is_ok_and(|meta| text.get(..length) == Some(stamp(&meta).as_bytes()))
}

/// Checks whether a file was deployed with content, whatever tasks have written to it since.
pub(super) fn was_shipped(path: &Path) -> bool {
    let mut text = [0_u8; 64];
    lgetxattr(path, ATTRIBUTE, &mut text).is_ok() && !text.starts_with(b"0 ")
}

/// Notes that files are deployed into a volume that is new on this node. One with files was moved or
/// restored, and would seem to have lost its data if a deployment had replaced all that tasks wrote.
pub(super) fn mark_volume(data: &Path) {
    if has_only_directories(data) {
        _ = setxattr(data, ATTRIBUTE, b"", XattrFlags::empty());
    }
}

/// Directories do not count, since they may be mount points.
fn has_only_directories(data: &Path) -> bool {
    let mut pending = vec![data.to_owned()];
    while let Some(dir) = pending.pop() {
        let Ok(entries) = fs::read_dir(dir) else { return false };
        for entry in entries {
            let Ok(entry) = entry else { return false };
            if !entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                return false;
            }
            pending.push(entry.path());
        }
    }
    true
}

/// Makes a volume count as data from now on. Otherwise it would seem to have lost its data when the
/// last file that a task wrote is replaced.
pub(super) fn unmark_volume(data: &Path) {
    _ = removexattr(data, ATTRIBUTE);
}

/// Checks whether the directory of a volume has only files that were deployed into it, unchanged.
pub fn has_only_deployed_files(data: &Path) -> bool {
    has_only_deployed_among(data, MAX_ENTRIES)
}

/// The same without a limit, for a large first merge that was interrupted and must still get its data.
pub(super) fn has_no_data(data: &Path) -> bool {
    has_only_deployed_among(data, usize::MAX)
}

fn has_only_deployed_among(data: &Path, max_entries: usize) -> bool {
    if getxattr(data, ATTRIBUTE, &mut [0_u8; 1]).is_err() {
        return false;
    }
    let (mut pending, mut count) = (vec![data.to_owned()], 0);
    while let Some(dir) = pending.pop() {
        let Ok(entries) = fs::read_dir(dir) else { return false };
        for entry in entries {
            count += 1;
            let found = entry.and_then(|entry| Ok((entry.file_type()?, entry.path())));
            let Some((kind, path)) = found.ok().filter(|_| count <= max_entries) else {
                return false;
            };
            if kind.is_dir() {
                pending.push(path);
            } else if (kind.is_file() || kind.is_symlink()) && !is_unchanged(&path) {
                return false;
            }
        }
    }
    true
}
