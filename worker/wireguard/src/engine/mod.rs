//! Implements the WireGuard protocol between packets and datagrams, with rotation of pre-shared
//! keys.
//!
//! The cryptography is boringtun's `Tunn`, which holds one handshake's worth of state with one
//! pre-shared key that cannot be changed. So a peer has several of them, called sessions here: each
//! handshake that the other side initiates gets a session of its own, and so does each key epoch
//! that this side initiates. Packets are sent with the session that was confirmed last; older ones
//! still receive until they are idle. So neither a new key nor a failed handshake ever interrupts
//! traffic.
//!
//! Both sides need not change epochs together: the responder answers a handshake with every key
//! that it knows, and only the one that the initiator used succeeds.

mod peer;
mod session;
#[cfg(test)]
mod tests;

use crate::key::PublicKey;
use crate::spec::DeviceSpec;
use boringtun::noise::handshake::parse_handshake_anon;
use boringtun::noise::rate_limiter::RateLimiter;
use boringtun::noise::{Packet, Tunn, TunnResult};
use boringtun::x25519;
use ipnet::Ipv4Net;
use parking_lot::RwLock;
use peer::Peer;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Buffer size in bytes for the largest packet with WireGuard's overhead.
pub const BUFFER: usize = (64 << 10) + 256;

/// Interval of [`Engine::tick`]; the protocol's timers are whole seconds.
pub const TICK: Duration = Duration::from_millis(250);

/// Rate limit of handshakes per second, above which initiators must first prove their address
/// (cookie reply): a core handles about 1,500, and all peers of a large cluster may connect at
/// once.
const HANDSHAKES_PER_SECOND: u64 = 512;

/// Maximum number of handshakes that a new key epoch starts in one tick. Thousands at once would
/// hold up packets for a second; the previous key serves meanwhile.
const REKEYS_PER_TICK: usize = 16;

/// Where a peer's datagrams come from and go to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The peer's address and port.
    pub remote: SocketAddr,
    /// The address that it called: its NAT accepts answers from no other.
    pub local: Option<IpAddr>,
}

impl From<SocketAddr> for Endpoint {
    fn from(remote: SocketAddr) -> Self {
        Endpoint { remote, local: None }
    }
}

/// Receives the output of an engine.
pub trait Sink {
    /// Sends a datagram to the network.
    fn datagram(&mut self, to: Endpoint, bytes: &[u8]);
    /// Delivers a decrypted packet to the tunnel device.
    fn packet(&mut self, bytes: &[u8]);
}

/// Counts dropped packets by reason, since the device was created.
#[derive(Debug, Default)]
struct Counters {
    no_peer: AtomicU64,
    no_key: AtomicU64,
    foreign_source: AtomicU64,
    refused: AtomicU64,
}

/// The status of an engine.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// All peers, ordered by address.
    pub peers: Vec<PeerStatus>,
    /// Packets to an unknown address.
    pub no_peer: u64,
    /// Packets to a peer without a key.
    pub no_key: u64,
    /// Packets whose source is not the address of the peer that sent them.
    pub foreign_source: u64,
    /// Datagrams that belong to no session, are replayed, or were modified.
    pub refused: u64,
}

/// The status of a peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerStatus {
    /// The peer's public key.
    pub public_key: PublicKey,
    /// The peer's tunnel address.
    pub address: IpAddr,
    /// The address and port for encrypted packets.
    pub endpoint: SocketAddr,
    /// Key epoch of the session used for sending; `None` without a session.
    pub epoch: Option<u64>,
    /// Number of sessions, including handshakes in progress. Its serialized name is kept for
    /// compatibility with other versions.
    #[serde(rename = "lines")]
    pub sessions: usize,
    /// Time since the handshake of the session used for sending; older processes do not report it.
    #[serde(default)]
    pub since_handshake: Option<Duration>,
    /// Its traffic; older processes do not report it.
    #[serde(default)]
    pub traffic: Option<Traffic>,
}

/// The traffic with a peer since it was configured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Bytes for the peer. This grows even while no handshake succeeds.
    pub sent: u64,
    /// Authenticated bytes from the peer.
    pub received: u64,
}

/// The device's own key pair.
#[derive(Clone)]
struct DeviceKeys {
    private: x25519::StaticSecret,
    public: x25519::PublicKey,
}

/// All peers by public key and tunnel address, with the device's keys.
struct PeerTable {
    me: DeviceKeys,
    limiter: Arc<RateLimiter>,
    by_key: HashMap<PublicKey, Arc<Peer>>,
    by_address: HashMap<IpAddr, Arc<Peer>>,
    /// The peers' routes, and the prefix lengths among them, longest first.
    by_route: HashMap<Ipv4Net, Arc<Peer>>,
    prefix_lengths: Vec<u8>,
}

/// Maps random session indices to peers. Each session has one.
type SessionIndices = RwLock<HashMap<u32, Arc<Peer>>>;

/// Implements WireGuard for all peers of a device. Thread-safe.
pub struct Engine {
    table: RwLock<PeerTable>,
    indices: SessionIndices,
    counters: Counters,
}

impl fmt::Debug for Engine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Engine").finish_non_exhaustive()
    }
}

/// The environment of a peer for one call.
struct Context<'a, S> {
    me: &'a DeviceKeys,
    indices: &'a SessionIndices,
    counters: &'a Counters,
    now: Instant,
    buffer: &'a mut [u8],
    out: &'a mut S,
}

impl DeviceKeys {
    fn of(private: &[u8; 32]) -> DeviceKeys {
        let private = x25519::StaticSecret::from(*private);
        let public = x25519::PublicKey::from(&private);
        DeviceKeys { private, public }
    }
}

impl PeerTable {
    fn new(me: DeviceKeys) -> PeerTable {
        let limiter = Arc::new(RateLimiter::new(&me.public, HANDSHAKES_PER_SECOND));
        PeerTable {
            me,
            limiter,
            by_key: HashMap::new(),
            by_address: HashMap::new(),
            by_route: HashMap::new(),
            prefix_lengths: Vec::new(),
        }
    }

    fn index_addresses(&mut self) {
        let peers = || self.by_key.values();
        self.by_address = peers().map(|peer| (peer.address(), Arc::clone(peer))).collect();
        self.by_route = peers()
            .flat_map(|peer| peer.routes().into_iter().map(|net| (net.trunc(), Arc::clone(peer))))
            .collect();
        let lengths: BTreeSet<_> = self.by_route.keys().map(Ipv4Net::prefix_len).collect();
        self.prefix_lengths = lengths.into_iter().rev().collect();
    }

    fn peer_for(&self, to: IpAddr) -> Option<&Arc<Peer>> {
        self.by_address.get(&to).or_else(|| {
            let IpAddr::V4(to) = to else {
                return None;
            };
            let of_length =
                |length: &u8| self.by_route.get(&Ipv4Net::new(to, *length).ok()?.trunc());
            self.prefix_lengths.iter().find_map(of_length)
        })
    }
}

impl Engine {
    /// Creates an engine without peers. `buffer` in the other calls is [`BUFFER`] bytes.
    pub fn new(private_key: &crate::key::Secret) -> Engine {
        Engine {
            table: RwLock::new(PeerTable::new(DeviceKeys::of(private_key.expose()))),
            indices: SessionIndices::default(),
            counters: Counters::default(),
        }
    }

    /// Configures the peers. Sessions of those that stay continue; a new key epoch starts a
    /// handshake where a session is in use, immediately unless there are many.
    pub fn configure<S: Sink>(
        &self,
        spec: &DeviceSpec,
        now: Instant,
        buffer: &mut [u8],
        out: &mut S,
    ) {
        let mut table = self.table.write();
        let me = DeviceKeys::of(spec.private_key.expose());
        if me.public != table.me.public {
            // A new private key invalidates all sessions.
            *table = PeerTable::new(me.clone());
            self.indices.write().clear();
        }
        let wanted: HashMap<_, _> = spec
            .peers
            .iter()
            .filter(|peer| peer.active_key().is_some())
            .map(|peer| (peer.public_key, peer))
            .collect();
        let taken: HashSet<_> = wanted.values().map(|peer| peer.address).collect();
        let gone: Vec<_> = table
            .by_key
            .iter()
            .filter(|(key, peer)| {
                let address = peer.address();
                let kept = spec.keep.contains(&address) && !taken.contains(&address);
                !wanted.contains_key(key) && !kept
            })
            .map(|(key, _)| *key)
            .collect();
        for key in gone {
            if let Some(peer) = table.by_key.remove(&key) {
                peer.unregister(&self.indices);
            }
        }
        let mut rekeys = REKEYS_PER_TICK;
        for (key, peer) in wanted {
            let known = table.by_key.entry(key).or_insert_with(|| Arc::new(Peer::new(peer)));
            let mut context = Context {
                me: &me,
                indices: &self.indices,
                counters: &self.counters,
                now,
                buffer,
                out,
            };
            Peer::update(known, peer, &mut rekeys, &mut context);
        }
        table.index_addresses();
    }

    /// Encrypts a packet for the peer with its destination address. Without a session the packet is
    /// queued.
    pub fn from_tunnel<S: Sink>(
        &self,
        packet: &[u8],
        now: Instant,
        buffer: &mut [u8],
        out: &mut S,
    ) {
        let table = self.table.read();
        let to = Tunn::dst_address(packet);
        let Some(peer) = to.and_then(|to| table.peer_for(to)) else {
            count(&self.counters.no_peer);
            return;
        };
        let mut context = Context {
            me: &table.me,
            indices: &self.indices,
            counters: &self.counters,
            now,
            buffer,
            out,
        };
        Peer::send(peer, packet, &mut context);
    }

    /// Handles a datagram received from `from`.
    pub fn from_network<S: Sink>(
        &self,
        from: impl Into<Endpoint>,
        datagram: &[u8],
        now: Instant,
        buffer: &mut [u8],
        out: &mut S,
    ) {
        let from = from.into();
        let table = self.table.read();
        let peer = match kind(datagram) {
            Some(Kind::Initiation) => self.initiator(&table, from, datagram, out),
            Some(Kind::Of(index)) => self.indices.read().get(&index).cloned(),
            None => None,
        };
        let Some(peer) = peer else {
            count(&self.counters.refused);
            return;
        };
        let mut context = Context {
            me: &table.me,
            indices: &self.indices,
            counters: &self.counters,
            now,
            buffer,
            out,
        };
        match kind(datagram) {
            Some(Kind::Of(index)) => Peer::receive(&peer, index, from, datagram, &mut context),
            Some(Kind::Initiation) | None => {
                Peer::answer_handshake(&peer, from, datagram, &mut context)
            }
        }
    }

    /// Identifies the initiator of a handshake without keeping state. Above the rate limit it must
    /// first prove its address.
    fn initiator(
        &self,
        table: &PeerTable,
        from: Endpoint,
        datagram: &[u8],
        out: &mut impl Sink,
    ) -> Option<Arc<Peer>> {
        let mut cookie = [0; 64];
        let verified = table.limiter.verify_packet(Some(from.remote.ip()), datagram, &mut cookie);
        match verified {
            Ok(Packet::HandshakeInit(init)) => {
                let half = parse_handshake_anon(&table.me.private, &table.me.public, &init).ok()?;
                let key = PublicKey(half.peer_static_public);
                table.by_key.get(&key).cloned()
            }
            Err(TunnResult::WriteToNetwork(cookie)) => {
                out.datagram(from, cookie);
                None
            }
            Ok(_) | Err(_) => None,
        }
    }

    /// Runs timers: retries of handshakes, keepalives, expiry of sessions.
    pub fn tick<S: Sink>(&self, now: Instant, buffer: &mut [u8], out: &mut S) {
        let table = self.table.read();
        table.limiter.reset_count();
        let mut rekeys = REKEYS_PER_TICK;
        for peer in self.peers_with_sessions() {
            let mut context = Context {
                me: &table.me,
                indices: &self.indices,
                counters: &self.counters,
                now,
                buffer,
                out,
            };
            Peer::tick(&peer, &mut rekeys, &mut context);
        }
    }

    /// Lists the peers that have timers. In a large cluster most have none.
    fn peers_with_sessions(&self) -> Vec<Arc<Peer>> {
        let mut peers: Vec<_> = self.indices.read().values().cloned().collect();
        peers.sort_unstable_by_key(Arc::as_ptr);
        peers.dedup_by_key(|peer| Arc::as_ptr(peer));
        peers
    }

    /// Returns the status of all peers.
    pub fn status(&self) -> Status {
        let table = self.table.read();
        let mut peers: Vec<_> = table.by_key.values().map(|peer| peer.status()).collect();
        peers.sort_by_key(|peer| peer.address);
        let read = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        Status {
            peers,
            no_peer: read(&self.counters.no_peer),
            no_key: read(&self.counters.no_key),
            foreign_source: read(&self.counters.foreign_source),
            refused: read(&self.counters.refused),
        }
    }
}

fn count(counter: &AtomicU64) {
    counter.fetch_add(1, Ordering::Relaxed);
}

enum Kind {
    Initiation,
    /// For the session with this index.
    Of(u32),
}

/// Parses the type of a datagram, and the index of its receiver, which every message but the first
/// has.
fn kind(datagram: &[u8]) -> Option<Kind> {
    let at = match datagram.first()? {
        1 => return Some(Kind::Initiation),
        2 => 8,
        3 | 4 => 4,
        _ => return None,
    };
    let index = datagram.get(at..at + 4)?.try_into().ok()?;
    Some(Kind::Of(u32::from_le_bytes(index) >> 8))
}
