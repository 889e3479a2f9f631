//! Test support: a host on the underlay that injects VXLAN packets, and a task that detects them.

use crate::traffic::run_tool;
use crate::world::World;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;
use weft_kernel::netns::Netns;

/// Port on which the task listens for injected packets.
const PORT: u16 = 7200;

/// Wait after the last packet, generous enough for a busy machine.
const SETTLED: Duration = Duration::from_millis(500);

/// Size of a burst of background packets, and the pause after it.
const BATCH: usize = 200;
const PAUSE: Duration = Duration::from_millis(2);

/// A VXLAN packet with a UDP datagram for a task in it.
pub(super) fn frame(vni: u32, from: [u8; 4], to: [u8; 4]) -> Vec<u8> {
    let [_, a, b, c] = vni.to_be_bytes();
    let mut bytes = vec![8, 0, 0, 0, a, b, c, 0];
    // Ethernet: the task's address, and one that looks like another task's.
    bytes.extend([2, 0, to[0], to[1], to[2], to[3]]);
    bytes.extend([2, 0, from[0], from[1], from[2], from[3]]);
    bytes.extend([8, 0]);
    let payload = b"injected";
    let length = u16::try_from(20 + 8 + payload.len()).unwrap();
    let mut ip = vec![0x45, 0];
    ip.extend(length.to_be_bytes());
    ip.extend([0, 0, 0x40, 0, 64, 17, 0, 0]);
    ip.extend(from);
    ip.extend(to);
    let sum = checksum(&ip);
    ip[10..12].copy_from_slice(&sum);
    bytes.extend(ip);
    bytes.extend(PORT.to_be_bytes());
    bytes.extend(PORT.to_be_bytes());
    bytes.extend(u16::try_from(8 + payload.len()).unwrap().to_be_bytes());
    // IPv4 may leave UDP without a checksum.
    bytes.extend([0, 0]);
    bytes.extend(payload);
    bytes
}

/// Clears the inner UDP checksum of a captured VXLAN packet. It was not computed yet at capture:
/// the sender's kernel offloads it to the NIC, and a veth pair has none.
pub(super) fn whole(mut packet: Vec<u8>) -> Vec<u8> {
    // After the VXLAN, Ethernet and IPv4 headers, and six bytes of the UDP header.
    let checksum = 8 + 14 + 20 + 6;
    packet[checksum..checksum + 2].fill(0);
    packet
}

fn checksum(header: &[u8]) -> [u8; 2] {
    let sum: u32 =
        header.chunks(2).map(|word| u32::from(u16::from_be_bytes([word[0], word[1]]))).sum();
    let folded = (sum & 0xffff) + (sum >> 16);
    let folded = (folded & 0xffff) + (folded >> 16);
    (!u16::try_from(folded).unwrap()).to_be_bytes()
}

/// A UDP listener in a task.
pub(super) struct Listener(UdpSocket);

impl Listener {
    pub(super) fn of(netns: &Netns) -> Listener {
        let any = SocketAddr::from(([0; 4], PORT));
        let socket = netns.run_in(|| UdpSocket::bind(any)).unwrap().unwrap();
        socket.set_read_timeout(Some(SETTLED)).unwrap();
        Listener(socket)
    }

    /// Returns the number of packets received.
    pub(super) fn received(&self) -> usize {
        let mut bytes = [0; 64];
        std::iter::from_fn(|| self.0.recv(&mut bytes).ok()).count()
    }
}

/// Returns the kernel's count of datagrams that reached a task while it had no listener.
pub(super) fn missed(netns: &Netns) -> usize {
    thread::sleep(SETTLED);
    let counters = run_tool(netns, "cat", &["/proc/net/snmp"]);
    let mut lines = counters.lines().filter_map(|line| line.strip_prefix("Udp: "));
    let (names, values) = (lines.next().unwrap(), lines.next().unwrap());
    let (_, missed) =
        names.split(' ').zip(values.split(' ')).find(|(name, _)| *name == "NoPorts").unwrap();
    missed.parse().unwrap()
}

/// Sends `count` datagrams from a task to the listener of another one. Pauses between them, since a
/// burst may be encrypted and sent as one batch.
pub(super) fn send_datagrams(from: &Netns, to: IpAddr, count: usize) {
    let socket = outbox(from, None);
    for _ in 0..count {
        socket.send_to(b"said by a member", (to, PORT)).unwrap();
        thread::sleep(PAUSE);
    }
}

fn outbox(from: &Netns, source: Option<IpAddr>) -> UdpSocket {
    let bind = SocketAddr::new(source.unwrap_or(IpAddr::from([0; 4])), 0);
    from.run_in(|| UdpSocket::bind(bind)).unwrap().unwrap()
}

/// A packet and its destination.
struct Injection {
    from: Arc<UdpSocket>,
    to: SocketAddr,
    packet: Vec<u8>,
}

/// Packets that are sent repeatedly, in turn.
pub(super) struct Flood {
    netns: Netns,
    injections: Arc<Vec<Injection>>,
    sent: Arc<AtomicUsize>,
}

/// A flood that runs in the background.
pub(super) struct RunningFlood {
    end: Arc<AtomicBool>,
    thread: JoinHandle<usize>,
}

impl Flood {
    /// Creates an empty flood that is sent from a namespace.
    pub(super) fn from(netns: &Netns) -> Flood {
        Flood { netns: netns.clone(), injections: Arc::default(), sent: Arc::default() }
    }

    /// Adds packets. Must not be called while it is running.
    pub(super) fn add(&mut self, source: Option<IpAddr>, to: SocketAddr, packets: &[Vec<u8>]) {
        let from = Arc::new(outbox(&self.netns, source));
        let injections = packets.iter().map(|packet| Injection {
            from: Arc::clone(&from),
            to,
            packet: packet.clone(),
        });
        Arc::get_mut(&mut self.injections).unwrap().extend(injections);
    }

    /// Sends `count` packets.
    pub(super) fn send(&self, count: usize) {
        fire(&self.injections, &self.sent, count);
    }

    /// Sends in the background until stopped.
    pub(super) fn run_in_background(&self) -> RunningFlood {
        let end = Arc::new(AtomicBool::new(false));
        let (injections, sent, ended) = (self.injections.clone(), self.sent.clone(), end.clone());
        let thread = thread::spawn(move || {
            let before = sent.load(Ordering::Relaxed);
            while !ended.load(Ordering::Relaxed) {
                fire(&injections, &sent, BATCH);
                // Leave CPU time for the rest of the test.
                thread::sleep(PAUSE);
            }
            sent.load(Ordering::Relaxed) - before
        });
        RunningFlood { end, thread }
    }

    /// Returns the total number of packets sent.
    pub(super) fn sent(&self) -> usize {
        self.sent.load(Ordering::Relaxed)
    }
}

impl RunningFlood {
    /// Stops the flood, and returns the number of packets sent.
    pub(super) fn end(self) -> usize {
        self.end.store(true, Ordering::Relaxed);
        self.thread.join().unwrap()
    }
}

fn fire(injections: &[Injection], sent: &AtomicUsize, count: usize) {
    let first = sent.load(Ordering::Relaxed) % injections.len();
    for injection in injections.iter().cycle().skip(first).take(count) {
        injection.from.send_to(&injection.packet, injection.to).unwrap();
    }
    sent.fetch_add(count, Ordering::Relaxed);
}

/// Gives a node the peer's tunnel address and a route to the target's, as an attacker's machine
/// would have.
pub(super) fn impersonate_peer(world: &World) {
    let attacker = world.host(2);
    let run = |args: &[&str]| run_tool(&attacker, "ip", args);
    run(&["addr", "add", "169.254.0.2/32", "dev", "eth0"]);
    let via = world.data_addr(1).to_string();
    run(&["route", "add", "169.254.0.1/32", "via", &via, "dev", "eth0"]);
}
