//! Applies a pass to a copy. Applying the same pass again, as after a crash, has the same result.

use crate::free_space::Room;
use crate::stream::{Key, Kind, Meta, Op, Verb, failed, invalid};
use crate::walk::{DIRECTORY, MAX_DEPTH, open_root, xattrs};
use rustix::fs::{
    self, AtFlags, FallocateFlags, FileType, Gid, Mode, OFlags, Timespec, Timestamps, Uid,
    XattrFlags,
};
use rustix::io::Errno;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, Read};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::rc::Rc;

const WRITE: OFlags =
    OFlags::WRONLY.union(OFlags::NOFOLLOW).union(OFlags::NONBLOCK).union(OFlags::CLOEXEC);

/// Applies one pass to the directory `root`, which nothing else may change meanwhile.
///
/// # Errors
/// The stream is invalid or ends early, or the disk is too full or fails.
pub fn apply(input: &mut dyn Read, root: &Path) -> io::Result<()> {
    let mut copy = Copy { root: Rc::new(open_root(root)?), parent: None, file: None };
    let (mut room, mut data) = (Room::of(root), Vec::new());
    while let Some(op) = Op::read(input, &mut data)? {
        if matches!(op.verb(), Verb::Create | Verb::Write) {
            room.take(data.len())?;
        }
        copy.apply(&op, &data).map_err(|error| {
            let open = copy.file.as_ref().filter(|_| op.key.is_empty());
            failed("write", open.map_or(&op.key, |(key, _)| key), error)
        })?;
    }
    Ok(())
}

/// Returns once everything in a directory is on disk. One call is far cheaper than one for each
/// file.
///
/// # Errors
/// The disk failed.
pub fn sync(root: &Path) -> io::Result<()> {
    Ok(fs::syncfs(open_root(root)?)?)
}

struct Copy {
    root: Rc<OwnedFd>,
    /// The directory of the last operation, which is usually that of the next one.
    parent: Option<(Key, Rc<OwnedFd>)>,
    file: Option<(Key, File)>,
}

impl Copy {
    fn apply(&mut self, op: &Op, data: &[u8]) -> io::Result<()> {
        let meta = || op.meta.as_ref().ok_or_else(|| invalid("its metadata is missing"));
        match op.verb() {
            Verb::Remove => match self.locate(&op.key) {
                Ok((dir, name)) => remove(&dir, name),
                // Its directory was removed or replaced earlier in the pass.
                Err(error) if is_absent(&error) => Ok(()),
                Err(error) => Err(error),
            },
            Verb::Create => self.create(&op.key, meta()?),
            Verb::Open => {
                if self.file.as_ref().is_none_or(|(key, _)| *key != op.key) {
                    let (dir, name) = self.locate(&op.key)?;
                    let file = fs::openat(&*dir, name, WRITE, Mode::empty())?;
                    self.file = Some((op.key.clone(), file.into()));
                }
                self.open_file()?.set_len(op.offset)
            }
            Verb::Write => self.open_file()?.write_all_at(data, op.offset),
            Verb::Punch => punch(self.open_file()?, op.offset, op.end),
            Verb::SetMeta if meta()?.kind() == Kind::File => {
                set_meta(self.open_file()?, meta()?)?;
                self.file = None;
                Ok(())
            }
            Verb::SetMeta => set_meta(&*self.directory(&op.key)?, meta()?),
            Verb::End | Verb::Describe => Err(invalid("unexpected operation")),
        }
    }

    fn open_file(&self) -> io::Result<&File> {
        self.file.as_ref().map(|(_, file)| file).ok_or_else(|| invalid("no file is open"))
    }

    fn create(&mut self, key: &[u8], meta: &Meta) -> io::Result<()> {
        let first = (meta.kind() == Kind::HardLink).then(|| self.locate(&meta.target));
        let (first, (dir, name)) = (first.transpose()?, self.locate(key)?);
        remove(&dir, name)?;
        let private = Mode::RWXU;
        match meta.kind() {
            Kind::Directory => return Ok(fs::mkdirat(&*dir, name, private)?),
            Kind::File => {
                let file = fs::openat(&*dir, name, WRITE | OFlags::CREATE | OFlags::EXCL, private)?;
                self.file = Some((key.to_vec(), file.into()));
                return Ok(());
            }
            Kind::HardLink => {
                let (first_dir, first) = first.ok_or_else(|| invalid("it has no first name"))?;
                return Ok(fs::linkat(&*first_dir, first, &*dir, name, AtFlags::empty())?);
            }
            Kind::Symlink => fs::symlinkat(meta.target.as_slice(), &*dir, name)?,
            Kind::Fifo => fs::mknodat(&*dir, name, FileType::Fifo, private, 0)?,
        }
        let (uid, gid) = owner(meta);
        fs::chownat(&*dir, name, uid, gid, AtFlags::SYMLINK_NOFOLLOW)?;
        if meta.kind() == Kind::Fifo {
            fs::chmodat(&*dir, name, Mode::from_raw_mode(meta.mode), AtFlags::empty())?;
        }
        Ok(fs::utimensat(&*dir, name, &times(meta), AtFlags::SYMLINK_NOFOLLOW)?)
    }

    /// Returns the directory that has a key, and its name there.
    fn locate<'a>(&mut self, key: &'a [u8]) -> io::Result<(Rc<OwnedFd>, &'a [u8])> {
        let last =
            key.iter().rposition(|byte| *byte == 0).ok_or_else(|| invalid("invalid path"))?;
        Ok((self.directory(&key[..last])?, checked(&key[last + 1..])?))
    }

    fn directory(&mut self, key: &[u8]) -> io::Result<Rc<OwnedFd>> {
        if let Some((_, dir)) = self.parent.as_ref().filter(|(known, _)| known == key) {
            return Ok(Rc::clone(dir));
        }
        let mut dir = Rc::clone(&self.root);
        for (depth, name) in key.split(|byte| *byte == 0).enumerate().skip(1) {
            if depth > MAX_DEPTH {
                return Err(invalid("it is too deep"));
            }
            dir = Rc::new(fs::openat(&*dir, checked(name)?, DIRECTORY, Mode::empty())?);
        }
        self.parent = Some((key.to_vec(), Rc::clone(&dir)));
        Ok(dir)
    }
}

fn checked(name: &[u8]) -> io::Result<&[u8]> {
    let leaves = matches!(name, b"" | b"." | b"..") || name.contains(&b'/');
    if leaves { Err(invalid("invalid path")) } else { Ok(name) }
}

fn is_absent(error: &io::Error) -> bool {
    matches!(Errno::from_io_error(error), Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP))
}

fn remove(dir: &OwnedFd, name: &[u8]) -> io::Result<()> {
    match fs::unlinkat(dir, name, AtFlags::empty()) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        // This follows no links below the path.
        Err(Errno::ISDIR) => std::fs::remove_dir_all(
            Path::new(&format!("/proc/self/fd/{}", dir.as_raw_fd())).join(OsStr::from_bytes(name)),
        ),
        Err(errno) => Err(errno.into()),
    }
}

fn punch(file: &File, start: u64, end: u64) -> io::Result<()> {
    let length = end.saturating_sub(start).min(crate::blocks::CHUNK);
    match fs::fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, start, length)
    {
        Err(Errno::NOTSUP) => {
            file.write_all_at(&vec![0; usize::try_from(length).unwrap_or_default()], start)
        }
        punched => Ok(punched?),
    }
}

/// The owner comes first, because changing it clears the set-user-ID bit and capabilities.
fn set_meta(file: impl AsFd, meta: &Meta) -> io::Result<()> {
    let (uid, gid) = owner(meta);
    fs::fchown(&file, uid, gid)?;
    // A new file inherits the default ACL of its directory.
    let present = xattrs(&file)?;
    for other in present.iter().filter(|xattr| !meta.xattrs.contains(xattr)) {
        fs::fremovexattr(&file, other.name.as_slice())?;
    }
    for xattr in meta.xattrs.iter().filter(|xattr| !present.contains(xattr)) {
        fs::fsetxattr(&file, xattr.name.as_slice(), &xattr.value, XattrFlags::empty()).map_err(
            |errno| {
                let name = String::from_utf8_lossy(&xattr.name);
                io::Error::other(format!("the file system rejects its attribute {name}: {errno}"))
            },
        )?;
    }
    fs::fchmod(&file, Mode::from_raw_mode(meta.mode))?;
    Ok(fs::futimens(&file, &times(meta))?)
}

fn owner(meta: &Meta) -> (Option<Uid>, Option<Gid>) {
    let valid = |id: u32| Some(id).filter(|id| *id != u32::MAX);
    (valid(meta.uid).map(Uid::from_raw), valid(meta.gid).map(Gid::from_raw))
}

fn times(meta: &Meta) -> Timestamps {
    let time = Timespec { tv_sec: meta.mtime, tv_nsec: meta.mtime_nanos };
    Timestamps { last_access: time, last_modification: time }
}
