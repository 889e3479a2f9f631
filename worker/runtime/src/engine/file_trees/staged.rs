//! Writes the files of a large merge ahead, and syncs them together. Each must be on disk before it gets its
//! name in the volume, where an empty one would count as a task's edit. One sync for each would keep the
//! service down for minutes.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

/// Up to this many files are synced one by one, since syncing a file system waits for all of its writers.
const MAX_UNSTAGED: usize = 100;

/// Files that are on disk, by their paths in the volume. Dropping it removes those that were not taken.
#[derive(Debug, Default)]
pub(super) struct Staged {
    dir: Option<PathBuf>,
    files: BTreeMap<PathBuf, PathBuf>,
}

impl Staged {
    /// Writes the files to `dir`, if they are many.
    pub(super) fn write(dir: &Path, files: Vec<(PathBuf, &[u8])>) -> io::Result<Self> {
        // What a crash has left.
        _ = fs::remove_dir_all(dir);
        if files.len() <= MAX_UNSTAGED {
            return Ok(Staged::default());
        }
        DirBuilder::new().mode(0o700).create(dir)?;
        let mut staged = Staged { dir: Some(dir.to_owned()), files: BTreeMap::new() };
        for (number, (path, bytes)) in files.into_iter().enumerate() {
            let file = dir.join(number.to_string());
            fs::write(&file, bytes)?;
            staged.files.insert(path, file);
        }
        rustix::fs::syncfs(File::open(dir)?)?;
        Ok(staged)
    }

    /// Returns the file with the content for a path.
    pub(super) fn get(&self, path: &Path) -> Option<&Path> {
        self.files.get(path).map(PathBuf::as_path)
    }
}

impl Drop for Staged {
    fn drop(&mut self) {
        if let Some(dir) = &self.dir {
            // The next merge removes what stays.
            _ = fs::remove_dir_all(dir);
        }
    }
}
