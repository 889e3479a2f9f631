//! Replaces files atomically and durably (write, fsync, rename), so that a crash or power failure
//! leaves the old or the new content.

use std::fs::{File, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

/// Replaces the content of a file atomically, and returns once it is on disk (fsync). The file is
/// readable by its owner only. Uses `<path>.new` as a temporary file, so only one writer may run at
/// a time.
///
/// # Errors
/// The disk refuses. The old content is still there, unless only the last step failed.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (file, fresh) = write_new(path, bytes)?;
    file.sync_all()?;
    fs::rename(&fresh, path)?;
    sync_parent(path)
}

/// Like [`replace`], for a file that does not exist yet: the disk then syncs its journal once instead
/// of twice. After a power failure before the return the file may be there and empty.
///
/// # Errors
/// The disk refuses.
pub fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (file, fresh) = write_new(path, bytes)?;
    fs::rename(&fresh, path)?;
    file.sync_all()?;
    sync_parent(path)
}

/// Like [`replace`], for what means nothing after a power failure: readers see all of it or nothing,
/// and the disk is not waited for.
///
/// # Errors
/// The disk refuses.
pub fn replace_volatile(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (_, fresh) = write_new(path, bytes)?;
    fs::rename(&fresh, path)
}

fn write_new(path: &Path, bytes: &[u8]) -> io::Result<(File, PathBuf)> {
    let mut fresh = path.as_os_str().to_owned();
    fresh.push(".new");
    let mut file =
        OpenOptions::new().create(true).write(true).truncate(true).mode(0o600).open(&fresh)?;
    file.write_all(bytes)?;
    Ok((file, fresh.into()))
}

/// Syncs the directory of a file, since it contains the name.
fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn the_new_content_takes_the_place_of_the_old_and_nothing_else_is_left() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("record.json");
        // Left by a write that a power failure interrupted.
        fs::write(dir.path().join("record.json.new"), "longer than both").unwrap();
        for write in [create, replace, replace_volatile] {
            write(&path, b"one").unwrap();
            write(&path, b"two").unwrap();
            assert_eq!(fs::read(&path).unwrap(), b"two");
        }
        let mode = fs::metadata(&path).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}
