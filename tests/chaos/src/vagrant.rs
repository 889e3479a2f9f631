//! Controls the machines of `make up` through libvirt and SSH.

use anyhow::{Context, ensure};
use serde::Deserialize;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Tunnels need root, since only root may open the daemon's socket.
const ADMIT_ROOT: &str = "sudo mkdir -p /root/.ssh && \
     sudo sh -c 'cd /root/.ssh && touch authorized_keys && sort -u -o authorized_keys authorized_keys - && sync' \
     <.ssh/authorized_keys";

#[derive(Deserialize)]
struct Settings {
    managers: u8,
    workers: u8,
}

/// A virtual machine.
#[derive(Debug)]
pub(crate) struct Machine {
    pub(crate) name: String,
    pub(crate) addr: Ipv4Addr,
    pub(crate) is_manager: bool,
    domain: String,
    ssh_config: PathBuf,
    tunnel: Option<Child>,
}

/// Lists the machines of the directory with the Vagrantfile, managers first.
pub(crate) fn machines(dir: &Path) -> anyhow::Result<Vec<Machine>> {
    let state = dir.join(".vagrant");
    let settings = fs::read(state.join("settings.json")).context("run \"make up\" first")?;
    let Settings { managers, workers } = serde_json::from_slice(&settings)?;
    let machine = |number: u8| {
        let name = format!("n{number}");
        let domain = fs::read_to_string(state.join(format!("machines/{name}/libvirt/id")));
        Ok(Machine {
            domain: domain.with_context(|| format!("{name} is no machine of libvirt"))?,
            name,
            addr: Ipv4Addr::new(192, 168, 56, 10 + number),
            is_manager: number <= managers,
            ssh_config: state.join("ssh_config"),
            tunnel: None,
        })
    };
    (1..=managers + workers).map(machine).collect()
}

fn succeed(command: &mut Command) -> anyhow::Result<()> {
    let output = command.stdin(Stdio::null()).output().with_context(|| format!("{command:?}"))?;
    ensure!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

impl Machine {
    fn ssh(&self) -> Command {
        let mut ssh = Command::new("ssh");
        ssh.arg("-F").arg(&self.ssh_config).arg("-o").arg(format!("HostName={}", self.addr));
        ssh.args(["-o", "BatchMode=yes", "-o", "ConnectTimeout=30", &self.name]);
        ssh
    }

    fn virsh(&self, verb: &str) -> anyhow::Result<()> {
        succeed(Command::new("virsh").args(["-c", "qemu:///system", verb, self.domain.trim()]))
    }

    pub(crate) fn admit_root(&self) -> anyhow::Result<()> {
        succeed(self.ssh().arg(ADMIT_ROOT))
    }

    /// Leads a local socket to the daemon's, unless that is under way. It fails while the machine boots.
    pub(crate) fn keep_tunnel(&mut self, socket: &Path) -> anyhow::Result<()> {
        if self.tunnel.as_mut().is_some_and(|tunnel| matches!(tunnel.try_wait(), Ok(None))) {
            return Ok(());
        }
        let mut ssh = self.ssh();
        ssh.args(["-N", "-l", "root", "-o", "StreamLocalBindUnlink=yes", "-L"]);
        ssh.arg(format!("{}:/run/weft/weft.sock", socket.display()));
        self.tunnel = Some(ssh.stdin(Stdio::null()).stderr(Stdio::null()).spawn()?);
        Ok(())
    }

    /// Loses whatever the machine has not written to its disk, unlike `vagrant halt --force`.
    pub(crate) fn cut_power(&mut self) -> anyhow::Result<()> {
        self.virsh("destroy")?;
        self.close_tunnel();
        Ok(())
    }

    pub(crate) fn power_on(&self) -> anyhow::Result<()> {
        self.virsh("start")
    }

    fn close_tunnel(&mut self) {
        if let Some(mut tunnel) = self.tunnel.take() {
            drop(tunnel.kill().and_then(|()| tunnel.wait()));
        }
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.close_tunnel();
    }
}
