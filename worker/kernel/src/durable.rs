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
/// Fails on an I/O error. The old content is intact unless only the last step failed.
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (file, fresh) = write_new(path, bytes)?;
    file.sync_all()?;
    fs::rename(&fresh, path)?;
    sync_parent(path)
}

/// Like [`replace`], for a file that does not exist yet, which takes one journal sync instead of
/// two. A power failure during the call may leave an empty file.
///
/// # Errors
/// Fails on an I/O error.
pub fn create(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (file, fresh) = write_new(path, bytes)?;
    fs::rename(&fresh, path)?;
    file.sync_all()?;
    sync_parent(path)
}

/// Like [`replace`], but without fsync, for data that need not survive a power failure. Readers
/// still never see a partial file.
///
/// # Errors
/// Fails on an I/O error.
pub fn replace_volatile(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let (_, fresh) = write_new(path, bytes)?;
    fs::rename(&fresh, path)
}

fn write_new(path: &Path, bytes: &[u8]) -> io::Result<(File, PathBuf)> {
    let mut fresh = path.as_os_str().to_owned();
    fresh.push(".new");
    let mut file =
        OpenOptions::new().create(true).write(true).truncate(true).mode(0o600).open(&fresh)?;
    if let Err(error) = file.write_all(bytes) {
        // The part that was written may be what has filled the disk.
        _ = fs::remove_file(&fresh);
        return Err(error);
    }
    Ok((file, fresh.into()))
}

/// Syncs the parent directory, which makes the file's name durable.
fn sync_parent(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn replace_overwrites_the_content_and_leaves_no_temporary_file() {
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
