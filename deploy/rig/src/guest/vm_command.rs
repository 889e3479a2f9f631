//! Builds the command line of a guest's virtual machine, for each kind of kernel.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::machine::TAP;
use super::protocol::{BootConfig, HOST_TAG, Hardware, shown_tag};
use super::{GuestConfig, Kernel};

/// tmpfs for the memory of user-mode guests, which would be slow on a disk.
const MEMORY_FILES: &str = "/dev/shm";

/// Environment variable with QEMU's accelerator: `kvm` where that works. Not detected
/// automatically, since nested virtualization may hang.
const ACCELERATOR: &str = "WEFT_QEMU_ACCEL";

/// Options of a virtual machine.
pub(super) struct VmOptions<'a> {
    /// The host's directory, which the guest sees.
    pub(super) dir: &'a Path,
    /// File for the kernel's console output.
    pub(super) console: &'a Path,
    pub(super) guest: &'a GuestConfig,
    pub(super) boot: &'a BootConfig,
}

/// The image of a guest's disk, in its host's directory.
pub(super) fn disk(dir: &Path) -> PathBuf {
    dir.join("disk.img")
}

/// Copy-on-write file with the changes to a guest's OS disk image.
fn changes(dir: &Path) -> PathBuf {
    dir.join("changes.cow")
}

/// Virtual hardware of a guest with this kernel.
pub(super) fn hardware(kernel: &Kernel) -> Hardware {
    match kernel {
        Kernel::UserMode(_) => Hardware::UserMode,
        Kernel::Distribution(dir) => Hardware::Virtio { modules: dir.join("modules") },
    }
}

/// Command that boots the kernel, which passes the host's directory to the init program.
pub(super) fn kernel(vm: &VmOptions<'_>) -> Command {
    match &vm.guest.kernel {
        Kernel::UserMode(program) => user_mode(program, vm),
        Kernel::Distribution(dir) => in_qemu(dir, vm),
    }
}

fn user_mode(program: &Path, vm: &VmOptions<'_>) -> Command {
    let mut kernel = Command::new(program);
    let (dir, init) = (vm.dir.display(), vm.guest.init.display());
    kernel.args([
        format!("mem={}M", vm.guest.memory),
        format!("umid={}", vm.boot.name),
        format!("uml_dir={}/", vm.dir.join("uml").display()),
        format!("vec0:transport=tap,ifname={TAP},depth=128,gro=1,mac={}", mac(vm.boot.addr)),
        "con=null con0=null,fd:1 quiet".to_owned(),
        // Halves the cost of system calls, and is safe for trusted programs.
        "seccomp=on".to_owned(),
        vm.guest.words.join(" "),
    ]);
    match &vm.guest.system {
        None => kernel.args([
            "root=/dev/root rootfstype=hostfs rootflags=/ ro".to_owned(),
            format!("init={init}"),
            format!("ubd0={}", disk(vm.dir).display()),
            "--".to_owned(),
            dir.to_string(),
        ]),
        Some(system) => kernel.args([
            "root=/dev/ubda rw".to_owned(),
            // The guest's writes go to the first file, which is created if it is missing.
            // `t` turns off zeroing in place: on a tmpfs it fails, and the driver then forgets
            // writes to those sectors when the guest stops.
            format!("ubd0t={},{}", changes(vm.dir).display(), system.display()),
            format!("weft.dir={dir} weft.init={init}"),
        ]),
    };
    kernel.env("TMPDIR", MEMORY_FILES);
    kernel
}

#[expect(
    clippy::disallowed_methods,
    reason = "the accelerator depends on the test machine, and is not a setting of the product"
)]
fn in_qemu(dir: &Path, vm: &VmOptions<'_>) -> Command {
    let mut machine = Command::new("qemu-system-x86_64");
    let accelerator = std::env::var(ACCELERATOR).unwrap_or_else(|_| "tcg".to_owned());
    machine.args(["-accel", &accelerator, "-cpu", "max"]);
    machine.args(["-nodefaults", "-no-user-config", "-no-reboot"]);
    machine.args(["-display", "none", "-m", &vm.guest.memory.to_string()]);
    machine.arg("-kernel").arg(dir.join("vmlinuz"));
    machine.arg("-initrd").arg(dir.join("initrd"));
    let (init, reported) = (vm.guest.init.display(), vm.dir.display());
    // The virtual machine exits on a kernel panic, such as when the init process exits.
    let more = vm.guest.words.join(" ");
    // On a busy host, the kernel's test of the emulated timer would fail.
    let line = format!("console=ttyS0 quiet panic=-1 no_timer_check {more} -- {init} {reported}");
    machine.args(["-append", &line]);
    let console = vm.console.display();
    let console = format!("file,id=console,append=on,path={console}");
    machine.args(["-chardev", &console, "-serial", "chardev:console"]);
    let disk = disk(vm.dir);
    let disk = format!("if=virtio,format=raw,file={}", disk.display());
    machine.args(["-drive", &disk]);
    let interface = format!("virtio-net-pci,netdev=wire,mac={}", mac(vm.boot.addr));
    let wire = format!("tap,id=wire,ifname={TAP},script=no,downscript=no");
    machine.args(["-netdev", &wire, "-device", &interface]);
    share(&mut machine, "root", Path::new("/"), true);
    share(&mut machine, HOST_TAG, vm.dir, false);
    for (index, dir) in vm.boot.shown.iter().enumerate() {
        share(&mut machine, &shown_tag(index), dir, true);
    }
    machine
}

/// Lets the guest mount a directory of this machine by a tag.
fn share(machine: &mut Command, tag: &str, dir: &Path, read_only: bool) {
    let state = if read_only { "on" } else { "off" };
    // Keeps inode numbers unique across several file systems.
    let files = format!(
        "local,id={tag},security_model=none,multidevs=remap,readonly={state},path={}",
        // QEMU's escape for its separator.
        dir.display().to_string().replace(',', ",,")
    );
    let device = format!("virtio-9p-pci,fsdev={tag},mount_tag={tag}");
    machine.args(["-fsdev", &files, "-device", &device]);
}

/// MAC address derived from the host's address, so that it is the same after a reboot.
fn mac(addr: Ipv4Addr) -> String {
    let [a, b, c, d] = addr.octets();
    format!("52:54:{a:02x}:{b:02x}:{c:02x}:{d:02x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_guest_has_a_unique_unicast_mac_address() {
        assert_eq!(mac(Ipv4Addr::new(10, 77, 0, 11)), "52:54:0a:4d:00:0b");
    }
}
