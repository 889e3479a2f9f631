//! Opens `/dev/net/tun`, the file from which TUN devices are created.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::{fs, io};

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::sys::stat::{Mode, SFlag, makedev, mknod};

const NODE: &str = "/dev/net/tun";

/// Opens the device node, and creates it first if it is missing: a kernel that has TUN devices as a
/// module loads it when the node is opened, and creates no node before.
pub(crate) fn open() -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.read(true).write(true);
    options.custom_flags(OFlag::O_NONBLOCK.bits());
    match options.open(NODE) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            make(Path::new(NODE))?;
            options.open(NODE)
        }
        opened => opened,
    }
}

/// Creates the device node, with the major and minor number of the kernel's
/// Documentation/admin-guide/devices.txt.
fn make(node: &Path) -> io::Result<()> {
    if let Some(dir) = node.parent() {
        fs::create_dir_all(dir)?;
    }
    let owner = Mode::S_IRUSR | Mode::S_IWUSR;
    match mknod(node, SFlag::S_IFCHR, owner, makedev(10, 200)) {
        // Another process created it first.
        Ok(()) | Err(Errno::EEXIST) => Ok(()),
        Err(errno) => Err(errno.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn creating_the_device_node_is_idempotent() {
        let dir = tempfile::tempdir_in("/dev").unwrap();
        let node = dir.path().join("net/tun");
        make(&node).unwrap();
        make(&node).unwrap();
        let opened = OpenOptions::new().read(true).write(true).open(&node);
        assert!(opened.is_ok(), "{opened:?}");
    }
}
