//! Somebody on the underlay who sends VXLAN packets, and a task that would notice.

use crate::traffic::oracle;
use crate::world::World;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::thread::JoinHandle;
use std::time::Duration;
use weft_kernel::netns::Netns;

/// Where the task listens for what nobody should be able to send.
const PORT: u16 = 7200;

/// What is waited for after the last packet, on a machine that may be busy.
const SETTLED: Duration = Duration::from_millis(500);

/// Packets that are sent in one go beside something else, and the pause after them.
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

/// Takes the checksum of a recorded VXLAN packet's datagram away. Where it was recorded it is not there
/// yet: the sender's kernel leaves it to a card, and a cable between namespaces has none.
pub(super) fn whole(mut packet: Vec<u8>) -> Vec<u8> {
    // Behind the headers of VXLAN, Ethernet and IPv4, and six bytes of UDP's.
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

/// A task's ear.
pub(super) struct Ear(UdpSocket);

impl Ear {
    pub(super) fn of(netns: &Netns) -> Ear {
        let any = SocketAddr::from(([0; 4], PORT));
        let socket = netns.run_in(|| UdpSocket::bind(any)).unwrap().unwrap();
        socket.set_read_timeout(Some(SETTLED)).unwrap();
        Ear(socket)
    }

    /// How many packets came.
    pub(super) fn heard(&self) -> usize {
        let mut bytes = [0; 64];
        std::iter::from_fn(|| self.0.recv(&mut bytes).ok()).count()
    }
}

/// How many datagrams came to a task before it had an ear, as its kernel counts them.
pub(super) fn missed(netns: &Netns) -> usize {
    thread::sleep(SETTLED);
    let counters = oracle(netns, "cat", &["/proc/net/snmp"]);
    let mut lines = counters.lines().filter_map(|line| line.strip_prefix("Udp: "));
    let (names, values) = (lines.next().unwrap(), lines.next().unwrap());
    let (_, missed) =
        names.split(' ').zip(values.split(' ')).find(|(name, _)| *name == "NoPorts").unwrap();
    missed.parse().unwrap()
}

/// Has a task say so many things to the ear of another one; with pauses, since what is said in one go
/// may also be encrypted and sent in one.
pub(super) fn speak(from: &Netns, to: IpAddr, count: usize) {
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

/// A packet, and where it is sent.
struct Shot {
    from: Arc<UdpSocket>,
    to: SocketAddr,
    packet: Vec<u8>,
}

/// Packets that are sent again and again, by turns.
pub(super) struct Storm {
    netns: Netns,
    shots: Arc<Vec<Shot>>,
    sent: Arc<AtomicUsize>,
}

/// A storm that goes on by itself.
pub(super) struct Blowing {
    end: Arc<AtomicBool>,
    thread: JoinHandle<usize>,
}

impl Storm {
    /// Of nothing yet, out of a namespace.
    pub(super) fn from(netns: &Netns) -> Storm {
        Storm { netns: netns.clone(), shots: Arc::default(), sent: Arc::default() }
    }

    /// Adds packets. Not while it blows.
    pub(super) fn add(&mut self, source: Option<IpAddr>, to: SocketAddr, packets: &[Vec<u8>]) {
        let from = Arc::new(outbox(&self.netns, source));
        let shots = packets.iter().map(|packet| Shot {
            from: Arc::clone(&from),
            to,
            packet: packet.clone(),
        });
        Arc::get_mut(&mut self.shots).unwrap().extend(shots);
    }

    /// Sends so many.
    pub(super) fn send(&self, count: usize) {
        fire(&self.shots, &self.sent, count);
    }

    /// Sends until it is told to end.
    pub(super) fn blow(&self) -> Blowing {
        let end = Arc::new(AtomicBool::new(false));
        let (shots, sent, ended) = (self.shots.clone(), self.sent.clone(), end.clone());
        let thread = thread::spawn(move || {
            let before = sent.load(Ordering::Relaxed);
            while !ended.load(Ordering::Relaxed) {
                fire(&shots, &sent, BATCH);
                // What goes on meanwhile needs the processor too.
                thread::sleep(PAUSE);
            }
            sent.load(Ordering::Relaxed) - before
        });
        Blowing { end, thread }
    }

    /// How many were sent in all.
    pub(super) fn sent(&self) -> usize {
        self.sent.load(Ordering::Relaxed)
    }
}

impl Blowing {
    /// How many were sent.
    pub(super) fn end(self) -> usize {
        self.end.store(true, Ordering::Relaxed);
        self.thread.join().unwrap()
    }
}

fn fire(shots: &[Shot], sent: &AtomicUsize, count: usize) {
    let first = sent.load(Ordering::Relaxed) % shots.len();
    for shot in shots.iter().cycle().skip(first).take(count) {
        shot.from.send_to(&shot.packet, shot.to).unwrap();
    }
    sent.fetch_add(count, Ordering::Relaxed);
}

/// Gives a node, as an attacker's machine would have it, the tunnel address of the peer and a way to
/// that of its victim.
pub(super) fn pretend(world: &World) {
    let attacker = world.host(2);
    let run = |words: &[&str]| oracle(&attacker, "ip", words);
    run(&["addr", "add", "169.254.0.2/32", "dev", "eth0"]);
    let via = world.data_addr(1).to_string();
    run(&["route", "add", "169.254.0.1/32", "via", &via, "dev", "eth0"]);
}
