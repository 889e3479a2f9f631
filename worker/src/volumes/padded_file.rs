//! Replaces a JSON file atomically and durably, also on a full disk.
//!
//! Space that is freed for a write would go to the task that has filled the disk. So the file has a
//! twin, which is overwritten in place before the two exchange their names. Both end in spaces, into
//! which the content can grow, and which every release's parser skips.

use rustix::fs::{CWD, RenameFlags, renameat_with};
use rustix::io::Errno;
use std::fs::File;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::{fs, io};

/// Bytes by which the content can grow at least. A move adds about 1 KiB for each volume.
const PADDING_BYTES: usize = 64 << 10;

/// Returns once `json` is on disk: true if the next call needs no free space.
pub(super) fn replace(path: &Path, json: &[u8]) -> io::Result<bool> {
    let mut twin = path.as_os_str().to_owned();
    twin.push(".next");
    let twin = Path::new(&twin);
    let dir = File::open(path.parent().unwrap_or(path))?;
    // If the last call was interrupted, the disk may still have the twin under the file's name.
    dir.sync_all()?;
    let size = (json.len() + PADDING_BYTES).next_multiple_of(PADDING_BYTES);
    let file = open(twin)?;
    let mut bytes = json.to_vec();
    bytes.resize(length(&file)?.max(json.len()), b' ');
    file.write_all_at(&bytes, 0)?;
    let is_padded = pad(&file, size).is_ok();
    file.sync_all()?;
    match renameat_with(CWD, twin, CWD, path, RenameFlags::EXCHANGE) {
        // It is the first write, or the file system cannot exchange names.
        Err(Errno::NOENT | Errno::INVAL | Errno::NOSYS | Errno::NOTSUP) => fs::rename(twin, path)?,
        exchanged => exchanged?,
    }
    dir.sync_all()?;
    Ok(open(twin).and_then(|file| pad(&file, size)).is_ok() && is_padded)
}

fn open(path: &Path) -> io::Result<File> {
    File::options().create(true).write(true).truncate(false).mode(0o600).open(path)
}

fn length(file: &File) -> io::Result<usize> {
    usize::try_from(file.metadata()?.len()).map_err(io::Error::other)
}

fn pad(file: &File, size: usize) -> io::Result<()> {
    let length = length(file)?;
    file.write_all_at(&vec![b' '; size.saturating_sub(length)], length as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_left_of_longer_content() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("data.json");
        for length in [10, 3 * PADDING_BYTES, 20, 5, 1] {
            let text = "x".repeat(length);
            assert!(replace(&path, &serde_json::to_vec(&text).unwrap()).unwrap());
            assert_eq!(serde_json::from_slice::<String>(&fs::read(&path).unwrap()).unwrap(), text);
        }
    }
}
