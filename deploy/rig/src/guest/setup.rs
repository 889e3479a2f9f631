//! Sets up a guest at boot: file systems, host name, network.

use std::path::Path;
use std::{fs, io};

use nix::mount::MsFlags;
use nix::sys::resource::{Resource, setrlimit};

use super::protocol;
use super::protocol::{BootConfig, Hardware};
use crate::rig::HOST_LINK;
use crate::{link, poll};
use weft_proto::error_chain::error_chain;

/// Directory of kernel modules.
const MODULES: &str = "/lib/modules";

/// Directories programs write to. The root is read-only, and shared with the machine and all guests.
const WRITTEN: [&str; 5] = ["/run", "/tmp", "/var/lib", "/var/log", "/var/tmp"];

/// Limit of open files per process, as set by current service managers.
const OPEN_FILES: u64 = 524_288;

/// Timeout for the disk's device to appear.
const DEVICE_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(10);

impl Hardware {
    /// Name of the first network interface.
    fn interface(&self) -> &'static str {
        match self {
            Hardware::UserMode => "vec0",
            Hardware::Virtio { .. } => "eth0",
        }
    }

    /// Device of the disk.
    fn disk(&self) -> &'static str {
        match self {
            Hardware::UserMode => "/dev/ubda",
            Hardware::Virtio { .. } => "/dev/vda",
        }
    }

    /// Mounts a directory of the machine at the same path.
    fn show(&self, dir: &Path, tag: &str, flags: MsFlags) -> io::Result<()> {
        fs::create_dir_all(dir)?;
        match self {
            Hardware::UserMode => mount("machine", "hostfs", dir, flags, &dir.to_string_lossy()),
            // Without a cache, since the machine writes to it too.
            Hardware::Virtio { .. } => {
                let options = "trans=virtio,version=9p2000.L,cache=none,msize=524288";
                mount(tag, "9p", dir, flags, options)
            }
        }
    }
}

pub(super) fn machine(host_dir: &Path, boot: &BootConfig) -> io::Result<()> {
    kernel_file_systems()?;
    for dir in WRITTEN {
        mount("tmpfs", "tmpfs", Path::new(dir), MsFlags::empty(), "mode=0755")?;
    }
    let hardware = &boot.hardware;
    for (index, dir) in boot.shown.iter().enumerate() {
        if WRITTEN.iter().any(|covered| dir.starts_with(covered)) {
            let tag = protocol::shown_tag(index);
            hardware.show(dir, &tag, MsFlags::MS_RDONLY)?;
        }
    }
    hardware.show(host_dir, protocol::HOST_TAG, MsFlags::empty())?;
    if let Hardware::Virtio { modules } = hardware {
        let from = modules.to_string_lossy();
        mount(&from, "", Path::new(MODULES), MsFlags::MS_BIND, "")?;
    }
    mount("tmpfs", "tmpfs", &boot.run, MsFlags::empty(), "mode=0755")?;
    let disk = hardware.disk();
    poll::until(DEVICE_TIMEOUT, || Path::new(disk).exists().then_some(()));
    // Until here, the state directory may be on a tmpfs.
    fs::create_dir_all(&boot.state)?;
    mount(disk, "ext4", &boot.state, MsFlags::empty(), "")?;
    nix::unistd::sethostname(&boot.name)?;
    setrlimit(Resource::RLIMIT_NOFILE, OPEN_FILES, OPEN_FILES)?;
    network(boot)
}

fn kernel_file_systems() -> io::Result<()> {
    let safe = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    for (kind, at, flags) in [
        ("proc", "/proc", safe),
        ("sysfs", "/sys", safe),
        ("cgroup2", "/sys/fs/cgroup", safe),
        ("devtmpfs", "/dev", MsFlags::MS_NOSUID),
    ] {
        mount(kind, kind, Path::new(at), flags, "")?;
    }
    for (kind, at, data) in [
        ("devpts", "/dev/pts", "newinstance,ptmxmode=0666,mode=620,gid=5"),
        ("tmpfs", "/dev/shm", "mode=1777"),
    ] {
        fs::create_dir_all(at)?;
        mount(kind, kind, Path::new(at), MsFlags::MS_NOSUID, data)?;
    }
    // Some kernels do not mount this one automatically.
    match std::os::unix::fs::symlink("/proc/self/fd", "/dev/fd") {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

/// Connects the guest to the rig's network.
pub(super) fn network(boot: &BootConfig) -> io::Result<()> {
    link::with_links(async |links| {
        links.set_up("lo", true).await?;
        links.rename(boot.hardware.interface(), HOST_LINK).await?;
        links.address(HOST_LINK, boot.addr, boot.bits).await?;
        links.set_up(HOST_LINK, true).await
    })
    .map_err(|error| io::Error::other(error_chain(&error)))
}

fn mount(source: &str, kind: &str, at: &Path, flags: MsFlags, data: &str) -> io::Result<()> {
    nix::mount::mount(Some(source), at, Some(kind), flags, Some(data)).map_err(|errno| {
        let cause = io::Error::from(errno);
        io::Error::new(cause.kind(), format!("mount {kind} on {}: {cause}", at.display()))
    })
}
