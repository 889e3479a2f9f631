//! Populates the `/dev` of a task with harmless devices.

use super::rootfs::{bind, make_dir, mount};
use super::setup_error::{SetupError, step};
use nix::mount::MsFlags;
use std::fs::File;
use std::os::unix::fs::symlink;
use std::path::Path;

/// Devices bind-mounted from the host: a task cannot create any, and its own file systems ignore
/// device files.
const NODES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];

/// Symbolic links that programs expect in `/dev`.
const LINKS: [(&str, &str); 5] = [
    ("fd", "/proc/self/fd"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
    ("stderr", "/proc/self/fd/2"),
    ("ptmx", "pts/ptmx"),
];

/// Default size of shared memory in bytes, the same as Docker's.
const SHM_BYTES: u64 = 64 << 20;

/// Mounts and populates `/dev`; `host` is the mount point of the host's root.
pub(super) fn populate(host: &Path, shm_bytes: Option<u64>) -> Result<(), SetupError> {
    let dev = Path::new("/dev");
    let failed = "cannot mount /dev";
    make_dir(dev, 0o755)?;
    // Bind-mounted devices work although the tmpfs has `nodev`: the flag only applies to its own
    // mount.
    let flags = MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC;
    mount("tmpfs", dev, Some("tmpfs"), flags, "mode=0755,size=64k").map_err(step(failed))?;
    for name in NODES {
        let node = dev.join(name);
        File::create(&node).map_err(step(failed))?;
        bind(&host.join("dev").join(name), &node, MsFlags::empty())?;
    }
    for (name, target) in LINKS {
        symlink(target, dev.join(name)).map_err(step(failed))?;
    }
    let pts = dev.join("pts");
    make_dir(&pts, 0o755)?;
    // Group 5 is `tty` on all distributions.
    mount("devpts", &pts, Some("devpts"), flags, "newinstance,ptmxmode=0666,mode=0620,gid=5")
        .map_err(step("cannot mount /dev/pts"))?;
    let shm = dev.join("shm");
    make_dir(&shm, 0o1777)?;
    let options = format!("mode=1777,size={}", shm_bytes.unwrap_or(SHM_BYTES));
    mount("tmpfs", &shm, Some("tmpfs"), flags | MsFlags::MS_NODEV, &options)
        .map_err(step("cannot mount /dev/shm"))
}
