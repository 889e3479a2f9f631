//! Connects two engines by a simulated network, for tests.

mod epochs;
mod hostile;
mod many_peers;
mod roaming;
mod sessions;

use super::*;
use crate::key::Secret;
use crate::spec::PeerSpec;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// One of the two engines, with its addresses.
pub(super) struct End {
    pub(super) engine: Engine,
    pub(super) private: Secret,
    pub(super) address: IpAddr,
    pub(super) endpoint: SocketAddr,
    /// Decrypted packets.
    pub(super) got: Vec<Vec<u8>>,
    pub(super) told: DeviceSpec,
}

/// A datagram in flight: destination, source, content.
pub(super) type Datagram = (SocketAddr, SocketAddr, Vec<u8>);

pub(super) struct World {
    pub(super) ends: [End; 2],
    pub(super) wire: VecDeque<Datagram>,
    /// All datagrams ever sent.
    pub(super) seen: Vec<Datagram>,
    pub(super) now: Instant,
}

#[derive(Default)]
struct Out {
    datagrams: Vec<(SocketAddr, Vec<u8>)>,
    packets: Vec<Vec<u8>>,
}

impl Sink for Out {
    fn datagram(&mut self, to: Endpoint, bytes: &[u8]) {
        self.datagrams.push((to.remote, bytes.to_vec()));
    }

    fn packet(&mut self, bytes: &[u8]) {
        self.packets.push(bytes.to_vec());
    }
}

pub(super) fn shared(epoch: u64) -> Secret {
    Secret::new([u8::try_from(epoch).unwrap(); 32])
}

/// Builds an IPv4 UDP packet that contains a number.
pub(super) fn packet(from: IpAddr, to: IpAddr, number: u32) -> Vec<u8> {
    let (IpAddr::V4(from), IpAddr::V4(to)) = (from, to) else {
        panic!("IPv4 only");
    };
    let mut bytes = vec![0x45, 0, 0, 40, 0, 0, 0, 0, 64, 17, 0, 0];
    bytes.extend(from.octets());
    bytes.extend(to.octets());
    bytes.extend([0; 16]);
    bytes.extend(number.to_be_bytes());
    bytes
}

impl World {
    pub(super) fn new() -> World {
        let end = |n: u8| {
            let private = Secret::new([n; 32]);
            let told = DeviceSpec {
                private_key: private.clone(),
                peers: Vec::new(),
                keep: BTreeSet::new(),
            };
            End {
                engine: Engine::new(&private),
                private,
                address: IpAddr::from([169, 254, 0, n]),
                endpoint: SocketAddr::from(([192, 0, 2, n], 51840)),
                got: Vec::new(),
                told,
            }
        };
        World {
            ends: [end(1), end(2)],
            wire: VecDeque::new(),
            seen: Vec::new(),
            now: Instant::now(),
        }
    }

    /// Configures the other end as a peer, with these key epochs.
    pub(super) fn tell(&mut self, end: usize, epochs: &[u64], active: u64) {
        let other = &self.ends[1 - end];
        let peer = PeerSpec {
            public_key: PublicKey(DeviceKeys::of(other.private.expose()).public.to_bytes()),
            endpoint: other.endpoint,
            roaming: None,
            routes: Vec::new(),
            address: other.address,
            keys: epochs.iter().map(|e| (*e, shared(*e))).collect::<BTreeMap<_, _>>(),
            active,
        };
        let mut spec = self.ends[end].told.clone();
        spec.peers = vec![peer];
        self.configure(end, spec);
    }

    pub(super) fn configure(&mut self, end: usize, spec: DeviceSpec) {
        self.ends[end].told = spec.clone();
        self.act(end, |engine, now, buffer, out| {
            engine.configure(&spec, now, buffer, out);
        });
    }

    fn act(&mut self, end: usize, act: impl FnOnce(&Engine, Instant, &mut [u8], &mut Out)) {
        let mut out = Out::default();
        let mut buffer = vec![0; BUFFER];
        act(&self.ends[end].engine, self.now, &mut buffer, &mut out);
        let from = self.ends[end].endpoint;
        for (to, bytes) in out.datagrams {
            self.seen.push((to, from, bytes.clone()));
            self.wire.push_back((to, from, bytes));
        }
        self.ends[end].got.extend(out.packets);
    }

    /// Sends a numbered packet from one end to the other.
    pub(super) fn send(&mut self, end: usize, number: u32) {
        let packet = packet(self.ends[end].address, self.ends[1 - end].address, number);
        self.send_raw(end, &packet);
    }

    pub(super) fn send_raw(&mut self, end: usize, packet: &[u8]) {
        self.act(end, |engine, now, buffer, out| {
            engine.from_tunnel(packet, now, buffer, out);
        });
    }

    pub(super) fn deliver(&mut self, (to, from, bytes): Datagram) {
        let end = self.ends.iter().position(|end| end.endpoint == to).unwrap();
        self.act(end, |engine, now, buffer, out| {
            engine.from_network(from, &bytes, now, buffer, out);
        });
    }

    /// Delivers datagrams until none is in flight.
    pub(super) fn settle(&mut self) {
        while let Some(datagram) = self.wire.pop_front() {
            self.deliver(datagram);
        }
    }

    /// Advances the time, and runs the timers of both ends.
    pub(super) fn pass(&mut self, time: Duration) {
        self.now += time;
        for end in [0, 1] {
            self.act(end, |engine, now, buffer, out| {
                engine.tick(now, buffer, out);
            });
        }
    }

    /// Returns the numbers of the packets received by an end.
    pub(super) fn numbers(&self, end: usize) -> Vec<u32> {
        self.ends[end]
            .got
            .iter()
            .map(|bytes| u32::from_be_bytes(bytes[36..40].try_into().unwrap()))
            .collect()
    }

    pub(super) fn epoch(&self, end: usize) -> Option<u64> {
        self.ends[end].engine.status().peers.first()?.epoch
    }

    pub(super) fn sessions(&self, end: usize) -> usize {
        self.ends[end].engine.status().peers[0].sessions
    }
}
