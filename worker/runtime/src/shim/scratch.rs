//! Provides the space for a task's writes outside its mounts: memory, or a dedicated disk.
//!
//! The disk is an ext4 image in the task's directory. Its size limit therefore works on any host
//! file system, and the upper layer of the task's root is not inside the lower one, which overlayfs
//! rejects (ELOOP). The image is sparse, has no journal, and is deleted with the task.

use super::rootfs::mount;
use super::setup_error::{SetupError, step};
use crate::TaskLaunch;
use crate::task_dir::TaskDir;
use nix::mount::MsFlags;
use std::fs::OpenOptions;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::process::Command;

/// `PATH` for the programs that create and mount the disk.
const PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";

/// Mounts the space, and returns its path.
pub(super) fn prepare(dir: &TaskDir, launch: &TaskLaunch) -> Result<PathBuf, SetupError> {
    let at = dir.root_mount();
    let Some(bytes) = launch.options.disk_bytes else {
        let options = format!("size={},mode=0755", launch.limits.scratch_bytes());
        let flags = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
        mount("tmpfs", &at, Some("tmpfs"), flags, &options)
            .map_err(step("cannot mount a tmpfs for the task's files"))?;
        return Ok(at);
    };
    let image = dir.disk_image();
    OpenOptions::new()
        .create(true)
        .truncate(false)
        .write(true)
        .mode(0o600)
        .open(&image)
        .and_then(|file| file.set_len(bytes))
        .map_err(step(format!("cannot create a disk of {bytes} bytes for the task")))?;
    // No blocks are reserved for root, and inode tables are initialized lazily.
    let mut make = Command::new("mkfs.ext4");
    make.args(["-q", "-F", "-m", "0", "-O", "^has_journal", "-E", "lazy_itable_init=1"]);
    run(make.arg(&image), "create the task's disk")?;
    let mut mount = Command::new("mount");
    // `discard` immediately frees deleted data on the host's disk.
    mount.args(["-o", "loop,nosuid,nodev,noatime,discard"]);
    run(mount.arg(&image).arg(&at), "mount the task's disk")?;
    Ok(at)
}

fn run(command: &mut Command, what: &str) -> Result<(), SetupError> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command
        .env("PATH", PATH)
        .output()
        .map_err(step(format!("cannot {what}: {program} is needed on the node")))?;
    if output.status.success() {
        return Ok(());
    }
    let stderr = String::from_utf8_lossy(&output.stderr);
    let stderr = stderr.lines().find(|line| !line.trim().is_empty());
    let error = io::Error::other(stderr.unwrap_or("it printed no error message").to_owned());
    Err(step(format!("cannot {what}"))(error))
}
