//! Manages a guest's virtual machine: its disk, power and network interface.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{fs, io};

use super::protocol::BootConfig;
use super::vm_command::VmOptions;
use super::{GuestConfig, protocol, vm_command};
use crate::error::RigError;
use crate::host::Host;
use crate::netns::Netns;
use crate::process::ProcessId;
use crate::rig::HOST_LINK;
use crate::{link, poll};

/// TAP device of a guest.
pub(super) const TAP: &str = "tap0";

/// Bridge that connects the TAP device to the host's link, in the guest's namespace.
const BRIDGE: &str = "socket";

/// Size of a guest's disk in bytes. The file is sparse.
const DISK_BYTES: u64 = 1 << 30;

/// Timeout for booting a guest, which takes less than a second on an idle machine.
const BOOT_TIMEOUT: Duration = Duration::from_secs(120);

/// Number of lines of a guest's console that error messages quote.
const TAIL: usize = 30;

/// Creates the network interface of a guest: a TAP device, bridged to the host's veth.
pub(crate) fn wire(netns: &Netns) -> Result<(), RigError> {
    netns.run(|| {
        let mut tap = Command::new("ip");
        // With virtio headers for segmentation offload, which the guest's driver requires.
        tap.args(["tuntap", "add", "dev", TAP, "mode", "tap", "vnet_hdr"]);
        ran(&mut tap)?;
        link::with_links(async |links| {
            links.add_bridge(BRIDGE).await?;
            links.plug(HOST_LINK, BRIDGE).await?;
            links.plug(TAP, BRIDGE).await
        })
    })?
}

impl Host {
    /// Powers a guest on: its kernel boots, with the disk as it was. No effect if it is running, or
    /// for a namespace.
    ///
    /// # Errors
    /// [`RigError::Boot`] with the console output if it does not boot.
    pub fn power_on(&self) -> Result<(), RigError> {
        let Some(guest) = self.guest_config() else {
            return Ok(());
        };
        if self.is_on() {
            return Ok(());
        }
        self.create_files(&self.boot_config(guest))?;
        self.start_kernel(guest)?;
        let ready = protocol::dir(&self.dir()).join(protocol::READY);
        let up = poll::until(BOOT_TIMEOUT, || {
            let up = ready.exists();
            (up || !self.is_on()).then_some(up)
        });
        if up == Some(true) {
            return Ok(());
        }
        Err(RigError::Boot { host: self.name().to_owned(), console: self.console_tail() })
    }

    /// Simulates a power failure: everything in the guest is lost, except for what was synced to
    /// its disk. For a namespace, kills all of its processes.
    ///
    /// # Errors
    /// As [`Host::kill_all`].
    pub fn power_off(&self) -> Result<(), RigError> {
        self.kill_all()
    }

    /// Power cycles a guest.
    ///
    /// # Errors
    /// As [`Host::power_off`] and [`Host::power_on`].
    pub fn reboot(&self) -> Result<(), RigError> {
        self.power_off()?;
        self.power_on()
    }

    /// Checks whether a guest is running. A namespace always is.
    pub fn is_on(&self) -> bool {
        self.guest_config().is_none() || self.machine().is_some()
    }

    /// Process of a guest's virtual machine, while it is running.
    pub(crate) fn machine(&self) -> Option<ProcessId> {
        self.slot().reap();
        let id: ProcessId = protocol::read(&self.machine_file()).ok()?;
        id.is_alive().then_some(id)
    }

    /// Creates the error for operations on a guest that is off.
    pub(crate) fn off(&self) -> RigError {
        RigError::GuestOff { host: self.name().to_owned(), console: self.console_tail() }
    }

    fn machine_file(&self) -> PathBuf {
        self.dir().join("machine.pid")
    }

    fn console(&self) -> PathBuf {
        self.dir().join("console.log")
    }

    fn console_tail(&self) -> String {
        let text = fs::read(self.console()).unwrap_or_default();
        let text = String::from_utf8_lossy(&text).into_owned();
        let lines: Vec<&str> = text.lines().collect();
        lines.get(lines.len().saturating_sub(TAIL)..).unwrap_or_default().join("\n")
    }

    fn boot_config(&self, guest: &GuestConfig) -> BootConfig {
        let weft = self.weft_path();
        // Tests run from the checkout, which may be in a temporary directory like the binaries.
        let visible = [super::checkout(), weft.parent(), guest.init.parent()];
        BootConfig {
            name: self.name().to_owned(),
            addr: self.addr(),
            bits: self.bits(),
            run: self.run_dir(),
            state: self.state_dir(),
            shown: visible.into_iter().flatten().map(Path::to_owned).collect(),
            hardware: vm_command::hardware(&guest.kernel),
        }
    }

    /// Creates the shared directories and the disk. Removes jobs from before a power failure.
    fn create_files(&self, boot: &BootConfig) -> Result<(), RigError> {
        let (dir, protocol_dir) = (self.dir(), protocol::dir(&self.dir()));
        let old = fs::remove_dir_all(&protocol_dir);
        if let Err(error) = old
            && error.kind() != io::ErrorKind::NotFound
        {
            return Err(file("remove", &protocol_dir)(error));
        }
        for dir in [&protocol_dir, &boot.run, &boot.state, &dir.join("uml")] {
            fs::create_dir_all(dir).map_err(file("create", dir))?;
        }
        let disk = vm_command::disk(&dir);
        if !disk.exists() {
            File::create(&disk)
                .and_then(|file| file.set_len(DISK_BYTES))
                .map_err(file("create", &disk))?;
            let mut format = Command::new("mke2fs");
            format.args(["-q", "-F", "-t", "ext4"]).arg(&disk);
            ran(&mut format)?;
        }
        self.forget_job()?;
        let path = protocol::boot_file(&dir);
        protocol::write_atomic(&path, boot).map_err(file("write", &path))
    }

    fn start_kernel(&self, guest: &GuestConfig) -> Result<(), RigError> {
        let console = self.console();
        let out = File::create(&console).map_err(file("create", &console))?;
        let err = out.try_clone().map_err(file("open", &console))?;
        let mut kernel = vm_command::kernel(&VmOptions {
            dir: &self.dir(),
            console: &console,
            guest,
            boot: &self.boot_config(guest),
        });
        kernel.stdin(Stdio::null()).stdout(out).stderr(err);
        kernel.process_group(0);
        let child = self.spawn_here(&mut kernel)?.map_err(|source| RigError::Spawn {
            program: kernel.get_program().to_string_lossy().into_owned(),
            host: self.name().to_owned(),
            source,
        })?;
        let id = i32::try_from(child.id()).ok().and_then(ProcessId::of);
        self.slot().hold(child);
        let path = self.machine_file();
        protocol::write_atomic(&path, &id).map_err(file("write", &path))
    }
}

fn ran(command: &mut Command) -> Result<(), RigError> {
    let line = crate::command::line(command);
    let host = || "this machine".to_owned();
    let output = command.output().map_err(|source| RigError::Spawn {
        program: line.clone(),
        host: host(),
        source,
    })?;
    if output.status.success() {
        return Ok(());
    }
    Err(RigError::Failed {
        command: line,
        host: host(),
        status: output.status,
        output: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}

fn file(op: &'static str, path: &Path) -> impl FnOnce(io::Error) -> RigError {
    let path = path.to_owned();
    move |source| RigError::File { op, path, source }
}
