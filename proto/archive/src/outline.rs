//! The names in a tree, without its content. Clients cannot read a secret back, but must know what a
//! deployment would remove.

use crate::data_paths::DataPaths;
use crate::tree::{ItemKind, Tree};
use std::collections::BTreeSet;
use std::ffi::OsString;
use std::os::unix::ffi::{OsStrExt, OsStringExt};
use std::path::{Path, PathBuf};
use weft_proto::wire;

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
