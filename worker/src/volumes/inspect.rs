//! Looks at a volume's directory or a bind mount's source on disk. Blocks, on a network file system
//! possibly for ever.

use rustix::fs::{XattrFlags, getxattr, lremovexattr, setxattr, statfs};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::fs::{DirEntry, File, Metadata};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::{fs, io};
use weft_proto::object::DataId;
use weft_proto::time::Timestamp;
use weft_runtime::engine::has_only_deployed_files;

/// Extended attribute of a volume's directory with its [`DataId`]. A file would keep `initdb` from
/// using the directory, and containers can neither see nor change the namespace `trusted`.
const ID_ATTRIBUTE: &str = "trusted.weft.data";

/// Maximum number of entries that one inspection reads: about 50 ms with a warm cache.
const MAX_ENTRIES: usize = 20_000;

/// Magic numbers of file systems that several machines share (statfs(2)): NFS, SMB, CIFS, SMB2,
/// Ceph, FUSE (GlusterFS, SSHFS, JuiceFS, virtiofs), 9P, Lustre, OCFS2, GFS2, BeeGFS, GPFS and AFS.
const SHARED: [u32; 13] = [
    0x6969,
    0x517b,
    0xff53_4d42,
    0xfe53_4d42,
    0x00c3_6400,
    0x6573_5546,
    0x0102_1997,
    0x0bd0_0bd0,
    0x7461_636f,
    0x0116_1970,
    0x1983_0326,
    0x4750_4653,
    0x6b41_4653,
];

/// Magic numbers of tmpfs and ramfs.
const IN_MEMORY: [u32; 2] = [0x0102_1994, 0x8584_58f6];

/// Changes whenever a file in a directory tree is created, written or removed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Fingerprint(pub(super) u64);

/// What is at a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    Absent,
    /// A socket, a device or a pipe.
    Special,
    /// On a network file system.
    Shared,
    /// It exists, but cannot be read.
    Opaque,
    Local(Files),
}

/// A directory or a file on the node's own disks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Files {
    pub(super) empty: bool,
    /// It does not survive a reboot.
    pub(super) in_memory: bool,
    /// When an entry was last added to it or removed; for a file, when it was written.
    pub(super) touched: Timestamp,
    pub(super) id: Option<DataId>,
    /// `None` if it was not asked for, or there are too many files.
    pub(super) fingerprint: Option<Fingerprint>,
    /// The latest modification; `None` if it was not asked for.
    pub(super) modified: Option<Timestamp>,
}

/// What to find out about a path.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Query {
    /// It is a volume. Those are the node's own, whatever file system the engine is on.
    pub(super) volume: bool,
    /// Reads the whole tree, for its fingerprint and its latest modification.
    pub(super) walk: bool,
    /// Gives it this ID unless it has one.
    pub(super) mark: Option<DataId>,
    /// An ID that it does not keep if it is empty.
    pub(super) former: Option<DataId>,
}

pub(super) fn inspect(path: &Path, query: Query) -> Found {
    match try_inspect(path, query) {
        Ok(found) => found,
        Err(error) if error.kind() == io::ErrorKind::NotFound => Found::Absent,
        Err(_) => Found::Opaque,
    }
}

fn try_inspect(path: &Path, query: Query) -> io::Result<Found> {
    let root = fs::metadata(path)?;
    if !root.is_dir() && !root.is_file() {
        return Ok(Found::Special);
    }
    // The field is signed on some architectures, and the numbers have 32 bits.
    let kind = u32::try_from(i128::from(statfs(path)?.f_type) & 0xffff_ffff).unwrap_or_default();
    if !query.volume && SHARED.contains(&kind) {
        return Ok(Found::Shared);
    }
    let mut files = Files {
        empty: if root.is_dir() {
            entries(path)?.next().is_none() || query.volume && has_only_deployed_files(path)
        } else {
            root.len() == 0
        },
        touched: root.modified()?.into(),
        in_memory: !query.volume && IN_MEMORY.contains(&kind),
        ..Files::default()
    };
    if query.volume {
        let own = read_id(path).filter(|id| !files.empty || Some(*id) != query.former);
        files.id = own.or_else(|| write_id(path, query.mark?));
    }
    if query.walk {
        (files.fingerprint, files.modified) = walk(path, &root);
    }
    Ok(Found::Local(files))
}

/// Lists the entries of a directory that can hold data.
fn entries(dir: &Path) -> io::Result<impl Iterator<Item = DirEntry>> {
    Ok(fs::read_dir(dir)?.filter_map(Result::ok).filter(|entry| {
        let kind = entry.file_type();
        let stores = kind.is_ok_and(|kind| kind.is_file() || kind.is_dir() || kind.is_symlink());
        // Every new ext4 file system has it.
        stores && entry.file_name() != "lost+found"
    }))
}

/// Reads a tree without following links, and without entering other file systems.
fn walk(path: &Path, root: &Metadata) -> (Option<Fingerprint>, Option<Timestamp>) {
    let mut pending = vec![(path.to_owned(), root.clone())];
    let (mut sum, mut modified, mut left) = (0_u64, None, MAX_ENTRIES);
    while let Some((path, meta)) = pending.pop() {
        let mut hash = crc32c::crc32c(path.as_os_str().as_bytes());
        if meta.is_dir() {
            let children =
                entries(&path).into_iter().flatten().filter(|_| meta.dev() == root.dev());
            for child in children {
                let Some(rest) = left.checked_sub(1) else { return (None, modified) };
                left = rest;
                pending.extend(child.metadata().map(|meta| (child.path(), meta)));
            }
        } else {
            // Programs can set a file's mtime, but not its ctime.
            for number in [meta.ctime(), meta.ctime_nsec(), meta.len().cast_signed()] {
                hash = crc32c::crc32c_append(hash, &number.to_le_bytes());
            }
            modified = modified.max(meta.modified().ok().map(Timestamp::from));
        }
        sum = sum.wrapping_add(hash.into());
    }
    (Some(Fingerprint(sum)), modified)
}

/// Returns the ID of the data in a directory.
pub(crate) fn read_id(path: &Path) -> Option<DataId> {
    let mut text = [0; 16];
    let length = getxattr(path, ID_ATTRIBUTE, &mut text).ok()?;
    let text = std::str::from_utf8(text.get(..length)?).ok()?;
    u64::from_str_radix(text, 16).ok().map(DataId)
}

/// Returns `None` on a file system without extended attributes.
fn write_id(path: &Path, id: DataId) -> Option<DataId> {
    let text = format!("{:016x}", id.0);
    setxattr(path, ID_ATTRIBUTE, text.as_bytes(), XattrFlags::empty()).ok()?;
    // If a power failure took it back, the volume would pass for another one.
    File::open(path).and_then(|dir| dir.sync_all()).ok()?;
    Some(id)
}

/// Makes the files in a directory other data than they were, durably. They may have no ID, as on a
/// file system without extended attributes.
pub(crate) fn remove_id(path: &Path) -> io::Result<()> {
    match lremovexattr(path, ID_ATTRIBUTE) {
        Ok(()) => File::open(path)?.sync_all(),
        Err(Errno::NODATA | Errno::NOTSUP) => Ok(()),
        Err(errno) => Err(io::Error::other(format!(
            "cannot remove the attribute {ID_ATTRIBUTE} from {}: {errno}",
            path.display()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::net::UnixListener;

    fn files(path: &Path, mark: Option<u64>) -> Files {
        let mark = mark.map(DataId);
        let found = inspect(path, Query { volume: true, walk: true, mark, former: None });
        let Found::Local(files) = found else { panic!("{found:?}") };
        files
    }

    #[test]
    fn restored_data_loses_its_id_and_need_not_have_one() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(files(dir.path(), Some(1)).id, Some(DataId(1)));
        remove_id(dir.path()).unwrap();
        assert_eq!(read_id(dir.path()), None);
        remove_id(dir.path()).unwrap();
        assert!(remove_id(&dir.path().join("gone")).is_err());
    }

    #[test]
    fn a_volume_that_starts_over_gets_another_id_unless_it_has_files() {
        let dir = tempfile::tempdir().unwrap();
        files(dir.path(), Some(1));
        let (mark, former) = (Some(DataId(2)), Some(DataId(1)));
        let start_over = || inspect(dir.path(), Query { volume: true, walk: false, mark, former });
        fs::write(dir.path().join("file"), "data").unwrap();
        start_over();
        assert_eq!(read_id(dir.path()), former);
        fs::remove_file(dir.path().join("file")).unwrap();
        start_over();
        assert_eq!(read_id(dir.path()), mark);
    }

    #[test]
    fn sockets_and_what_mkfs_creates_are_not_data() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("lost+found")).unwrap();
        let _socket = UnixListener::bind(dir.path().join("php")).unwrap();
        assert!(files(dir.path(), None).empty);
        assert_eq!(inspect(&dir.path().join("php"), Query::default()), Found::Special);
        assert_eq!(inspect(&dir.path().join("none"), Query::default()), Found::Absent);
        fs::write(dir.path().join(".hidden"), "").unwrap();
        assert!(!files(dir.path(), None).empty);
    }

    #[test]
    fn the_fingerprint_changes_with_a_file_deep_in_the_tree_and_not_with_the_id() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("a/b")).unwrap();
        fs::write(dir.path().join("a/b/rows"), "1").unwrap();
        let before = files(dir.path(), None).fingerprint;
        assert_eq!(files(dir.path(), Some(7)).fingerprint, before);
        fs::write(dir.path().join("a/b/rows"), "12").unwrap();
        assert_ne!(files(dir.path(), None).fingerprint, before);
    }

    #[test]
    fn a_volume_keeps_its_first_id() {
        let dir = tempfile::tempdir().unwrap();
        assert_eq!(files(dir.path(), None).id, None);
        assert_eq!(files(dir.path(), Some(7)).id, Some(DataId(7)));
        assert_eq!(files(dir.path(), Some(8)).id, Some(DataId(7)));
    }
}
