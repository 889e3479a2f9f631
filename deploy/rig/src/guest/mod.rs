//! Runs hosts as virtual machines (guests), with their own kernel, disk and power.
//!
//! A guest's kernel is either user-mode Linux or a distribution kernel in QEMU. Its root is this
//! machine's file system, read-only, so that a newly built daemon runs in it without installation.
//! Its state is on a disk image that survives a reboot. The virtual machine runs in the host's
//! network namespace, so partitions, kills and cleanup need no special cases for guests.
//!
//! Inside, [`init`] is PID 1. It receives commands through a shared directory (see `protocol`),
//! because partitions would also cut a control network, and Weft would see its interface.

mod agent;
pub(crate) mod client;
mod daemon;
pub mod init;
mod machine;
mod protocol;
mod setup;
mod vm_command;

pub(crate) use machine::wire;

use std::path::{Path, PathBuf};
use std::process::Command;

use serde::{Deserialize, Serialize};

use crate::error::RigError;

/// Name of a guest's init binary, in the same directory as the daemon's.
pub const INIT: &str = "weft-rig-init";

/// Memory in megabytes: enough for a manager and some tasks of a debug build, and their files on a
/// tmpfs.
const MEMORY: u32 = 512;

/// Configuration of a guest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuestConfig {
    /// Kernel.
    pub kernel: Kernel,
    /// Path of the init binary, [`INIT`].
    pub init: PathBuf,
    /// Memory in megabytes.
    pub memory: u32,
    /// Additional kernel parameters.
    pub words: Vec<String>,
    /// OS disk image that the guest boots instead of this machine's file system. It is never
    /// modified.
    #[serde(default)]
    pub system: Option<PathBuf>,
}

/// Kernel of a guest, which determines the hypervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kernel {
    /// User-mode Linux, which runs as a process on this machine.
    UserMode(PathBuf),
    /// A distribution kernel in QEMU, with modules that are loaded on demand. Many times slower
    /// unless `WEFT_QEMU_ACCEL` is `kvm`. The directory contains `vmlinuz`, `initrd` and `modules`.
    Distribution(PathBuf),
}

impl GuestConfig {
    /// A guest of the default size with this init binary, and the kernel that
    /// `tests/scripts/build-uml-kernel.sh` built on this machine or the one in `WEFT_UML_KERNEL`. Does not
    /// build anything, which would take minutes.
    ///
    /// # Errors
    /// [`RigError::NoKernel`] and [`RigError::NoInit`] explain how to build what is missing.
    pub fn built(init: &Path) -> Result<Self, RigError> {
        let kernel = cached("build-uml-kernel.sh")?;
        Self::of(Kernel::UserMode(kernel), init)
    }

    /// Like [`GuestConfig::built`], with the distribution kernel that
    /// `tests/scripts/fetch-debian-kernel.sh` fetched or the one in `WEFT_DEBIAN_KERNEL`. Does not fetch
    /// anything.
    ///
    /// # Errors
    /// As [`GuestConfig::built`].
    pub fn of_distribution(init: &Path) -> Result<Self, RigError> {
        let kernel = cached("fetch-debian-kernel.sh")?;
        Self::of(Kernel::Distribution(kernel), init)
    }

    /// A guest with a standard Debian installation and systemd, from the disk image that
    /// `tests/scripts/build-debian-guest.sh` built. Does not build anything.
    ///
    /// # Errors
    /// As [`GuestConfig::built`].
    pub fn of_debian(init: &Path) -> Result<Self, RigError> {
        let guest = Self::built(init)?;
        Ok(Self { system: Some(cached("build-debian-guest.sh")?), ..guest })
    }

    fn of(kernel: Kernel, init: &Path) -> Result<Self, RigError> {
        if !init.exists() {
            return Err(RigError::NoInit { init: init.to_owned() });
        }
        Ok(Self { kernel, init: init.to_owned(), memory: MEMORY, words: Vec::new(), system: None })
    }
}

/// Root of the checkout that this crate was built from, if it is still there.
fn checkout() -> Option<&'static Path> {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).filter(|root| root.is_dir())
}

/// Finds a kernel that one of the build scripts has created.
fn cached(script: &str) -> Result<PathBuf, RigError> {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/scripts").join(script);
    let requested =
        Command::new(&script).arg("--cached").output().map_err(|source| RigError::Spawn {
            program: script.display().to_string(),
            host: "this machine".to_owned(),
            source,
        })?;
    let output = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if requested.status.success() {
        return Ok(output(&requested.stdout).into());
    }
    Err(RigError::NoKernel { output: output(&requested.stderr) })
}
