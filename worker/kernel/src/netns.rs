//! Creates, opens and deletes network namespaces, which a bind mount at a chosen path keeps alive.
//!
//! Nothing here forks: work inside a namespace runs on a temporary thread that enters it and ends,
//! so no thread of the runtime ever stays in another namespace, whatever fails on the way.
//!
//! The parent directory must exist, be on a file system that is mounted writable, and survive as
//! long as the namespaces should (normally below `/run`). Shared mount propagation is not required.
//! Without it, a mount namespace made by a *copy* (a container, a unit with its own mounts) while
//! ours was mounted keeps its own reference, and a namespace deleted here lives until that copy is
//! gone. Where `/` is shared, as systemd sets it up, the unmount propagates and this does not
//! happen.

mod error;
mod loopback;

use std::fs::{File, OpenOptions};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fmt, fs, io, thread};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::stat::fstat;
use nix::sys::statfs::{NSFS_MAGIC, fstatfs, statfs};

pub use error::NetnsError;

/// Location of a namespace, for errors and logs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum NetnsLocation {
    /// The namespace of the process.
    Process,
    /// A namespace reached by a path: a bind mount or a `/proc/<pid>/ns/net`.
    Path(Arc<Path>),
}

impl fmt::Display for NetnsLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Process => f.write_str("the process's network namespace"),
            Self::Path(path) => write!(f, "network namespace {}", path.display()),
        }
    }
}

/// Identity of a live namespace: device and inode of its handle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct NetnsId {
    device: u64,
    inode: u64,
}

/// A handle on a network namespace. Holding it keeps the namespace alive even after [`Netns::delete`]
/// of its path; clones share one file descriptor.
#[derive(Clone, Debug)]
pub struct Netns {
    location: NetnsLocation,
    handle: Arc<OwnedFd>,
}

impl Netns {
    /// Opens the namespace of the process (of its first thread, which never enters another one).
    ///
    /// # Errors
    /// When `/proc` is not mounted or not readable.
    pub fn current() -> Result<Self, NetnsError> {
        let path = Path::new("/proc/self/ns/net");
        let file = File::open(path).map_err(|cause| open_failed(path, cause))?;
        Ok(Self { location: NetnsLocation::Process, handle: Arc::new(file.into()) })
    }

    /// Creates a namespace, mounts it at `path` and brings its loopback up. The parent directory
    /// must exist. A plain file left at `path` by a crash is reused.
    ///
    /// # Errors
    /// [`NetnsError::Exists`] when a namespace is mounted there already; otherwise what the kernel
    /// refused. Nothing is left behind on failure.
    pub fn create(path: impl AsRef<Path>) -> Result<Self, NetnsError> {
        let path = path.as_ref();
        if Self::exists(path) {
            return Err(NetnsError::Exists { path: path.into() });
        }
        OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path)
            .map_err(|cause| NetnsError::PreparePath { path: path.into(), cause })?;
        on_own_thread(|| make_here(path))
            .and_then(|made| made)
            .and_then(|()| Self::open(path))
            .inspect_err(|_| {
                // The first error tells more than a failed clean-up could.
                let _ = Self::delete(path);
            })
    }

    /// [`Netns::open`] where a namespace is mounted at `path`, [`Netns::create`] where none is.
    ///
    /// # Errors
    /// As [`Netns::create`] and [`Netns::open`].
    pub fn ensure(path: impl AsRef<Path>) -> Result<Self, NetnsError> {
        let path = path.as_ref();
        if Self::exists(path) { Self::open(path) } else { Self::create(path) }
    }

    /// Opens the namespace mounted at `path`; `/proc/<pid>/ns/net` works too.
    ///
    /// # Errors
    /// [`NetnsError::NotANamespace`] when something else is there, [`NetnsError::Open`] when nothing is.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, NetnsError> {
        let path = path.as_ref();
        let file = File::open(path).map_err(|cause| open_failed(path, cause))?;
        let kind = fstatfs(&file).map_err(|cause| open_failed(path, cause.into()))?;
        if kind.filesystem_type() != NSFS_MAGIC {
            return Err(NetnsError::NotANamespace { path: path.into() });
        }
        Ok(Self { location: NetnsLocation::Path(path.into()), handle: Arc::new(file.into()) })
    }

    /// Unmounts and removes `path`. Idempotent. The namespace itself ends when its last process,
    /// socket and handle are gone.
    ///
    /// # Errors
    /// When the mount or the file cannot be removed.
    pub fn delete(path: impl AsRef<Path>) -> Result<(), NetnsError> {
        let path = path.as_ref();
        let failed = |cause: io::Error| NetnsError::Delete { path: path.into(), cause };
        // Only unmount namespaces, whatever path is given. Mounts stack: two processes may have
        // mounted at one path, so remove all of them.
        while Self::exists(path) {
            match umount2(path, MntFlags::MNT_DETACH) {
                // Another process was faster.
                Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => {}
                Err(cause) => return Err(failed(cause.into())),
            }
        }
        match fs::remove_file(path) {
            Err(cause) if cause.kind() != io::ErrorKind::NotFound => Err(failed(cause)),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Returns true if a namespace is mounted at `path`.
    #[must_use]
    pub fn exists(path: impl AsRef<Path>) -> bool {
        statfs(path.as_ref()).is_ok_and(|found| found.filesystem_type() == NSFS_MAGIC)
    }

    /// Lists the paths in `dir` at which a namespace is mounted, sorted. A missing directory has
    /// none.
    ///
    /// # Errors
    /// When the directory cannot be read.
    pub fn list(dir: impl AsRef<Path>) -> Result<Vec<PathBuf>, NetnsError> {
        let dir = dir.as_ref();
        let failed = |cause| NetnsError::List { dir: dir.into(), cause };
        let entries = match fs::read_dir(dir) {
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(failed)?,
        };
        let mut found = Vec::new();
        for entry in entries {
            let path = entry.map_err(failed)?.path();
            if Self::exists(&path) {
                found.push(path);
            }
        }
        found.sort();
        Ok(found)
    }

    /// Runs `work` inside the namespace on a thread of its own and waits for it. Sockets made there
    /// stay in the namespace for life and may be used from anywhere. Blocks the caller for as long
    /// as `work` takes, so keep it short in async code. A panic in `work` continues in the caller.
    ///
    /// # Errors
    /// When the thread cannot start or the kernel refuses the entry.
    pub fn run_in<T: Send>(&self, work: impl FnOnce() -> T + Send) -> Result<T, NetnsError> {
        on_own_thread(|| {
            setns(self, CloneFlags::CLONE_NEWNET)
                .map_err(|cause| NetnsError::Enter { location: self.location.clone(), cause })?;
            Ok(work())
        })?
    }

    /// Returns the location from which this namespace was opened.
    #[must_use]
    pub fn location(&self) -> &NetnsLocation {
        &self.location
    }

    /// Returns the identity of the namespace behind this handle.
    ///
    /// # Errors
    /// When the kernel refuses to describe the handle.
    pub fn id(&self) -> Result<NetnsId, NetnsError> {
        let stat = fstat(self)
            .map_err(|cause| NetnsError::Identify { location: self.location.clone(), cause })?;
        Ok(NetnsId { device: stat.st_dev, inode: stat.st_ino })
    }
}

impl AsFd for Netns {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.handle.as_fd()
    }
}

fn open_failed(path: &Path, cause: io::Error) -> NetnsError {
    NetnsError::Open { path: path.into(), cause }
}

fn make_here(path: &Path) -> Result<(), NetnsError> {
    let made = |cause| NetnsError::Create { path: path.into(), cause };
    unshare(CloneFlags::CLONE_NEWNET).map_err(made)?;
    // Before the mount, so that a visible namespace always has its loopback.
    loopback::bring_up().map_err(|cause| NetnsError::Loopback { path: path.into(), cause })?;
    mount(Some("/proc/thread-self/ns/net"), path, None::<&str>, MsFlags::MS_BIND, None::<&str>)
        .map_err(made)
}

fn on_own_thread<T: Send>(work: impl FnOnce() -> T + Send) -> Result<T, NetnsError> {
    thread::scope(|scope| {
        let worker = thread::Builder::new()
            .name("netns".to_owned())
            .spawn_scoped(scope, work)
            .map_err(|cause| NetnsError::Thread { cause })?;
        worker.join().map_or_else(|panic| resume_unwind(panic), Ok)
    })
}
