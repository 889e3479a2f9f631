//! Walks a tree in the order of its keys. Every step opens one name in a directory that is already
//! open, so a task that swaps a directory for a link cannot lead the walk anywhere else.

use crate::stream::{Key, Kind, Meta, Xattr, failed};
use rustix::fs::{self, AtFlags, Dir, FileType, Mode, OFlags, Stat};
use rustix::io::Errno;
use std::collections::HashMap;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::Path;

/// Maximum depth of directories. Each level holds a descriptor and a part of the stack.
pub(crate) const MAX_DEPTH: usize = 256;
/// Labels that belong to the machine.
const LOCAL_XATTRS: [&[u8]; 3] = [b"security.selinux", b"security.ima", b"security.evm"];
const NANOS: i64 = 1_000_000_000;

pub(crate) const DIRECTORY: OFlags =
    OFlags::RDONLY.union(OFlags::DIRECTORY).union(OFlags::NOFOLLOW).union(OFlags::CLOEXEC);

/// Something other than a directory.
pub(crate) struct Leaf<'a> {
    pub(crate) dir: &'a OwnedFd,
    pub(crate) name: &'a [u8],
    pub(crate) key: &'a [u8],
    pub(crate) stat: &'a Stat,
    /// Without extended attributes.
    pub(crate) meta: Meta,
}

pub(crate) trait Visitor {
    /// What `enter` passes to `leave`.
    type Open;

    /// `meta` has no extended attributes.
    fn enter(&mut self, key: &[u8], dir: &OwnedFd, meta: Meta) -> io::Result<Self::Open>;
    fn leave(&mut self, key: &[u8], open: Self::Open) -> io::Result<()>;
    /// Returns false if it has vanished.
    fn leaf(&mut self, leaf: Leaf<'_>) -> io::Result<bool>;
}

struct Walk<'a, V> {
    visitor: &'a mut V,
    key: Key,
    device: u64,
    /// The first key of each file with several names, by its inode.
    links: HashMap<u64, Key>,
}

/// Visits everything except sockets and devices.
pub(crate) fn walk(root: &Path, visitor: &mut impl Visitor) -> io::Result<()> {
    let dir = open_root(root)?;
    let device = fs::fstat(&dir)?.st_dev;
    Walk { visitor, key: Key::new(), device, links: HashMap::new() }.directory(&dir, 0)
}

pub(crate) fn open_root(root: &Path) -> io::Result<OwnedFd> {
    fs::open(root, DIRECTORY - OFlags::NOFOLLOW, Mode::empty()).map_err(|errno| {
        io::Error::new(errno.kind(), format!("cannot open {}: {errno}", root.display()))
    })
}

impl<V: Visitor> Walk<'_, V> {
    fn directory(&mut self, dir: &OwnedFd, depth: usize) -> io::Result<()> {
        let unreadable = |key: &[u8], error: io::Error| failed("read", key, error);
        let stat = fs::fstat(dir)?;
        if stat.st_dev != self.device {
            return Err(unreadable(&self.key, io::Error::other("it is another file system")));
        }
        if depth > MAX_DEPTH {
            let reason = format!("it is over {MAX_DEPTH} directories deep");
            return Err(unreadable(&self.key, io::Error::other(reason)));
        }
        let open = self.visitor.enter(&self.key, dir, meta_of(Kind::Directory, &stat))?;
        let (text, names) = sorted_names(dir).map_err(|error| unreadable(&self.key, error))?;
        let length = self.key.len();
        for (start, end) in names {
            let name = &text[start..end];
            self.key.push(0);
            self.key.extend(name);
            self.child(dir, name, depth)?;
            self.key.truncate(length);
        }
        self.visitor.leave(&self.key, open)
    }

    fn child(&mut self, dir: &OwnedFd, name: &[u8], depth: usize) -> io::Result<()> {
        let stat = fs::statat(dir, name, AtFlags::SYMLINK_NOFOLLOW);
        let Some(stat) = unless_gone(&self.key, stat)? else { return Ok(()) };
        let meta = match FileType::from_raw_mode(stat.st_mode) {
            FileType::Directory => {
                let child = fs::openat(dir, name, DIRECTORY, Mode::empty());
                let child = unless_gone(&self.key, child)?;
                return child.map_or(Ok(()), |child| self.directory(&child, depth + 1));
            }
            FileType::RegularFile => match self.links.get(&stat.st_ino) {
                Some(first) => {
                    Meta { kind: Kind::HardLink.into(), target: first.clone(), ..Meta::default() }
                }
                None => meta_of(Kind::File, &stat),
            },
            FileType::Symlink => {
                let target = fs::readlinkat(dir, name, Vec::new());
                let Some(target) = unless_gone(&self.key, target)? else { return Ok(()) };
                Meta { target: target.into_bytes(), mode: 0, ..meta_of(Kind::Symlink, &stat) }
            }
            FileType::Fifo => meta_of(Kind::Fifo, &stat),
            FileType::Socket
            | FileType::CharacterDevice
            | FileType::BlockDevice
            | FileType::Unknown => return Ok(()),
        };
        let has_links = meta.kind() == Kind::File && stat.st_nlink > 1;
        if self.visitor.leaf(Leaf { dir, name, key: &self.key, stat: &stat, meta })? && has_links {
            self.links.insert(stat.st_ino, self.key.clone());
        }
        Ok(())
    }
}

impl Leaf<'_> {
    /// Opens the regular file; `None` if the name now means something else.
    pub(crate) fn open(&self) -> io::Result<Option<File>> {
        // Opening a device that a task has put in its place could have an effect on the node.
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        let handle = fs::openat(self.dir, self.name, flags, Mode::empty());
        let Some(handle) = unless_gone(self.key, handle)? else { return Ok(None) };
        if FileType::from_raw_mode(fs::fstat(&handle)?.st_mode) != FileType::RegularFile {
            return Ok(None);
        }
        let path = format!("/proc/self/fd/{}", handle.as_raw_fd());
        let file =
            fs::open(path, OFlags::RDONLY | OFlags::NOATIME | OFlags::CLOEXEC, Mode::empty());
        Ok(Some(file.map_err(|errno| failed("read", self.key, errno))?.into()))
    }
}

/// Returns `None` if a name was removed or replaced since the directory was listed.
fn unless_gone<T>(key: &[u8], result: Result<T, Errno>) -> io::Result<Option<T>> {
    match result {
        Ok(found) => Ok(Some(found)),
        Err(Errno::NOENT | Errno::NOTDIR | Errno::LOOP | Errno::INVAL) => Ok(None),
        Err(errno) => Err(failed("read", key, errno)),
    }
}

/// Where a name starts and ends in a buffer.
type Span = (usize, usize);

/// Lists a directory. The names share one buffer, since there may be millions.
fn sorted_names(dir: &OwnedFd) -> io::Result<(Vec<u8>, Vec<Span>)> {
    let (mut text, mut names) = (Vec::new(), Vec::new());
    for entry in Dir::read_from(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_bytes();
        if !matches!(name, b"." | b"..") {
            names.push((text.len(), text.len() + name.len()));
            text.extend(name);
        }
    }
    names.sort_unstable_by_key(|(start, end)| &text[*start..*end]);
    // A name that is renamed during the listing may appear twice.
    names.dedup_by_key(|(start, end)| &text[*start..*end]);
    Ok((text, names))
}

fn meta_of(kind: Kind, stat: &Stat) -> Meta {
    Meta {
        kind: kind.into(),
        mode: stat.st_mode & 0o7777,
        uid: stat.st_uid,
        gid: stat.st_gid,
        mtime: stat.st_mtime,
        mtime_nanos: stat.st_mtime_nsec.cast_signed(),
        size: if kind == Kind::File { stat.st_size.cast_unsigned() } else { 0 },
        ..Meta::default()
    }
}

/// Returns the time of the last change, in nanoseconds. Programs cannot set it.
pub(crate) fn ctime(stat: &Stat) -> i64 {
    stat.st_ctime.saturating_mul(NANOS).saturating_add(stat.st_ctime_nsec.cast_signed())
}

/// Reads the extended attributes, which include ACLs and capabilities, by name.
pub(crate) fn xattrs(file: impl std::os::fd::AsFd) -> Result<Vec<Xattr>, Errno> {
    // The kernel's limit for both the list and a value.
    const MAX: usize = 64 << 10;
    // Most files have none. With an empty buffer, rustix would report that of every file.
    match fs::flistxattr(&file, &mut [0_u8; 1]) {
        Ok(0) | Err(Errno::NOTSUP) => return Ok(Vec::new()),
        Ok(_) | Err(Errno::RANGE) => {}
        Err(errno) => return Err(errno),
    }
    let (mut names, mut value) = (vec![0_u8; MAX], vec![0_u8; MAX]);
    let length = fs::flistxattr(&file, names.as_mut_slice())?;
    let mut found = Vec::new();
    for name in names[..length].split(|byte| *byte == 0) {
        if name.is_empty() || LOCAL_XATTRS.contains(&name) {
            continue;
        }
        match fs::fgetxattr(&file, name, value.as_mut_slice()) {
            Ok(length) => found.push(Xattr { name: name.into(), value: value[..length].into() }),
            Err(Errno::NODATA) => {}
            Err(errno) => return Err(errno),
        }
    }
    found.sort();
    Ok(found)
}
