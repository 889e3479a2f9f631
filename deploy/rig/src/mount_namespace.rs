//! Gives a host a directory of its own, at a path that other hosts use too.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::{io, thread};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};

/// A mount namespace in which one directory is mounted on another. Its mounts disappear when it has
/// been dropped and its last process has exited.
#[derive(Debug)]
pub(crate) struct MountNamespace {
    handle: File,
    source: PathBuf,
    target: PathBuf,
}

impl MountNamespace {
    /// Creates a copy of the caller's namespace in which `target` shows the files of `source`.
    pub(crate) fn create(source: &Path, target: &Path) -> io::Result<Self> {
        let create = || {
            unshare(CloneFlags::CLONE_NEWNS)?;
            // Nothing may propagate to the machine, but container engines expect shared mounts.
            for propagation in [MsFlags::MS_SLAVE, MsFlags::MS_SHARED] {
                let flags = MsFlags::MS_REC | propagation;
                mount(None::<&str>, "/", None::<&str>, flags, None::<&str>)?;
            }
            mount(Some(source), target, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
            File::open("/proc/thread-self/ns/mnt")
        };
        let handle = thread::scope(|scope| scope.spawn(create).join())
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))?;
        Ok(Self { handle, source: source.to_owned(), target: target.to_owned() })
    }

    /// Creates another one like it, without what has been mounted since.
    pub(crate) fn renewed(&self) -> io::Result<Self> {
        Self::create(&self.source, &self.target)
    }

    /// Moves the calling thread into it for good. Its working directory becomes the root.
    pub(crate) fn enter(&self) -> io::Result<()> {
        // `setns` fails in a thread that shares its root directory with others.
        unshare(CloneFlags::CLONE_FS)?;
        Ok(setns(&self.handle, CloneFlags::CLONE_NEWNS)?)
    }
}
