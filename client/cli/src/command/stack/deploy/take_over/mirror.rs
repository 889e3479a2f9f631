//! Makes one directory equal to another, with owners, modes, times, links and extended attributes.

use crate::command::stack::deploy::take_over::system;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::{self, DirBuilder, File, Metadata, OpenOptions};
use std::io;
use std::io::Read;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, lchown, symlink};
use std::path::{Path, PathBuf};

/// The coarsest timestamps of a file system, in seconds: those of FAT.
const COARSEST_SECONDS: i64 = 2;

/// The name of a file until its copy is complete, so that a kill leaves no half of one in its place.
const INCOMPLETE: &str = ".weft-incomplete";

/// When the kernel has last changed a file. Unlike the modification time, no program can set it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChangeTime {
    seconds: i64,
    nanos: i64,
}

impl ChangeTime {
    pub(super) fn of(meta: &Metadata) -> Self {
        ChangeTime { seconds: meta.ctime(), nanos: meta.ctime_nsec() }
    }

    fn of_content(meta: &Metadata) -> Self {
        ChangeTime { seconds: meta.mtime(), nanos: meta.mtime_nsec() }
    }
}

/// What a directory holds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Summary {
    pub(super) entries: u64,
    pub(super) bytes: u64,
    last_change: Option<ChangeTime>,
    /// The latest modification time of a file.
    last_write: Option<ChangeTime>,
}

impl Summary {
    /// Reads a directory, which may be missing or in use.
    pub(super) fn of(root: &Path) -> io::Result<Self> {
        let Some(meta) = existing(fs::metadata(root))? else { return Ok(Summary::default()) };
        // A node marks the directory of a volume, which is no change of its entries.
        let own = ChangeTime::of_content(&meta);
        let mut summary = Summary { last_change: Some(own), ..Summary::default() };
        let mut pending = vec![root.to_owned()];
        while let Some(dir) = pending.pop() {
            for name in existing(names(&dir))?.unwrap_or_default() {
                let path = dir.join(name);
                let Some(meta) = existing(fs::symlink_metadata(&path))? else { continue };
                summary.entries += 1;
                summary.bytes = summary.bytes.saturating_add(meta.len());
                summary.last_change = summary.last_change.max(Some(ChangeTime::of(&meta)));
                if !meta.is_dir() && !path.ends_with(INCOMPLETE) {
                    let written = ChangeTime::of_content(&meta);
                    summary.last_write = summary.last_write.max(Some(written));
                }
                pending.extend(meta.is_dir().then_some(path));
            }
        }
        Ok(summary)
    }

    pub(super) fn has_changed_after(&self, time: ChangeTime) -> bool {
        self.last_change > Some(time)
    }

    /// Copies do not count, since they have the times of their originals.
    pub(super) fn was_written_after(&self, time: ChangeTime) -> bool {
        self.last_write > Some(time)
    }
}

/// Copies a directory that is being written to. Only a later [`mirror`] makes the copy right.
pub(super) fn copy_ahead(from: &Path, to: &Path) -> io::Result<()> {
    // A write to mapped memory changes the times of its file only if the page was on disk.
    system::sync(from)?;
    Mirror { equal_at: None, is_written: true, links: BTreeMap::new() }.run(from, to)
}

/// Makes `to` equal to `from`, on disk. Files that have not changed since `equal_at` are not copied
/// again.
pub(super) fn mirror(from: &Path, to: &Path, equal_at: Option<ChangeTime>) -> io::Result<()> {
    let equal_at = equal_at.map(|it| ChangeTime { seconds: it.seconds - COARSEST_SECONDS, ..it });
    Mirror { equal_at, is_written: false, links: BTreeMap::new() }.run(from, to)
}

struct Mirror {
    equal_at: Option<ChangeTime>,
    /// Entries may vanish.
    is_written: bool,
    /// The first copy of each file that has several names, by device and inode.
    links: BTreeMap<(u64, u64), PathBuf>,
}

impl Mirror {
    fn run(mut self, from: &Path, to: &Path) -> io::Result<()> {
        self.directory(from, to, &fs::metadata(from)?)?;
        system::sync(to)
    }

    fn directory(&mut self, from: &Path, to: &Path, meta: &Metadata) -> io::Result<()> {
        let wanted = names(from)?;
        for name in names(to)?.difference(&wanted) {
            remove(&to.join(name))?;
        }
        for name in &wanted {
            match self.entry(&from.join(name), &to.join(name)) {
                Err(error) if self.is_written && error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => {
                    let text = format!("{}: {error}", name.display());
                    return Err(io::Error::new(error.kind(), text));
                }
                Ok(()) => {}
            }
        }
        copy_metadata(from, to, meta)
    }

    fn entry(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        let meta = fs::symlink_metadata(from)?;
        let old = existing(fs::symlink_metadata(to))?;
        if meta.is_dir() {
            if !old.is_some_and(|old| old.is_dir()) {
                remove(to)?;
                DirBuilder::new().mode(0o700).create(to)?;
            }
            return self.directory(from, to, &meta);
        }
        let inode = (meta.dev(), meta.ino());
        let first = self.links.get(&inode).filter(|_| meta.nlink() > 1).cloned();
        if first.is_none() && meta.nlink() > 1 {
            self.links.insert(inode, to.to_owned());
        }
        if old.as_ref().is_some_and(|old| self.is_current(old, &meta)) {
            return Ok(());
        }
        if let Some(first) = first {
            remove(to)?;
            return fs::hard_link(first, to);
        }
        let incomplete = to.with_file_name(INCOMPLETE);
        remove(&incomplete)?;
        create(from, &incomplete, &meta)?;
        copy_metadata(from, &incomplete, &meta)?;
        if old.is_some_and(|old| old.is_dir()) {
            remove(to)?;
        }
        fs::rename(incomplete, to)
    }

    /// The change time alone would miss a file whose directory has taken the name of another.
    fn is_current(&self, copy: &Metadata, meta: &Metadata) -> bool {
        let outline = |it: &Metadata| (it.mode(), it.len(), it.mtime(), it.mtime_nsec());
        self.equal_at.is_some_and(|time| ChangeTime::of(meta) < time)
            && outline(copy) == outline(meta)
    }
}

fn create(from: &Path, to: &Path, meta: &Metadata) -> io::Result<()> {
    if meta.is_symlink() {
        return symlink(fs::read_link(from)?, to);
    }
    if !meta.is_file() {
        return system::create_special(to, meta);
    }
    let original = File::open(from)?;
    // A running container may have put a link in its place.
    if original.metadata()?.ino() != meta.ino() {
        return Err(io::ErrorKind::NotFound.into());
    }
    let mut copy = OpenOptions::new().write(true).create_new(true).mode(0o600).open(to)?;
    io::copy(&mut original.take(meta.len()), &mut copy)?;
    Ok(())
}

fn copy_metadata(from: &Path, to: &Path, meta: &Metadata) -> io::Result<()> {
    // First, since it clears capabilities and the setuid bit.
    lchown(to, Some(meta.uid()), Some(meta.gid()))?;
    system::copy_attributes(from, to)?;
    if !meta.is_symlink() {
        fs::set_permissions(to, meta.permissions())?;
    }
    system::set_times(to, meta)
}

fn names(dir: &Path) -> io::Result<BTreeSet<OsString>> {
    fs::read_dir(dir)?.map(|entry| entry.map(|entry| entry.file_name())).collect()
}

fn remove(path: &Path) -> io::Result<()> {
    match existing(fs::symlink_metadata(path))? {
        Some(meta) if meta.is_dir() => fs::remove_dir_all(path),
        Some(_) => fs::remove_file(path),
        None => Ok(()),
    }
}

/// Turns the error for a missing file into `None`.
pub(super) fn existing<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;
    use std::fs::Permissions;
    use std::os::unix::fs::{FileTypeExt, PermissionsExt};
    use std::os::unix::net::UnixListener;
    use tempfile::TempDir;

    fn directories() -> (TempDir, PathBuf, PathBuf) {
        let dir = tempfile::tempdir().unwrap();
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        fs::create_dir_all(from.join("deep")).unwrap();
        fs::create_dir(&to).unwrap();
        fs::write(from.join("deep/a"), "one").unwrap();
        (dir, from, to)
    }

    #[test]
    fn a_copy_has_the_modes_times_links_and_sockets_of_its_original() {
        let (_dir, from, to) = directories();
        fs::hard_link(from.join("deep/a"), from.join("twin")).unwrap();
        symlink("/nowhere", from.join("link")).unwrap();
        UnixListener::bind(from.join("socket")).unwrap();
        fs::set_permissions(from.join("deep/a"), Permissions::from_mode(0o640)).unwrap();
        fs::set_permissions(&from, Permissions::from_mode(0o710)).unwrap();
        mirror(&from, &to, None).unwrap();

        let meta = |root: &Path, name: &str| fs::symlink_metadata(root.join(name)).unwrap();
        let facts = |it: Metadata| (it.mode(), it.uid(), it.gid(), it.modified().unwrap());
        for name in ["", "deep", "deep/a", "twin", "link", "socket"] {
            assert_eq!(facts(meta(&to, name)), facts(meta(&from, name)), "{name}");
        }
        assert_eq!(fs::read_to_string(to.join("twin")).unwrap(), "one");
        assert_eq!(meta(&to, "twin").ino(), meta(&to, "deep/a").ino());
        assert!(meta(&to, "socket").file_type().is_socket());
    }

    #[test]
    fn the_second_pass_has_all_changes_even_one_that_keeps_size_and_time() {
        let (_dir, from, to) = directories();
        fs::write(from.join("gone"), "x").unwrap();
        fs::write(from.join("becomes-directory"), "x").unwrap();
        let began = ChangeTime::of(&fs::metadata(&from).unwrap());
        copy_ahead(&from, &to).unwrap();

        let file = from.join("deep/a");
        let before = fs::metadata(&file).unwrap();
        fs::write(&file, "two").unwrap();
        system::set_times(&file, &before).unwrap();
        fs::remove_file(from.join("gone")).unwrap();
        fs::remove_file(from.join("becomes-directory")).unwrap();
        fs::create_dir(from.join("becomes-directory")).unwrap();
        mirror(&from, &to, Some(began)).unwrap();

        assert_eq!(fs::read_to_string(to.join("deep/a")).unwrap(), "two");
        assert!(to.join("becomes-directory").is_dir() && !to.join("gone").exists());
    }

    #[test]
    fn a_link_in_the_copy_is_replaced_and_not_followed() {
        let (dir, from, to) = directories();
        let outside = dir.path().join("outside");
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("kept"), "x").unwrap();
        symlink(&outside, to.join("deep")).unwrap();
        mirror(&from, &to, None).unwrap();
        assert!(outside.join("kept").exists() && !outside.join("a").exists());
    }

    #[test]
    fn a_missing_original_empties_nothing() {
        let (dir, from, _) = directories();
        assert!(mirror(&dir.path().join("missing"), &from, None).is_err());
        assert!(from.join("deep/a").exists());
    }
}
