//! Builds the overlay network to compare with, using Debian's standard tools: VXLAN between two
//! hosts, optionally over WireGuard.

use crate::data_plane;
use crate::data_plane::traffic::KillOnDrop;
use crate::data_plane::{TempNetns, run};
use anyhow::Context;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::fs;
use std::fs::OpenOptions;
use std::io::Write;
use std::net::{IpAddr, Ipv4Addr};
use std::os::unix::fs::OpenOptionsExt;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;
use weft_pki::tunnel::TunnelSecret;
use weft_rig::{Host, Rig, poll};

/// Timeout for a device to appear.
const TIMEOUT: Duration = Duration::from_secs(10);
/// UDP port of the tunnel.
const PORT: &str = "51999";

/// Parameters of a manually configured network.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Plan {
    /// Prefix of its device names.
    pub(crate) name: &'static str,
    /// Its VXLAN identifier.
    pub(crate) id: &'static str,
    /// Underlay addresses of the hosts.
    pub(crate) over: [IpAddr; 2],
    /// MTU of the underlay in bytes.
    pub(crate) mtu: u32,
}

/// VXLAN overhead over IPv4, in bytes.
const HEADERS: u32 = 50;

/// Two namespaces on one VXLAN network, with a bridge and a veth pair on each host, like Weft's
/// networks, but without firewall rules.
#[derive(Debug)]
pub(crate) struct ManualOverlay {
    ends: [TempNetns; 2],
}

impl ManualOverlay {
    /// Creates the network, with the largest MTU that fits.
    pub(crate) fn new(rig: &Rig, hosts: [&Host; 2], plan: Plan) -> anyhow::Result<ManualOverlay> {
        let name = plan.name;
        let space = |n: usize| TempNetns::new(rig.layout().netns(&format!("{name}{n}")));
        let ends = [space(1)?, space(2)?];
        let [one, two] = plan.over;
        let mtu = (plan.mtu - HEADERS).to_string();
        for ((host, end), (at, local, remote)) in
            hosts.iter().zip(&ends).zip([(1, one, two), (2, two, one)])
        {
            let (host, inside) = (host.netns().open()?, end.netns());
            let [bridge, vxlan, port] = ["b", "v", "p"].map(|kind| format!("{name}{kind}"));
            let (local, remote) = (local.to_string(), remote.to_string());
            let path = end.path().display().to_string();
            let own = format!("{}/24", ManualOverlay::addr(at));
            let tunnel = ["id", plan.id, "dstport", "4790", "local", &local, "remote", &remote];
            let pair = ["type", "veth", "peer", "name", "eth0", "netns", &path];
            let on_host: [&[&str]; 5] = [
                &["add", &bridge, "type", "bridge"],
                &[&["add", &vxlan, "type", "vxlan"], &tunnel[..]].concat(),
                &[&["add", &port], &pair[..]].concat(),
                &["set", &vxlan, "mtu", &mtu, "master", &bridge],
                &["set", &port, "mtu", &mtu, "master", &bridge],
            ];
            for args in on_host {
                run(&host, &[&["ip", "link"], args].concat())?;
            }
            for device in [&bridge, &vxlan, &port] {
                run(&host, &["ip", "link", "set", device, "up"])?;
            }
            run(inside, &["ip", "address", "add", &own, "dev", "eth0"])?;
            run(inside, &["ip", "link", "set", "eth0", "mtu", &mtu, "up"])?;
        }
        Ok(ManualOverlay { ends })
    }

    /// The path from one end to the other.
    pub(crate) fn path(&self) -> data_plane::Path {
        let [from, to] = &self.ends;
        data_plane::Path {
            from: from.netns().clone(),
            to: to.netns().clone(),
            addr: ManualOverlay::addr(2).into(),
        }
    }

    fn addr(end: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 79, 0, end)
    }
}

/// WireGuard implementation of a manual tunnel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cipher {
    /// wireguard-go, a userspace process at each end.
    Process,
    /// The kernel.
    Kernel,
}

/// An encrypted tunnel between two hosts.
#[derive(Debug)]
pub(crate) struct Tunnel {
    _processes: Vec<KillOnDrop>,
}

impl Tunnel {
    /// Largest packet in bytes.
    pub(crate) const MTU: u32 = 1420;

    /// Starts both ends; private keys are in `dir` meanwhile.
    pub(crate) fn new(dir: &Path, hosts: [&Host; 2], cipher: Cipher) -> anyhow::Result<Tunnel> {
        let keys = [key(dir, 1)?, key(dir, 2)?];
        let mut processes = Vec::new();
        for (number, host) in (1..).zip(hosts) {
            let device = format!("wgo{number}");
            if cipher == Cipher::Kernel {
                let add = ["ip", "link", "add", &device, "type", "wireguard"];
                run(&host.netns().open()?, &add)?;
                continue;
            }
            let mut command = Command::new("wireguard-go");
            command.args(["--foreground", &device]);
            command.stdout(Stdio::null()).stderr(Stdio::null());
            let process = host.spawn(&mut command)?.context("start wireguard-go")?;
            processes.push(KillOnDrop(process));
        }
        let [one, two] = hosts;
        for (number, host, other, public) in [(1, one, two, &keys[1]), (2, two, one, &keys[0])] {
            let (device, netns) = (format!("wgo{number}"), host.netns().open()?);
            let endpoint = format!("{}:{PORT}", other.addr());
            let allowed = format!("{}/32", Tunnel::addr(3 - number));
            let private = dir.join(format!("key{number}")).display().to_string();
            let own = ["listen-port", PORT, "private-key", &private];
            let peer = ["peer", public, "endpoint", &endpoint, "allowed-ips", &allowed];
            let set = [&["wg", "set", &device], &own[..], &peer[..]].concat();
            // `wg` removes a socket on which nothing listens yet.
            let listens = || UnixStream::connect(socket(number)).ok();
            if cipher == Cipher::Process {
                poll::until(TIMEOUT, listens).context("wireguard-go does not listen")?;
            }
            run(&netns, &set)?;
            let addr = format!("{}/24", Tunnel::addr(number));
            run(&netns, &["ip", "address", "add", &addr, "dev", &device])?;
            let mtu = Tunnel::MTU.to_string();
            run(&netns, &["ip", "link", "set", &device, "mtu", &mtu, "up"])?;
        }
        for number in [1, 2] {
            fs::remove_file(dir.join(format!("key{number}")))?;
        }
        Ok(Tunnel { _processes: processes })
    }

    /// The address of one end in the tunnel.
    pub(crate) fn addr(end: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 78, 0, end)
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        // Killed processes leave their sockets behind.
        for number in [1, 2] {
            drop(fs::remove_file(socket(number)));
        }
    }
}

/// Control socket of one end.
fn socket(number: u8) -> PathBuf {
    PathBuf::from(format!("/var/run/wireguard/wgo{number}.sock"))
}

/// Writes a new private key into `dir`; returns its public half.
fn key(dir: &Path, number: u8) -> anyhow::Result<String> {
    let secret = TunnelSecret::generate()?;
    let path = dir.join(format!("key{number}"));
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(0o600).open(path)?;
    let text = BASE64_STANDARD.encode(secret.expose().expose());
    file.write_all(text.as_bytes())?;
    Ok(secret.public().to_string())
}
