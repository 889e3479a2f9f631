//! Repairs the bind mounts of a socket that was created anew.
//!
//! A bind mount keeps the file that was mounted, and nobody can listen on that one again. So the new
//! socket is mounted in its place, in every mount namespace of the machine: tasks, standalone
//! containers, and those that an earlier release started. Unlike a listener that outlives the daemon,
//! this needs no other process, and lets clients fail at once while the daemon is stopped.

use crate::shim::unescape;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, setns, unshare};
use procfs::process::MountInfo;
use rustix::fs::CWD;
use rustix::mount::{MoveMountFlags, OpenTreeFlags, move_mount, open_tree};
use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::{MetadataExt, chroot};
use std::path::{Path, PathBuf};
use std::{fs, io, thread};
use tracing::{info, warn};

/// What the kernel appends to the root of a mount whose file was deleted.
const DELETED: &str = "//deleted";

/// A path as the mount tables of all namespaces show it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Source {
    /// Device number of its file system.
    device: String,
    /// Path from the root of that file system.
    path: PathBuf,
}

/// A mount of a file that was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StaleMount {
    target: PathBuf,
    read_only: bool,
}

impl Source {
    /// Locates a file of this process's namespace.
    pub(crate) fn of(file: &Path) -> io::Result<Self> {
        Self::find(&mount_table("self")?, &file.canonicalize()?)
            .ok_or_else(|| io::Error::other("its file system is not in the mount table"))
    }

    fn find(table: &str, file: &Path) -> Option<Self> {
        // Of several mounts on the same directory, the last one is visible.
        let mount = table
            .lines()
            .filter_map(|line| MountInfo::from_line(line).ok())
            .filter(|mount| file.starts_with(unescape(&mount.mount_point)))
            .max_by_key(|mount| mount.mount_point.components().count())?;
        let below = file.strip_prefix(unescape(&mount.mount_point)).ok()?;
        Some(Self { path: unescape(Path::new(&mount.root)).join(below), device: mount.majmin })
    }

    /// Lists the mounts of earlier files with this path.
    pub(crate) fn stale_in(&self, table: &str) -> Vec<StaleMount> {
        table
            .lines()
            .filter(|line| line.contains(DELETED))
            .filter_map(|line| MountInfo::from_line(line).ok())
            .filter(|mount| {
                let root = mount.root.strip_suffix(DELETED).map(|root| unescape(Path::new(root)));
                mount.majmin == self.device && root.as_ref() == Some(&self.path)
            })
            .map(|mount| StaleMount {
                target: unescape(&mount.mount_point),
                read_only: mount.mount_options.contains_key("ro"),
            })
            .collect()
    }
}

/// Reads the mounts that a process sees.
pub(crate) fn mount_table(pid: &str) -> io::Result<String> {
    Ok(String::from_utf8_lossy(&fs::read(format!("/proc/{pid}/mountinfo"))?).into_owned())
}

/// Mounts `socket` wherever an earlier file with its path is mounted. Blocks. A mount that cannot be
/// repaired, as on kernels before 5.2, is logged.
///
/// # Errors
/// The socket or the list of processes cannot be read.
pub fn repair(socket: &Path) -> io::Result<()> {
    let source = Source::of(socket)?;
    let mut namespaces = BTreeSet::new();
    for entry in fs::read_dir("/proc")?.flatten() {
        let pid = entry.file_name().to_string_lossy().into_owned();
        // Processes may exit at any time.
        if pid.parse::<u32>().is_ok()
            && let Ok(namespace) = fs::read_link(entry.path().join("ns/mnt"))
            && !namespaces.contains(&namespace)
            && let Ok(table) = mount_table(&pid)
        {
            namespaces.insert(namespace);
            for stale in source.stale_in(&table) {
                let target = stale.target.display();
                match replace(socket, &entry.path(), &stale) {
                    Ok(()) => info!(pid, %target, "mounted the new socket in a container"),
                    Err(error) => warn!(pid, %target, %error, "cannot repair a mount of a socket"),
                }
            }
        }
    }
    Ok(())
}

/// Replaces a mount of the process whose directory in `/proc` is `process`.
fn replace(socket: &Path, process: &Path, stale: &StaleMount) -> io::Result<()> {
    let namespace = File::open(process.join("ns/mnt"))?;
    let root = File::open(process.join("root"))?;
    // Only a detached mount can be carried into another namespace.
    let flags = OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::OPEN_TREE_CLOEXEC;
    let fresh = open_tree(CWD, socket, flags)?;
    let target = stale.target.as_path();
    let inside = || -> io::Result<()> {
        // `setns` fails in a thread that shares its root directory with others.
        unshare(CloneFlags::CLONE_FS)?;
        setns(&namespace, CloneFlags::CLONE_NEWNS)?;
        rustix::process::fchdir(&root)?;
        chroot(".")?;
        if fs::symlink_metadata(target)?.nlink() > 0 {
            return Err(io::Error::other("another mount covers it"));
        }
        // Nothing can be mounted on top of a deleted file.
        umount2(target, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW)?;
        move_mount(&fresh, "", CWD, target, MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH)?;
        let change = |flags| mount(None::<&str>, target, None::<&str>, flags, None::<&str>);
        change(MsFlags::MS_PRIVATE)?;
        if stale.read_only {
            change(MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY)?;
        }
        Ok(())
    };
    // The thread never returns from the namespace.
    thread::scope(|scope| thread::Builder::new().spawn_scoped(scope, inside).map(|it| it.join()))?
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};
    use std::os::unix::net::{UnixListener, UnixStream};
    use std::process::{Command, Stdio};

    #[test]
    fn only_deleted_files_with_the_same_path_on_the_same_file_system_are_stale() {
        let own = "1 0 8:1 / / rw - ext4 /dev/sda1 rw\n\
                   2 1 0:20 / /run rw - tmpfs tmpfs rw\n\
                   3 2 0:25 /my\\040node /run rw - tmpfs tmpfs rw\n";
        let source = Source::find(own, Path::new("/run/weft/docker.sock")).unwrap();
        let table = "4 9 0:25 /my\\040node/weft/docker.sock//deleted /a\\040b ro - tmpfs tmpfs rw\n\
                     5 9 0:25 /my\\040node/weft/docker.sock /live rw - tmpfs tmpfs rw\n\
                     6 9 0:25 /my\\040node/docker.sock//deleted /engine rw - tmpfs tmpfs rw\n\
                     7 9 0:26 /my\\040node/weft/docker.sock//deleted /other rw - tmpfs tmpfs rw\n";
        assert_eq!(source.stale_in(table), [StaleMount { target: "/a b".into(), read_only: true }]);
    }

    #[test]
    fn a_mount_in_another_namespace_reaches_each_new_socket_and_stays_read_only() {
        let dir = tempfile::tempdir().unwrap();
        let (socket, target) = (dir.path().join("api.sock"), dir.path().join("in a container"));
        drop(UnixListener::bind(&socket).unwrap());
        fs::write(&target, "").unwrap();
        // Exits when its input closes.
        let mut holder = Command::new("unshare")
            .args(["--mount", "sh", "-c", r#"mount -o bind,ro "$0" "$1" && echo mounted && cat"#])
            .args([&socket, &target])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(holder.stdout.take().unwrap()).lines();
        assert_eq!(lines.next().unwrap().unwrap(), "mounted");
        let inside = format!("/proc/{}/root{}", holder.id(), target.display());
        for _ in 0..2 {
            fs::remove_file(&socket).unwrap();
            let _listener = UnixListener::bind(&socket).unwrap();
            assert!(UnixStream::connect(&inside).is_err());
            repair(&socket).unwrap();
            UnixStream::connect(&inside).unwrap();
            let error = std::os::unix::fs::chown(&inside, Some(1), None).unwrap_err();
            assert_eq!(error.kind(), io::ErrorKind::ReadOnlyFilesystem);
        }
        assert!(fs::metadata(&target).unwrap().is_file(), "the mount has spread to the host");
        holder.wait().unwrap();
    }
}
