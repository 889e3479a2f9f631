//! Reaches the files of a directory that tasks can change at the same time. No step follows a link,
//! which would lead the daemon to the node's own files.

use rustix::fs::{Mode, OFlags, open};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Metadata};
use std::io;
use std::io::Read;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStringExt;
use std::path::{Component, Path, PathBuf};
use weft_archive::{ItemKind, MAX_TREE_BYTES};

/// A file, directory or link, which stays the same one whatever happens to its name.
#[derive(Debug)]
pub(super) struct Handle {
    file: File,
    pub(super) meta: Metadata,
}

impl Handle {
    /// Opens the last part of a path itself, even if it is a link.
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let file = File::from(open(path, flags, Mode::empty())?);
        Ok(Handle { meta: file.metadata()?, file })
    }

    /// Returns a path that leads to it, for as long as the handle exists.
    pub(super) fn path(&self) -> PathBuf {
        format!("/proc/self/fd/{}", self.file.as_raw_fd()).into()
    }

    /// Returns the path of an entry of this directory.
    pub(super) fn child(&self, name: &OsStr) -> PathBuf {
        self.path().join(name)
    }

    /// Opens what is at `path` below this directory; `None` if it is missing, or if a part of the
    /// way is not a directory.
    pub(super) fn below(&self, path: &Path) -> io::Result<Option<Handle>> {
        let mut at = Handle { file: self.file.try_clone()?, meta: self.meta.clone() };
        for part in path.components() {
            let Component::Normal(name) = part else { return Ok(None) };
            if !at.meta.is_dir() {
                return Ok(None);
            }
            at = match Handle::open(&at.child(name)) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
                opened => opened?,
            };
        }
        Ok(Some(at))
    }

    /// Checks for a directory without entries, or a file without content.
    pub(super) fn is_empty(&self) -> io::Result<bool> {
        if self.meta.is_dir() {
            return Ok(fs::read_dir(self.path())?.next().is_none());
        }
        Ok(self.meta.len() == 0)
    }

    /// Reads it for a comparison with the items of trees; `None` if none can be like it.
    pub(super) fn content(&self) -> io::Result<Option<ItemKind>> {
        if self.meta.is_dir() {
            return Ok(Some(ItemKind::Directory));
        }
        if self.meta.is_symlink() {
            let target = rustix::fs::readlinkat(&self.file, "", Vec::new())?;
            return Ok(Some(ItemKind::Link(OsString::from_vec(target.into_bytes()).into())));
        }
        if !self.meta.is_file() || self.meta.len() > MAX_TREE_BYTES {
            return Ok(None);
        }
        let mut bytes = Vec::new();
        File::open(self.path())?.take(MAX_TREE_BYTES + 1).read_to_end(&mut bytes)?;
        Ok(Some(ItemKind::File(bytes)))
    }
}
