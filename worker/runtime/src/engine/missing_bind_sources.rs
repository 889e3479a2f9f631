//! Creates the missing source of a bind mount, unless its disk is not mounted.

use std::fs;
use std::path::{Path, PathBuf};

/// Creates a directory, or returns why not.
pub(super) fn create(path: &Path) -> Result<(), String> {
    let read = |file| fs::read_to_string(file).unwrap_or_default();
    let shown = path.display();
    if let Some(disk) = unmounted(&resolved(path), &read("/etc/fstab"), &read("/proc/self/mounts"))
    {
        return Err(format!(
            "mount source {shown} does not exist on this node, and {} of /etc/fstab is not mounted: \
             mount it, or create the directory",
            disk.display()
        ));
    }
    fs::create_dir_all(path)
        .map_err(|error| format!("directory {shown} cannot be created: {error}"))?;
    tracing::info!(path = %shown, "created the source of a bind mount");
    Ok(())
}

/// Resolves the links in the part of a path that exists.
fn resolved(path: &Path) -> PathBuf {
    let through = |dir: &Path| Some(dir.canonicalize().ok()?.join(path.strip_prefix(dir).ok()?));
    path.ancestors().find_map(through).unwrap_or_else(|| path.to_owned())
}

/// Finds a mount point above `path` that `fstab` lists, and `mounts` does not.
fn unmounted(path: &Path, fstab: &str, mounts: &str) -> Option<PathBuf> {
    let points = |table: &str| -> Vec<PathBuf> {
        let lines = table.lines().filter(|line| !line.trim_start().starts_with('#'));
        let points = lines.filter_map(|line| line.split_whitespace().nth(1));
        points.map(|point| point.replace("\\040", " ").into()).collect()
    };
    let mounted = points(mounts);
    points(fstab).into_iter().find(|point| path.starts_with(point) && !mounted.contains(point))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_directory_is_created_in_place_of_a_disk_that_is_not_mounted() {
        let fstab =
            "# /dev/sdc /srv ext4\nUUID=1 / ext4 defaults\n/dev/sdb /mnt/big\\040disk/ xfs nofail";
        let root = "/dev/sda / ext4 rw 0 0\n";
        let both = format!("{root}/dev/sdb /mnt/big\\040disk xfs rw 0 0\n");
        let db = Path::new("/mnt/big disk/db");
        assert_eq!(unmounted(db, fstab, root), Some("/mnt/big disk".into()));
        assert_eq!(unmounted(db, fstab, &both), None);
        assert_eq!(unmounted(Path::new("/srv/db"), fstab, root), None);
    }
}
