//! The hosts around the nodes: a VPN provider, servers on the internet and a LAN, and laptops.

use super::RECIPE;
use super::case::VpnCase;
use super::observe::Tunnel;
use crate::TIMEOUT;
use crate::applications::{Images, in_tests};
use anyhow::{Context, ensure};
use std::fs::{self, File};
use std::net::IpAddr;
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, PoisonError};
use weft_rig::{Host, Rig, poll};

/// A server on the internet (RFC 5737, RFC 3849).
pub(super) const INTERNET: [&str; 2] = ["198.51.100.80", "2001:db8::80"];

/// A server on the LAN that `tunnels.sh` names.
pub(super) const LAN: [&str; 2] = ["192.168.250.80", "fd00:250::80"];

/// The rig's client, which is every host's default gateway and has the addresses of all servers.
pub(super) struct Outside<'a> {
    pub(super) host: Host,
    images: &'a Images,
    /// They end with the rig.
    scripts: Mutex<Vec<Child>>,
}

impl<'a> Outside<'a> {
    pub(super) fn start(rig: &Rig, images: &'a Images, cases: &[VpnCase]) -> anyhow::Result<Self> {
        let outside = Outside { host: rig.client()?, images, scripts: Mutex::default() };
        for address in INTERNET.into_iter().chain(LAN) {
            outside.host.sh_ok(&["ip", "address", "add", address, "dev", "lo"])?;
        }
        let ports = [Tunnel::Up, Tunnel::Down]
            .into_iter()
            .flat_map(|tunnel| cases.iter().map(move |case| tunnel.outside_port(case)));
        let mut rules = vec!["add table inet around".to_owned()];
        rules.push("add chain inet around input { type filter hook input priority 0; }".to_owned());
        let mut script = vec!["outside.sh".to_owned()];
        for port in ports {
            rules.extend(counting_rules(port));
            script.push(port.to_string());
        }
        outside.host.sh_ok(&["nft", &rules.join("\n")])?;
        outside.start_script(&outside.host, &script)?;
        Ok(outside)
    }

    /// Creates a host with default routes for IPv4 and IPv6.
    pub(super) fn add_host(
        &self,
        rig: &Rig,
        name: &str,
        guest: Option<&weft_rig::guest::GuestConfig>,
    ) -> anyhow::Result<Host> {
        let host = rig.routed_host(name, guest, None)?;
        host.sh_ok(&["ip", "route", "add", "default", "via", &self.host.addr6().to_string()])?;
        Ok(host)
    }

    /// Counts the packets that have come to a port of the internet's server outside of the
    /// provider's tunnels, for each column of a table.
    pub(super) fn packets(&self, port: u16) -> anyhow::Result<Vec<u64>> {
        let chain = self.host.sh_ok(&["nft", &format!("list chain inet around port{port}")])?;
        let count = |rest: &str| Ok(rest.split(' ').next().unwrap_or_default().parse()?);
        chain.split("counter packets ").skip(1).map(count).collect()
    }

    /// Starts a script of the image on a host, and waits until it is ready.
    pub(super) fn start_script(&self, host: &Host, words: &[String]) -> anyhow::Result<()> {
        let path = host.dir().join("script.log");
        let log = File::create(&path)?;
        let mut command = self.in_image(words);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let child = host.spawn(&mut command)??;
        self.scripts.lock().unwrap_or_else(PoisonError::into_inner).push(child);
        let printed = || fs::read_to_string(&path).unwrap_or_default();
        poll::until(TIMEOUT, || ready_line(&printed()))
            .with_context(|| format!("{} does not get ready:\n{}", words[0], printed()))
            .map(drop)
    }

    /// Runs a program of the image on a host, and returns what it printed.
    pub(super) fn run(&self, host: &Host, words: &[&str]) -> anyhow::Result<String> {
        let output = host.run_within(crate::GUEST_TIMEOUT, self.in_image(words))?;
        ensure!(output.success(), "{} on {}: {}", words[0], host.name(), output.combined());
        Ok(output.stdout)
    }

    fn in_image(&self, words: &[impl AsRef<std::ffi::OsStr>]) -> Command {
        let mut command = Command::new(in_tests("scripts/run-in-image.sh"));
        command.arg(self.images.layers(RECIPE)).arg(in_tests("vpn")).args(words);
        command
    }

    /// Reaps the scripts, once the rig is gone.
    pub(super) fn wait(self) -> anyhow::Result<()> {
        let scripts = self.scripts.into_inner().unwrap_or_else(PoisonError::into_inner);
        Ok(scripts.into_iter().try_for_each(|mut child| child.wait().map(drop))?)
    }
}

/// Finds the line with which the image's scripts say that they are ready.
pub(super) fn ready_line(output: &str) -> Option<String> {
    output.lines().find(|line| line.starts_with("ready")).map(str::to_owned)
}

/// Whether an address is inside one of the tunnels, as the image's scripts number them.
pub(super) fn is_in_tunnel(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => matches!(address.octets(), [10, 8 | 64, ..]),
        IpAddr::V6(address) => matches!(address.segments(), [0xfd08 | 0xfd64, ..]),
    }
}

fn counting_rules(port: u16) -> Vec<String> {
    let [ipv4, ipv6] = INTERNET;
    let mut rules = vec![
        format!("add chain inet around port{port}"),
        format!("add rule inet around input iif {} jump port{port}", weft_rig::HOST_LINK),
    ];
    for protocol in ["tcp", "udp"] {
        for host in [format!("ip daddr {ipv4}"), format!("ip6 daddr {ipv6}")] {
            rules.push(format!(
                "add rule inet around port{port} {host} {protocol} dport {port} counter"
            ));
        }
    }
    rules
}
