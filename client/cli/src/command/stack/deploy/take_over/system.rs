//! The system calls for copies that the standard library lacks. Only nodes copy, and those run Linux.

use std::fs::Metadata;
use std::io;
use std::path::Path;

/// Writes all changes of the file system that a directory is on to its disk.
#[cfg(target_os = "linux")]
pub(super) fn sync(dir: &Path) -> io::Result<()> {
    Ok(rustix::fs::syncfs(std::fs::File::open(dir)?)?)
}

/// Returns the free bytes of the file system that a directory is on.
#[cfg(target_os = "linux")]
pub(super) fn free_bytes(dir: &Path) -> io::Result<u64> {
    let found = rustix::fs::statvfs(dir)?;
    Ok(found.f_bavail.saturating_mul(found.f_frsize))
}

/// Creates a pipe, socket or device of the same kind as another.
#[cfg(target_os = "linux")]
pub(super) fn create_special(path: &Path, like: &Metadata) -> io::Result<()> {
    use rustix::fs::{CWD, FileType, Mode, mknodat};
    use std::os::unix::fs::MetadataExt;
    Ok(mknodat(CWD, path, FileType::from_raw_mode(like.mode()), Mode::empty(), like.rdev())?)
}

/// Sets the times of a path to those of another, without following a link.
#[cfg(target_os = "linux")]
pub(super) fn set_times(path: &Path, like: &Metadata) -> io::Result<()> {
    use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};
    use std::os::unix::fs::MetadataExt;
    let times = Timestamps {
        last_access: Timespec { tv_sec: like.atime(), tv_nsec: like.atime_nsec() },
        last_modification: Timespec { tv_sec: like.mtime(), tv_nsec: like.mtime_nsec() },
    };
    Ok(utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
}

/// Copies extended attributes, which include ACLs. The node's marks and SELinux's labels belong to
/// the place, and stay there.
#[cfg(target_os = "linux")]
pub(super) fn copy_attributes(from: &Path, to: &Path) -> io::Result<()> {
    use rustix::fs::{XattrFlags, lgetxattr, llistxattr, llistxattr_query, lsetxattr};
    use rustix::io::Errno;
    // The kernel's limit for both the list and a value.
    const MAX_BYTES: usize = 64 << 10;
    if matches!(llistxattr_query(from), Ok(0) | Err(Errno::NOTSUP)) {
        return Ok(());
    }
    let (mut names, mut value) = (vec![0_u8; MAX_BYTES], vec![0_u8; MAX_BYTES]);
    let length = llistxattr(from, names.as_mut_slice())?;
    for name in names[..length].split(|byte| *byte == 0) {
        if name.is_empty() || name.starts_with(b"trusted.") || name == b"security.selinux" {
            continue;
        }
        let copied = lgetxattr(from, name, value.as_mut_slice())
            .and_then(|length| lsetxattr(to, name, &value[..length], XattrFlags::empty()));
        match copied {
            Ok(()) | Err(Errno::NODATA | Errno::NOTSUP) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn sync(_: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn free_bytes(_: &Path) -> io::Result<u64> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn create_special(_: &Path, _: &Metadata) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn set_times(_: &Path, _: &Metadata) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

#[cfg(not(target_os = "linux"))]
pub(super) fn copy_attributes(_: &Path, _: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
