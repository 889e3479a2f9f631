//! A relay can neither read nor forge what it forwards, and another one replaces it.

use super::internet::{Internet, Machine, words};
use super::paths::{self, Reports};
use super::traffic::{self, PADDING_BYTES, Task};
use anyhow::{Context, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, UdpSocket};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use weft_proto::defaults::VXLAN_PORT;
use weft_rig::Netns;

/// Port of the relayed tunnel, inside the encryption namespace.
const RELAYED_PORT: u16 = 51841;

/// Port on which tasks listen for forged frames.
const TASK_PORT: u16 = 7200;

/// Option of `nsenter` for the encryption namespace.
fn encryption_netns(machine: &Machine) -> String {
    format!("--net={}", machine.host.run_dir().join("netns/encryption").display())
}

fn contains(bytes: &[u8], text: &str) -> bool {
    memchr::memmem::find(bytes, text.as_bytes()).is_some()
}

/// A packet capture on `eth0`, or on `wg0`, where the outer encryption is removed.
struct Capture {
    tcpdump: Child,
    file: PathBuf,
}

impl Capture {
    fn start(net: &Internet, machine: &Machine, link: &str) -> anyhow::Result<Capture> {
        let file = machine.host.dir().join(format!("{link}.pcap"));
        let mut command = Command::new("nsenter");
        if link == "wg0" {
            command.arg(encryption_netns(machine));
        }
        // With whole packets of the largest size, the buffer would hold only a few.
        command
            .args(words("tcpdump -Z root --immediate-mode -U -s 9000 -B 16384 -i"))
            .args([link, "-w"])
            .arg(&file)
            .stdout(Stdio::null())
            .stderr(Stdio::null());
        let capture = Capture { tcpdump: machine.host.spawn_here(&mut command)??, file };
        capture.wait(net, "tcpdump", |bytes| !bytes.is_empty())?;
        Ok(capture)
    }

    /// Waits until what was captured passes a check, and returns it.
    fn wait(
        &self,
        net: &Internet,
        what: &str,
        check: impl Fn(&[u8]) -> bool,
    ) -> anyhow::Result<Vec<u8>> {
        net.cluster.wait(what, || fs::read(&self.file).ok().filter(|bytes| check(bytes)))
    }
}

impl Drop for Capture {
    fn drop(&mut self) {
        drop(self.tcpdump.kill());
        drop(self.tcpdump.wait());
    }
}

pub(super) fn check_that_it_sees_no_clear_text(
    net: &Internet,
    from: &Machine,
    to: &Machine,
) -> anyhow::Result<()> {
    const REQUESTS: usize = 40;
    let (secret, for_relay) = ("only-for-the-other-home.", "for-the-task-of-the-relay.");
    let relay = paths::wait_for_relay(net, from, to)?;
    let (outside, inside) =
        (Capture::start(net, relay, "eth0")?, Capture::start(net, relay, "wg0")?);
    let sender = traffic::task_on(net, "web", from)?;
    for (machine, count, marker) in [(to, REQUESTS, secret), (relay, 1, for_relay)] {
        let address = format!("{}:8000", traffic::task_on(net, "web", machine)?.addr);
        traffic::fetch(&address, count, marker, |args| traffic::run_in(net, &sender, args))?;
    }
    // What is meant for the relay shows that clear text would be found.
    let is_complete = |bytes: &[u8]| bytes.len() > REQUESTS * PADDING_BYTES;
    let inside =
        inside.wait(net, "the relayed requests, and clear text for the relay", |bytes| {
            is_complete(bytes) && contains(bytes, for_relay)
        })?;
    let outside = outside.wait(net, "the relayed requests", is_complete)?;
    ensure!(!contains(&inside, secret), "the relay can read what it forwards");
    ensure!(!contains(&outside, secret) && !contains(&outside, for_relay), "eth0 has clear text");
    Ok(())
}

/// A task, and a socket in it.
struct Target {
    task: Task,
    vni: String,
    socket: UdpSocket,
}

impl Target {
    fn new(
        net: &Internet,
        machine: &Machine,
        service: &str,
        network: &str,
    ) -> anyhow::Result<Self> {
        let task = traffic::task_on(net, service, machine)?;
        let dirs = [machine.host.state_dir(), machine.host.run_dir()];
        let pid = weft_rig::task::process(&dirs, &task.id).context("the task has no process")?;
        let netns = Netns::at(&PathBuf::from(format!("/proc/{pid}/ns/net")));
        let socket = netns.run(|| UdpSocket::bind((Ipv4Addr::UNSPECIFIED, TASK_PORT)))??;
        socket.set_nonblocking(true)?;
        let vni = net.cluster.query_json(&["network", "inspect", network])?[0]["vni"].to_string();
        Ok(Target { task, vni, socket })
    }

    /// Sends a frame for the task, with `text` in it, from a machine's encryption namespace.
    fn send(
        &self,
        sender: &Machine,
        source: Ipv4Addr,
        (destination, port): (Ipv4Addr, u16),
        text: &str,
    ) -> anyhow::Result<()> {
        let (task, vni, netns) = (self.task.addr, &self.vni, encryption_netns(sender));
        let [a, b, c, _] = task.octets();
        let line = format!("{source} {destination} {port} {vni} {a}.{b}.{c}.99 {task} {TASK_PORT}");
        let mut args = vec!["nsenter", netns.as_str(), "/usr/bin/python3", "-c"];
        args.push(include_str!("forge.py"));
        args.extend(words(&line));
        args.push(text);
        sender.host.sh_ok(&args)?;
        Ok(())
    }

    /// The texts that have arrived since the last call.
    fn received(&self) -> Vec<String> {
        let next = || {
            let mut bytes = [0; 100];
            let length = self.socket.recv(&mut bytes).ok()?;
            Some(String::from_utf8_lossy(&bytes[..length]).into_owned())
        };
        std::iter::from_fn(next).collect()
    }
}

pub(super) fn check_that_forged_frames_are_dropped(
    net: &Internet,
    peer: &Machine,
    node: &Machine,
) -> anyhow::Result<()> {
    net.weft("network create --subnet 10.5.2.0/24 back")?;
    let place = format!("--constraint node.hostname=={}", node.name());
    net.weft(&format!("service create --name lone --network back {place} -- weft whoami"))?;
    let shared = Target::new(net, node, "web", "front")?;
    let foreign = Target::new(net, node, "lone", "back")?;
    let relay = paths::wait_for_relay(net, peer, node)?;
    let reports = Reports::read(net)?;
    let number = |machine: &Machine| -> anyhow::Result<[u8; 2]> {
        Ok(reports.node(machine)?.number.get().to_be_bytes())
    };
    let (of_peer, of_node, of_relay) = (number(peer)?, number(node)?, number(relay)?);
    let tunnel = |[high, low]: [u8; 2]| Ipv4Addr::new(169, 254, high, low);
    let carrier = |[high, low]: [u8; 2]| Ipv4Addr::new(1 + of_relay[0], of_relay[1], high, low);
    let (to_tunnel, to_carrier) = ((tunnel(of_node), VXLAN_PORT), (carrier(of_node), VXLAN_PORT));
    let capture = Capture::start(net, node, "wg0")?;

    for (target, sender, source, destination, text) in [
        (&foreign, peer, tunnel(of_peer), to_tunnel, "peer, foreign network"),
        (&shared, peer, tunnel(of_relay), to_tunnel, "peer, as the relay"),
        (&shared, peer, carrier(of_peer), to_carrier, "not forwarded: VXLAN"),
        (&shared, peer, tunnel(of_peer), to_carrier, "not forwarded: tunnel source"),
        (&shared, peer, carrier(of_peer), (carrier(of_node), 9), "not forwarded: other port"),
        (&foreign, relay, tunnel(of_relay), to_tunnel, "relay, foreign network"),
        (&shared, relay, tunnel(of_peer), to_tunnel, "relay, as the peer"),
        (&shared, relay, tunnel(of_peer), to_carrier, "relay, as the peer, to the carrier"),
        (&shared, relay, carrier(of_peer), to_tunnel, "relay, as the peer's carrier"),
        (&shared, relay, carrier(of_peer), to_carrier, "relay, between carriers"),
        (&shared, peer, carrier(of_peer), (carrier(of_node), RELAYED_PORT), "is forwarded"),
        // What both may send comes last: when it has arrived, the rest would have too.
        (&shared, peer, tunnel(of_peer), to_tunnel, "honest peer"),
        (&shared, relay, tunnel(of_relay), to_tunnel, "honest relay"),
    ] {
        target.send(sender, source, destination, text)?;
    }
    let mut arrived = BTreeSet::new();
    net.cluster.wait("the frames of members", || {
        arrived.extend(shared.received());
        (arrived.contains("honest peer") && arrived.contains("honest relay")).then_some(())
    })?;
    arrived.extend(foreign.received());
    ensure!(arrived.len() == 2, "{arrived:?}");
    // The node's own filter would hide that the relay forwards too much.
    let seen =
        capture.wait(net, "a forwarded datagram", |bytes| contains(bytes, "is forwarded"))?;
    ensure!(!contains(&seen, "not forwarded"), "the relay forwards more than the relayed tunnel");
    Ok(())
}

/// Cuts the power of the relay between two nodes, and waits until all other nodes work without it.
/// Returns how long the two were apart.
pub(super) fn kill(net: &mut Internet, from: &str, to: &str) -> anyhow::Result<Duration> {
    let (one, other) = (net.machine(from)?, net.machine(to)?);
    let relay = paths::wait_for_relay(net, one, other)?.host.clone();
    let gap = traffic::longest_gap(net, one, other, || {
        relay.cut()?;
        Ok(relay.kill_all()?)
    })?;
    println!("the loss of the relay {} cost {gap:.2?}", relay.name());
    net.cluster.managers.retain(|manager| manager.name() != relay.name());
    paths::wait_for_relay(net, net.machine(from)?, net.machine(to)?)?;
    paths::wait_until_settled(net)?;
    traffic::check(net, &traffic::web_tasks(net)?)?;
    Ok(gap)
}
