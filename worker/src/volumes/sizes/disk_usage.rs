//! Adds up the space that a directory tree takes, as `du -sx` does. Blocks.
//!
//! Tasks decide what the tree looks like. So no path grows with its depth, and neither do the stack and
//! the number of open files.

use rustix::fs::{
    AtFlags, Dir, FileType, Mode, OFlags, ResolveFlags, Statx, StatxAttributes, StatxFlags,
    openat2, statx,
};
use rustix::io::Errno;
use std::collections::{HashSet, VecDeque};
use std::ffi::CStr;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::path::Path;

/// The unit of `stx_blocks`, in bytes (statx(2)).
const BLOCK: u64 = 512;
/// Number of directories that stay open. Those further up are opened again on the way back.
const MAX_OPEN: usize = 32;
/// Number of files with several links that are remembered, in about 9 MiB.
const MAX_LINKED: usize = 500_000;

/// A directory above the one that is being read.
#[derive(Debug)]
struct Parent {
    inode: u64,
    /// Where reading continues.
    offset: i64,
}

/// Adds up files, and counts those with several links once.
#[derive(Debug, Default)]
struct Sum {
    bytes: u64,
    linked: HashSet<u64>,
}

impl Sum {
    fn add(&mut self, file: &Statx) {
        let bytes = file.stx_blocks.saturating_mul(BLOCK);
        let is_directory = FileType::from_raw_mode(file.stx_mode.into()) == FileType::Directory;
        let share = if is_directory || file.stx_nlink < 2 {
            bytes
        } else if self.linked.contains(&file.stx_ino) {
            0
        } else if self.linked.len() < MAX_LINKED {
            self.linked.insert(file.stx_ino);
            bytes
        } else {
            // The same sum, unless some of its links are outside of the tree.
            bytes / u64::from(file.stx_nlink)
        };
        self.bytes = self.bytes.saturating_add(share);
    }
}

/// Returns the bytes that a directory or a file takes. `pace` is called before each entry, and may wait
/// or end the walk with an error.
pub(super) fn disk_usage(path: &Path, mut pace: impl FnMut() -> io::Result<()>) -> io::Result<u64> {
    let root = rustix::fs::open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())?;
    let top = stat(root.as_fd(), c"")?;
    let mut sum = Sum::default();
    sum.add(&top);
    let (mut dir, mut inode) = match open(root.as_fd(), c".") {
        Err(Errno::NOTDIR) => return Ok(sum.bytes),
        opened => (Dir::new(opened?)?, top.stx_ino),
    };
    let mut parents: Vec<Parent> = Vec::new();
    let mut open_parents: VecDeque<Dir> = VecDeque::new();
    loop {
        pace()?;
        let Some(entry) = dir.read().transpose()? else {
            let Some(parent) = parents.pop() else { return Ok(sum.bytes) };
            dir = match open_parents.pop_back() {
                Some(open) => open,
                None => reopen(&dir, &parent)?,
            };
            inode = parent.inode;
            continue;
        };
        let name = entry.file_name();
        if name == c"." || name == c".." {
            continue;
        }
        let Some((found, opened)) = look_at(dir.fd()?, name, entry.file_type())? else { continue };
        let Some(opened) = opened else {
            sum.add(&found);
            continue;
        };
        // A subvolume of Btrfs is no mount, but has inode numbers of its own.
        if (found.stx_dev_major, found.stx_dev_minor) != (top.stx_dev_major, top.stx_dev_minor) {
            continue;
        }
        sum.add(&found);
        parents.push(Parent { inode, offset: entry.offset() });
        open_parents.push_back(std::mem::replace(&mut dir, Dir::new(opened)?));
        inode = found.stx_ino;
        if open_parents.len() > MAX_OPEN {
            open_parents.pop_front();
        }
    }
}

/// Inspects an entry, and opens it if it is a directory; `None` if it is gone, or a mount.
fn look_at(
    dir: BorrowedFd<'_>,
    name: &CStr,
    kind: FileType,
) -> io::Result<Option<(Statx, Option<OwnedFd>)>> {
    if matches!(kind, FileType::Directory | FileType::Unknown) {
        match open(dir, name) {
            Ok(opened) => return Ok(Some((stat(opened.as_fd(), c"")?, Some(opened)))),
            Err(Errno::NOENT | Errno::XDEV) => return Ok(None),
            Err(Errno::NOTDIR | Errno::LOOP) => {}
            Err(errno) => return Err(errno.into()),
        }
    }
    match stat(dir, name) {
        Ok(found) if found.stx_attributes.contains(StatxAttributes::MOUNT_ROOT) => Ok(None),
        Ok(found) => Ok(Some((found, None))),
        Err(Errno::NOENT) => Ok(None),
        Err(errno) => Err(errno.into()),
    }
}

/// Opens the parent of a directory again, at the entry after it.
fn reopen(child: &Dir, parent: &Parent) -> io::Result<Dir> {
    let opened = open(child.fd()?, c"..")?;
    if stat(opened.as_fd(), c"")?.stx_ino != parent.inode {
        return Err(io::Error::other("a directory was moved meanwhile"));
    }
    let mut dir = Dir::new(opened)?;
    dir.seek(parent.offset)?;
    Ok(dir)
}

/// Opens a directory. It stops in front of a mount, whose server may be away.
fn open(dir: BorrowedFd<'_>, name: &CStr) -> Result<OwnedFd, Errno> {
    let flags = OFlags::DIRECTORY | OFlags::CLOEXEC | OFlags::NOATIME;
    openat2(dir, name, flags, Mode::empty(), ResolveFlags::NO_SYMLINKS | ResolveFlags::NO_XDEV)
}

/// Inspects an entry, or with an empty name the file itself, without asking any server.
fn stat(dir: BorrowedFd<'_>, name: &CStr) -> Result<Statx, Errno> {
    let flags = AtFlags::EMPTY_PATH
        | AtFlags::SYMLINK_NOFOLLOW
        | AtFlags::NO_AUTOMOUNT
        | AtFlags::STATX_DONT_SYNC;
    let wanted = StatxFlags::TYPE | StatxFlags::NLINK | StatxFlags::INO | StatxFlags::BLOCKS;
    statx(dir, name, flags, wanted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::{self, File};
    use std::io::Write;
    use std::os::unix::fs::symlink;
    use std::process::Command;

    fn du(path: &Path) -> u64 {
        let output = Command::new("du").args(["-sx", "-B1"]).arg(path).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        text.split_whitespace().next().unwrap().parse().unwrap()
    }

    fn measured(path: &Path) -> u64 {
        disk_usage(path, || Ok(())).unwrap()
    }

    #[test]
    fn holes_second_links_and_the_targets_of_symlinks_take_no_space() {
        let (dir, outside) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let path = |name: &str| dir.path().join(name);
        fs::write(outside.path().join("large"), vec![1; 1 << 20]).unwrap();
        fs::create_dir(path("sub")).unwrap();
        fs::write(path("rows"), vec![1; 300_000]).unwrap();
        fs::hard_link(path("rows"), path("sub/rows")).unwrap();
        File::create(path("sparse")).unwrap().set_len(1 << 30).unwrap();
        symlink(outside.path(), path("link")).unwrap();
        symlink(".", path("loop")).unwrap();
        assert_eq!(measured(dir.path()), du(dir.path()));
        assert!(measured(dir.path()) < 600_000);
        assert_eq!(measured(&path("rows")), du(&path("rows")), "a bind mount of a file");
    }

    #[test]
    fn a_tree_that_is_deeper_than_any_path_is_counted_completely() {
        let dir = tempfile::tempdir().unwrap();
        let mut level = OwnedFd::from(File::open(dir.path()).unwrap());
        for depth in 0..4 * MAX_OPEN {
            let name = "d".repeat(100);
            rustix::fs::mkdirat(&level, &name, Mode::RWXU).unwrap();
            // Some are listed before the directory, and some after it.
            for file in [format!("a{depth}"), format!("z{depth}")] {
                let flags = OFlags::CREATE | OFlags::WRONLY;
                let file = rustix::fs::openat(&level, &file, flags, Mode::RWXU).unwrap();
                File::from(file).write_all(&[1; 5000]).unwrap();
            }
            level = rustix::fs::openat(&level, &name, OFlags::DIRECTORY, Mode::empty()).unwrap();
        }
        assert_eq!(measured(dir.path()), du(dir.path()));
    }

    #[test]
    fn a_walk_that_is_stopped_or_finds_nothing_has_no_result() {
        let dir = tempfile::tempdir().unwrap();
        assert!(disk_usage(dir.path(), || Err(io::ErrorKind::Interrupted.into())).is_err());
        assert!(disk_usage(&dir.path().join("gone"), || Ok(())).is_err());
    }
}
