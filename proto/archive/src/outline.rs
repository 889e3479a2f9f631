//! The names in a tree, without its content. Clients cannot read a secret back, but must know what a
//! deployment would remove.

use crate::data_paths::{DataPaths, MAX_PATHS};
use crate::tree::{ItemKind, LARGEST, Tree, invalid};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::io::{self, BufRead, Read};
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use weft_proto::wire;

/// Maximum size of an encoded outline in bytes: managers hold it in memory, and send it in one message.
pub(crate) const MAX_OUTLINE_BYTES: u64 = 16 << 20;
/// Maximum number of its paths. A short one takes many times its size in memory.
const MAX_ENTRIES: usize = LARGEST.items + MAX_PATHS;

/// What is below the root of a tree.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outline {
    /// Its files and links.
    pub files: BTreeSet<PathBuf>,
    /// Its directories.
    pub directories: BTreeSet<PathBuf>,
    /// What is data.
    pub data: DataPaths,
}

impl Outline {
    /// Leaves out the content.
    pub fn of(tree: &Tree, data: DataPaths) -> Self {
        let mut outline = Outline { data, ..Outline::default() };
        for (path, item) in tree.0.iter().filter(|(path, _)| !path.as_os_str().is_empty()) {
            if item.kind == ItemKind::Directory {
                outline.directories.insert(path.clone());
            } else {
                outline.files.insert(path.clone());
            }
        }
        outline
    }

    /// Writes each path behind a letter for its list, and ends it with a zero.
    pub(crate) fn encode(&self) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        for (list, paths) in [(b'f', &self.files), (b'd', &self.directories), (b'k', &self.data.0)]
        {
            for path in paths {
                bytes.push(list);
                bytes.extend(path.as_os_str().as_bytes());
                bytes.push(0);
            }
        }
        if bytes.len() as u64 > MAX_OUTLINE_BYTES {
            let limit = MAX_OUTLINE_BYTES >> 20;
            return Err(io::Error::other(format!("its paths have more than {limit} MiB")));
        }
        Ok(bytes)
    }

    /// Reads the outline of a large tree from its packs, which any user may have written.
    ///
    /// # Errors
    /// They cannot be read, or have no outline within the limits.
    pub fn decode(content: impl BufRead) -> io::Result<Self> {
        let (mut outline, mut size) = (Outline::default(), 0_u64);
        for (index, entry) in Read::take(content, MAX_OUTLINE_BYTES + 1).split(0).enumerate() {
            let mut path = entry?;
            size += path.len() as u64 + 1;
            if size > MAX_OUTLINE_BYTES || index >= MAX_ENTRIES {
                return Err(invalid("its outline is too large"));
            }
            let list = match path.first() {
                Some(b'f') => &mut outline.files,
                Some(b'd') => &mut outline.directories,
                Some(b'k') => &mut outline.data.0,
                _ => return Err(invalid("its outline is damaged")),
            };
            path.remove(0);
            list.insert(OsString::from_vec(path).into());
        }
        Ok(outline)
    }

    /// Lists the files and links that are not data.
    pub fn shipped_files(&self) -> impl Iterator<Item = &Path> {
        self.files.iter().map(PathBuf::as_path).filter(|path| !self.data.cover(path))
    }

    /// Lists the directories that are not data.
    pub fn shipped_directories(&self) -> impl Iterator<Item = &Path> {
        self.directories.iter().map(PathBuf::as_path).filter(|path| !self.data.cover(path))
    }
}

impl From<&Outline> for wire::TreeOutline {
    fn from(outline: &Outline) -> Self {
        let write = |paths: &BTreeSet<PathBuf>| {
            paths.iter().map(|path| path.as_os_str().as_bytes().to_vec()).collect()
        };
        wire::TreeOutline {
            files: write(&outline.files),
            directories: write(&outline.directories),
            data_paths: write(&outline.data.0),
        }
    }
}

impl From<wire::TreeOutline> for Outline {
    fn from(wire: wire::TreeOutline) -> Self {
        let read = |paths: Vec<Vec<u8>>| -> BTreeSet<PathBuf> {
            paths.into_iter().map(|path| OsString::from_vec(path).into()).collect()
        };
        Outline {
            files: read(wire.files),
            directories: read(wire.directories),
            data: DataPaths(read(wire.data_paths)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_outline_with_more_paths_than_any_tree_is_refused() {
        let decode = |count: usize| Outline::decode(b"fa\0".repeat(count).as_slice());
        assert!(decode(MAX_ENTRIES).is_ok());
        assert!(decode(MAX_ENTRIES + 1).is_err());
    }
}
