//! Mounts secrets and configs in the task's mount namespace: in memory, read-only, gone with the
//! task.
//!
//! Files below `/run/secrets` are in a tmpfs of their own that is mounted there. All others are in
//! a second one, and each is bind-mounted to its target. Nothing of either is ever on a disk,
//! except in swap where the kernel is too old for `noswap` (Linux 6.4).

use super::rootfs;
use super::setup_error::{SetupError, step};
use crate::TaskFile;
use nix::mount::{MntFlags, MsFlags};
use std::io::Write;
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use std::{fs, io};
use weft_proto::defaults::SECRETS_DIR;

/// Temporary mount point of the second tmpfs; removed before the command is executed.
const STAGE: &str = "/.weft-files";
/// Maximum overhead of a file beside its data, in bytes: one partly filled page, and its
/// directories.
const SLACK: usize = 16 << 10;

/// Mounts the secrets and configs. The host's root must be unmounted before: then no path can lead
/// out of the task.
pub(super) fn mount_files(files: &[TaskFile]) -> Result<(), SetupError> {
    let (secrets, others): (Vec<_>, Vec<_>) =
        files.iter().partition(|file| file.target.starts_with(SECRETS_DIR));
    if !secrets.is_empty() {
        let dir = Path::new(SECRETS_DIR);
        mount_tmpfs(dir, &secrets)?;
        for file in secrets {
            write(&file.target, file)?;
        }
        remount_read_only(dir)?;
    }
    if others.is_empty() {
        return Ok(());
    }
    let stage = Path::new(STAGE);
    mount_tmpfs(stage, &others)?;
    let staged: Vec<(PathBuf, &TaskFile)> = others
        .into_iter()
        .enumerate()
        .map(|(number, file)| (stage.join(number.to_string()), file))
        .collect();
    for (path, file) in &staged {
        write(path, file)?;
    }
    remount_read_only(stage)?;
    for (path, file) in &staged {
        bind_file(path, &file.target)?;
    }
    nix::mount::umount2(STAGE, MntFlags::MNT_DETACH)
        .map_err(step("cannot unmount the staging directory of the task's files"))?;
    fs::remove_dir(STAGE).map_err(step("cannot remove the mount point of the task's files"))
}

fn flags() -> MsFlags {
    MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC
}

/// Mounts a tmpfs that is just large enough for these files.
fn mount_tmpfs(dir: &Path, files: &[&TaskFile]) -> Result<(), SetupError> {
    rootfs::make_dir(dir, 0o755)?;
    let bytes = files.iter().map(|file| file.data.bytes().len() + SLACK);
    let size = bytes.sum::<usize>() + SLACK;
    let options = format!("size={size},mode=0755");
    let tried = rootfs::mount("tmpfs", dir, Some("tmpfs"), flags(), &format!("{options},noswap"));
    let mounted = match tried {
        // The kernel does not support `noswap`.
        Err(nix::errno::Errno::EINVAL) => {
            rootfs::mount("tmpfs", dir, Some("tmpfs"), flags(), &options)
        }
        other => other,
    };
    mounted.map_err(step(format!("cannot mount a tmpfs at {}", dir.display())))
}

fn write(path: &Path, file: &TaskFile) -> Result<(), SetupError> {
    let failed = || step(format!("cannot write {}", file.target.display()));
    if let Some(dir) = path.parent() {
        rootfs::make_dir(dir, 0o755)?;
    }
    let written = || -> io::Result<()> {
        let mut open =
            fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        open.write_all(file.data.bytes())?;
        fchown(&open, Some(file.uid), Some(file.gid))?;
        open.set_permissions(fs::Permissions::from_mode(file.mode))
    };
    written().map_err(failed())
}

/// Remounts a directory read-only.
fn remount_read_only(dir: &Path) -> Result<(), SetupError> {
    rootfs::remount(dir, flags() | MsFlags::MS_RDONLY)
}

/// Bind-mounts a file to its target. Missing parent directories are created in the task's own
/// tmpfs.
fn bind_file(source: &Path, target: &Path) -> Result<(), SetupError> {
    let failed = || step(format!("cannot create {}", target.display()));
    if target.is_dir() {
        let error = io::Error::from(io::ErrorKind::IsADirectory);
        return Err(failed()(error));
    }
    if let Some(dir) = target.parent() {
        rootfs::make_dir(dir, 0o755)?;
    }
    if !target.exists() {
        fs::OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o444)
            .open(target)
            .map_err(failed())?;
    }
    rootfs::bind(source, target, MsFlags::empty())?;
    rootfs::remount(target, flags() | MsFlags::MS_RDONLY)
}
