//! Lists and deletes the volumes of process tasks. Each volume is a directory.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::{fs, io};
use weft_proto::VolumeId;
use weft_proto::spec::is_volume_name;

/// Returns the names of all volumes in a directory. A missing directory has none.
pub(super) fn list(dir: &Path) -> io::Result<BTreeSet<String>> {
    let entries = match fs::read_dir(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(BTreeSet::new()),
        entries => entries?,
    };
    let mut names = BTreeSet::new();
    for entry in entries {
        let name = entry?.file_name().to_string_lossy().into_owned();
        // Other entries are volumes that are being deleted.
        if is_volume_name(&name) {
            names.insert(name);
        }
    }
    Ok(names)
}

/// Returns the directory with the files of a volume.
pub(super) fn data(dir: &Path, name: &str) -> PathBuf {
    dir.join(name).join("data")
}

/// Deletes a volume. Unless the disk is full, it disappears atomically, even if the node stops while its
/// files are being deleted: the next call deletes the rest.
pub(super) fn remove(dir: &Path, id: VolumeId, name: &str) -> io::Result<()> {
    if !is_volume_name(name) {
        return Ok(());
    }
    let doomed = dir.join(format!(".removed-{id}"));
    match fs::rename(dir.join(name), &doomed) {
        // The new name may need a block.
        Err(error) if error.kind() == io::ErrorKind::StorageFull => {
            fs::remove_dir_all(dir.join(name))?
        }
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    match fs::remove_dir_all(&doomed) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Ok(()) | Err(_) => {}
    }
    // Once the managers know that it is gone, a power failure must not bring it back.
    match File::open(dir) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        dir => dir?.sync_all(),
    }
}
