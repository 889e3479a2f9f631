//! Manages named network namespaces, which are bind-mounted to a file.

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use nix::mount::MsFlags;
use weft_kernel::netns::{Netns as Handle, NetnsError};

use crate::error::RigError;

/// A network namespace known by its path. Unlike a handle it keeps nothing alive: once the path
/// is unmounted and the last process and socket are gone, so is the namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Netns {
    path: PathBuf,
}

impl Netns {
    /// Creates a namespace with its loopback interface up, and bind-mounts it to `path`.
    ///
    /// # Errors
    /// [`RigError::Netns`], also without root.
    pub fn create(path: &Path) -> Result<Self, RigError> {
        let created = Self::at(path);
        Handle::create(path).map_err(|source| created.fail("create", source))?;
        Ok(created)
    }

    /// An existing namespace.
    pub fn at(path: &Path) -> Self {
        Self { path: path.to_owned() }
    }

    /// The namespace of this process.
    pub fn machine() -> Self {
        Self::at(Path::new("/proc/self/ns/net"))
    }

    /// The file the namespace is bound to.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Gives the namespace a second name, for `ip netns exec`.
    ///
    /// # Errors
    /// [`RigError::File`] if the name is taken or cannot be created.
    pub fn alias(&self, name: &Path) -> Result<(), RigError> {
        let fail =
            |source| RigError::File { op: "name a namespace", path: name.to_owned(), source };
        if let Some(parent) = name.parent() {
            std::fs::create_dir_all(parent).map_err(fail)?;
        }
        File::create_new(name).map_err(fail)?;
        nix::mount::mount(Some(&self.path), name, None::<&str>, MsFlags::MS_BIND, None::<&str>)
            .map_err(|errno| fail(io::Error::from(errno)))
    }

    /// The inode number of the namespace, as in `/proc/PID/ns/net`, which identifies it.
    ///
    /// # Errors
    /// [`RigError::File`] if the file is gone.
    pub fn inode(&self) -> Result<u64, RigError> {
        let meta = std::fs::metadata(&self.path);
        let path = self.path.clone();
        meta.map(|meta| meta.ino()).map_err(|source| RigError::File { op: "stat", path, source })
    }

    /// Opens the namespace, for moving a link into it.
    ///
    /// # Errors
    /// [`RigError::Netns`] if it is gone.
    pub fn open(&self) -> Result<Handle, RigError> {
        Handle::open(&self.path).map_err(|source| self.fail("open", source))
    }

    /// Runs `work` inside the namespace, on a temporary thread. Sockets and processes created there
    /// stay in the namespace; the caller never leaves its own.
    ///
    /// # Errors
    /// [`RigError::Netns`] if the namespace cannot be entered.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> Result<T, RigError> {
        self.open()?.run_in(work).map_err(|source| self.fail("enter", source))
    }

    fn fail(&self, op: &'static str, source: NetnsError) -> RigError {
        RigError::Netns { op, path: self.path.clone(), source }
    }
}
