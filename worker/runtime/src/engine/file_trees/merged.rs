//! Notes which large tree a volume has got, so that a task with the same one starts without reading it.

use crate::engine::file_trees::directory::Handle;
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use weft_kernel::durable;
use weft_proto::spec::Digest;

/// A merge that has ended.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Merged {
    /// Digest of the list of packs.
    pub(super) digest: Digest,
    /// The root of the tree is a file.
    pub(super) is_file: bool,
    /// The paths in the volume that tasks have kept out, and that another merge would try again.
    pub(super) kept: Vec<PathBuf>,
}

impl Merged {
    /// Reads the note, if it is about the tree that is `sent`.
    pub(super) fn read(note: &Path, sent: &[u8]) -> Option<Self> {
        let merged: Self = serde_json::from_slice(&fs::read(note).ok()?).ok()?;
        (merged.digest == Digest::of(sent)).then_some(merged)
    }

    /// Writes the note if it can. Without one, the next start only takes longer.
    pub(super) fn store(&self, note: &Path) {
        if let Ok(bytes) = serde_json::to_vec(self) {
            _ = durable::replace(note, &bytes);
        }
    }

    /// Removes the note durably, or a rollback after a power failure would leave half a merge in place.
    pub(super) fn forget(note: &Path) -> io::Result<()> {
        match fs::remove_file(note) {
            Ok(()) => File::open(note.parent().unwrap_or(note))?.sync_all(),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Checks that another merge could deploy none of the files that were kept out.
    pub(super) fn is_complete(&self, volume: &Handle) -> bool {
        self.kept.iter().all(|path| is_blocked(volume, path).unwrap_or(false))
    }
}

/// Checks whether tasks have something at a path, or have removed its directory.
fn is_blocked(volume: &Handle, path: &Path) -> io::Result<bool> {
    if let Some(found) = volume.below(path)? {
        return Ok(!found.is_empty()?);
    }
    let parent = volume.below(path.parent().unwrap_or(path))?;
    Ok(parent.is_none_or(|parent| !parent.meta.is_dir()))
}
