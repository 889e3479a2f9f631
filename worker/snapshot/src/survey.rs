//! Measures a tree, and digests its listing, without reading any file.

use crate::stream::Meta;
use crate::walk::{Leaf, Visitor, ctime, walk};
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;

/// The names in a tree, with their kinds, sizes, owners and modes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Listing {
    /// Equal for two trees with the same listing.
    pub digest: u64,
    /// Number of names, with the root.
    pub entries: u64,
    /// Sum of the files' sizes. A file with several names counts once.
    pub bytes: u64,
}

impl Listing {
    pub(crate) fn add(&mut self, key: &[u8], meta: &Meta) {
        let mut hasher = blake3::Hasher::new();
        // Without times, whose range and precision differ between file systems.
        let small = [meta.kind.cast_unsigned(), meta.mode, meta.uid, meta.gid].map(u64::from);
        for number in [self.digest, meta.size, key.len() as u64].into_iter().chain(small) {
            hasher.update(&number.to_le_bytes());
        }
        let hash = hasher.update(key).update(&meta.target).finalize();
        self.digest = hash.as_bytes().first_chunk().copied().map_or(0, u64::from_le_bytes);
        self.entries += 1;
        self.bytes += meta.size;
    }
}

/// What a tree holds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Survey {
    /// Its listing.
    pub listing: Listing,
    /// The bytes that a copy needs on disk: holes do not count.
    pub allocated: u64,
    /// The part of those in files that have changed recently.
    pub recent: u64,
    recent_since: i64,
}

/// Measures a tree. Files that changed after `recent_since`, in nanoseconds of Unix time, are
/// recent.
///
/// # Errors
/// A directory cannot be read.
pub fn survey(root: &Path, recent_since: i64) -> io::Result<Survey> {
    let mut survey = Survey { recent_since, ..Survey::default() };
    walk(root, &mut survey)?;
    Ok(survey)
}

impl Visitor for Survey {
    type Open = ();

    fn enter(&mut self, key: &[u8], _: &OwnedFd, meta: Meta) -> io::Result<()> {
        self.listing.add(key, &meta);
        Ok(())
    }

    fn leave(&mut self, _: &[u8], (): ()) -> io::Result<()> {
        Ok(())
    }

    fn leaf(&mut self, leaf: Leaf<'_>) -> io::Result<bool> {
        /// Unit of `st_blocks`.
        const SECTOR: u64 = 512;
        self.listing.add(leaf.key, &leaf.meta);
        let allocated = leaf.meta.size.min(leaf.stat.st_blocks.cast_unsigned() * SECTOR);
        self.allocated += allocated;
        if ctime(leaf.stat) > self.recent_since {
            self.recent += allocated;
        }
        Ok(true)
    }
}
