//! Creates, opens and deletes network namespaces, which are kept alive by a bind mount.
//!
//! Nothing here forks. Work inside a namespace runs on a temporary thread that enters it and exits,
//! so no failure can leave a runtime thread in another namespace.
//!
//! The parent directory must exist, be on a writable file system, and last as long as the
//! namespaces should (normally below `/run`). Shared mount propagation is not required. Without it,
//! however, a mount namespace that was *copied* (for a container, or a unit with private mounts)
//! while ours was mounted keeps its own reference, and a namespace deleted here lives until that
//! copy is gone. If `/` is shared, as under systemd, the unmount propagates and this does not
//! happen.

mod error;
mod loopback;

use std::fs::{File, OpenOptions};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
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
    handle: Arc<Handle>,
}

#[derive(Debug)]
struct Handle {
    fd: OwnedFd,
    id: OnceLock<NetnsId>,
}

impl Handle {
    fn of(file: File) -> Arc<Self> {
        Arc::new(Self { fd: file.into(), id: OnceLock::new() })
    }
}

impl Netns {
    /// Opens the namespace of the process (of its first thread, which never enters another one).
    ///
    /// # Errors
    /// Fails if `/proc` is not mounted or not readable.
    pub fn current() -> Result<Self, NetnsError> {
        let path = Path::new("/proc/self/ns/net");
        let file = File::open(path).map_err(|cause| open_failed(path, cause))?;
        Ok(Self { location: NetnsLocation::Process, handle: Handle::of(file) })
    }

    /// Creates a namespace, mounts it at `path` and brings its loopback up. The parent directory
    /// must exist. A plain file left at `path` by a crash is reused.
    ///
    /// # Errors
    /// Returns [`NetnsError::Exists`] if a namespace is already mounted there, or the kernel's
    /// error. Nothing is left behind on failure.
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
                // The original error is more useful than a cleanup error.
                let _ = Self::delete(path);
            })
    }

    /// Mounts this namespace at `path`, so that it can be opened from there.
    ///
    /// # Errors
    /// Fails if the file cannot be created or mounted on.
    pub fn mount_at(&self, path: impl AsRef<Path>) -> Result<(), NetnsError> {
        let path = path.as_ref();
        File::create(path).map_err(|cause| NetnsError::PreparePath { path: path.into(), cause })?;
        let source = format!("/proc/self/fd/{}", self.handle.fd.as_raw_fd());
        mount(Some(source.as_str()), path, None::<&str>, MsFlags::MS_BIND, None::<&str>)
            .map_err(|cause| NetnsError::Create { path: path.into(), cause })
    }

    /// Opens the namespace mounted at `path`, or creates it if there is none.
    ///
    /// # Errors
    /// Same as [`Netns::create`] and [`Netns::open`].
    pub fn ensure(path: impl AsRef<Path>) -> Result<Self, NetnsError> {
        let path = path.as_ref();
        if Self::exists(path) { Self::open(path) } else { Self::create(path) }
    }

    /// Opens the namespace mounted at `path`; `/proc/<pid>/ns/net` works too.
    ///
    /// # Errors
    /// Returns [`NetnsError::NotANamespace`] if the path is not a namespace, and
    /// [`NetnsError::Open`] if it does not exist.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, NetnsError> {
        let path = path.as_ref();
        let file = File::open(path).map_err(|cause| open_failed(path, cause))?;
        let kind = fstatfs(&file).map_err(|cause| open_failed(path, cause.into()))?;
        if kind.filesystem_type() != NSFS_MAGIC {
            return Err(NetnsError::NotANamespace { path: path.into() });
        }
        Ok(Self { location: NetnsLocation::Path(path.into()), handle: Handle::of(file) })
    }

    /// Unmounts and removes `path`. Idempotent. The namespace itself is destroyed when its last
    /// process, socket and handle are gone.
    ///
    /// # Errors
    /// Fails if the mount or the file cannot be removed.
    pub fn delete(path: impl AsRef<Path>) -> Result<(), NetnsError> {
        let path = path.as_ref();
        let failed = |cause: io::Error| NetnsError::Delete { path: path.into(), cause };
        // Only unmount namespaces, whatever path is given. Mounts stack: two processes may have
        // mounted at one path, so remove all of them.
        while Self::exists(path) {
            match umount2(path, MntFlags::MNT_DETACH) {
                // Another process unmounted it first.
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
    /// Fails if the directory cannot be read.
    pub fn list(dir: impl AsRef<Path>) -> Result<Vec<PathBuf>, NetnsError> {
        Self::list_where(dir, |_| true)
    }

    /// Like [`Netns::list`], but inspects only the paths that `select` accepts.
    ///
    /// # Errors
    /// Fails if the directory cannot be read.
    pub fn list_where(
        dir: impl AsRef<Path>,
        select: impl Fn(&Path) -> bool,
    ) -> Result<Vec<PathBuf>, NetnsError> {
        let dir = dir.as_ref();
        let failed = |cause| NetnsError::List { dir: dir.into(), cause };
        let entries = match fs::read_dir(dir) {
            Err(cause) if cause.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(failed)?,
        };
        let mut found = Vec::new();
        for entry in entries {
            let path = entry.map_err(failed)?.path();
            if select(&path) && Self::exists(&path) {
                found.push(path);
            }
        }
        found.sort();
        Ok(found)
    }

    /// Runs `work` inside the namespace on a dedicated thread and waits for it. Sockets created
    /// there belong to the namespace permanently and may be used from any thread. Blocks the caller
    /// until `work` returns, so keep it short in async code. A panic in `work` is propagated to the
    /// caller.
    ///
    /// # Errors
    /// Fails if the thread cannot start or cannot enter the namespace.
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
    /// Fails if the handle cannot be inspected.
    pub fn id(&self) -> Result<NetnsId, NetnsError> {
        if let Some(id) = self.handle.id.get() {
            return Ok(*id);
        }
        let stat = fstat(self)
            .map_err(|cause| NetnsError::Identify { location: self.location.clone(), cause })?;
        Ok(*self.handle.id.get_or_init(|| NetnsId { device: stat.st_dev, inode: stat.st_ino }))
    }
}

impl AsFd for Netns {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.handle.fd.as_fd()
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

/// Runs `work` in a new namespace, which lasts as long as the sockets that it opens.
pub(crate) fn run_in_new<T: Send>(work: impl FnOnce() -> T + Send) -> io::Result<T> {
    let enter = || unshare(CloneFlags::CLONE_NEWNET).map(|()| work());
    Ok(on_own_thread(enter).map_err(io::Error::other)??)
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
