//! Runs hosts as virtual machines (guests), with their own kernel, disk and power.
//!
//! A guest's kernel is a program of this machine (user-mode Linux), or a distribution's in QEMU.
//! Its root is this machine's file system, read-only, so that a newly built daemon runs in it
//! without installation; its state is on a disk image that survives a reboot; and it is started in
//! the network namespace that a host of the other kind would be, so that cutting its network,
//! killing all of it and sweeping what was left need no word about guests.
//!
//! Inside, [`init`] is the first process. It takes commands from a directory that both sides see
//! ([`mail`]): a network would be cut with the cable, and every interface shows in the product.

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

/// Name of a guest's init program, in the same directory as the daemon's.
pub const INIT: &str = "weft-rig-init";

/// Memory in megabytes: enough for a manager and some tasks of a debug build, and their files on a
/// tmpfs.
const MEMORY: u32 = 512;

/// Configuration of a guest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuestConfig {
    /// Kernel.
    pub kernel: Kernel,
    /// Path of the init program, [`INIT`].
    pub init: PathBuf,
    /// Memory in megabytes.
    pub memory: u32,
    /// Additional kernel parameters.
    pub words: Vec<String>,
    /// Disk with a system of its own, which the guest boots instead of this machine's. Nothing is
    /// written to it.
    #[serde(default)]
    pub system: Option<PathBuf>,
}

/// Kernel of a guest, which determines the hypervisor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Kernel {
    /// User-mode Linux: a program of this machine.
    UserMode(PathBuf),
    /// A distribution's, with modules that are loaded on demand, in QEMU, many times slower unless
    /// `WEFT_QEMU_ACCEL` is `kvm`. The directory holds `vmlinuz`, `initrd` and `modules`.
    Distribution(PathBuf),
}

impl GuestConfig {
    /// A guest of the usual size with this first process and the kernel that
    /// `deploy/build-uml-kernel.sh` built on this machine, or that `WEFT_UML_KERNEL` names. Nothing is
    /// built here: that takes minutes.
    ///
    /// # Errors
    /// [`RigError::NoKernel`] and [`RigError::NoInit`] say how to build what is missing.
    pub fn built(init: &Path) -> Result<Self, RigError> {
        let kernel = cached("build-uml-kernel.sh")?;
        Self::of(Kernel::UserMode(kernel), init)
    }

    /// The same with the distribution's kernel that `deploy/fetch-debian-kernel.sh` fetched, or that
    /// `WEFT_DEBIAN_KERNEL` names. Nothing is fetched here.
    ///
    /// # Errors
    /// As [`GuestConfig::built`].
    pub fn of_distribution(init: &Path) -> Result<Self, RigError> {
        let kernel = cached("fetch-debian-kernel.sh")?;
        Self::of(Kernel::Distribution(kernel), init)
    }

    /// A guest with Debian as people install it, whose first process is systemd, from the disk that
    /// `deploy/build-debian-guest.sh` made. Nothing is made here.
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
    let deploy = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let script = deploy.join(script);
    let asked =
        Command::new(&script).arg("--cached").output().map_err(|source| RigError::Spawn {
            program: script.display().to_string(),
            host: "this machine".to_owned(),
            source,
        })?;
    let said = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if asked.status.success() {
        return Ok(said(&asked.stdout).into());
    }
    Err(RigError::NoKernel { said: said(&asked.stderr) })
}
