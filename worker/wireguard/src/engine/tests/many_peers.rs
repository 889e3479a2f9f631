//! Tests what an engine does for peers that it has no traffic with, and for many that it has.

use super::*;

/// An engine with many peers, of which only the first `active` ones exist and get packets.
struct Hub {
    engine: Engine,
    spec: DeviceSpec,
    others: BTreeMap<SocketAddr, Engine>,
    buffer: Vec<u8>,
    now: Instant,
}

fn address(n: u16) -> IpAddr {
    let [high, low] = n.to_be_bytes();
    IpAddr::from([169, 254, high, low])
}

fn peer(n: u16, public_key: PublicKey) -> PeerSpec {
    PeerSpec {
        roaming: None,
        routes: Vec::new(),
        public_key,
        endpoint: SocketAddr::new(address(n), 51840),
        address: address(n),
        keys: BTreeMap::from([(1, shared(1)), (2, shared(2))]),
        active: 1,
    }
}

fn private(n: u16) -> Secret {
    let mut bytes = [7; 32];
    bytes[4..6].copy_from_slice(&n.to_be_bytes());
    Secret::new(bytes)
}

impl Hub {
    fn of(peers: u16, active: u16) -> Hub {
        let public = |n| PublicKey(DeviceKeys::of(private(n).expose()).public.to_bytes());
        let spec = |n, peers| DeviceSpec { private_key: private(n), peers, keep: BTreeSet::new() };
        // No handshake needs the keys of idle peers.
        let key = |n| if n <= active { public(n) } else { PublicKey(*private(n).expose()) };
        let mut hub = Hub {
            engine: Engine::new(&private(0)),
            spec: spec(0, (1..=peers).map(|n| peer(n, key(n))).collect()),
            others: BTreeMap::new(),
            buffer: vec![0; BUFFER],
            now: Instant::now(),
        };
        hub.configure(&hub.spec.clone());
        for n in 1..=active {
            let (other, spec) = (Engine::new(&private(n)), spec(n, vec![peer(0, public(0))]));
            other.configure(&spec, hub.now, &mut hub.buffer, &mut Out::default());
            hub.others.insert(SocketAddr::new(address(n), 51840), other);
        }
        assert_eq!(hub.send_to_all(), usize::from(active));
        hub
    }

    fn configure(&mut self, spec: &DeviceSpec) -> usize {
        let mut out = Out::default();
        self.engine.configure(spec, self.now, &mut self.buffer, &mut out);
        self.exchange(out).0
    }

    fn tick(&mut self) -> usize {
        let mut out = Out::default();
        self.now += TICK;
        self.engine.tick(self.now, &mut self.buffer, &mut out);
        self.exchange(out).0
    }

    /// Returns the number of packets that arrived.
    fn send_to_all(&mut self) -> usize {
        let mut out = Out::default();
        for other in self.others.keys() {
            let packet = packet(address(0), other.ip(), 0);
            self.engine.from_tunnel(&packet, self.now, &mut self.buffer, &mut out);
        }
        self.exchange(out).1
    }

    /// Delivers what the hub sends, and the answers. Counts its handshakes, and arrived packets.
    fn exchange(&mut self, mut out: Out) -> (usize, usize) {
        let (mut handshakes, mut packets) = (0, 0);
        while let Some((to, datagram)) = out.datagrams.pop() {
            handshakes += usize::from(datagram[0] == 1);
            let mut back = Out::default();
            self.others[&to].from_network(to, &datagram, self.now, &mut self.buffer, &mut back);
            packets += back.packets.len();
            for (_, datagram) in back.datagrams {
                self.engine.from_network(to, &datagram, self.now, &mut self.buffer, &mut out);
            }
        }
        (handshakes, packets)
    }
}

#[test]
fn timers_run_only_for_peers_with_a_session() {
    for peers in [100, 2_000] {
        let hub = Hub::of(peers, 3);
        assert_eq!(hub.engine.peers_with_sessions().len(), 3);
    }
}

#[test]
fn a_new_epoch_starts_few_handshakes_at_a_time_and_loses_no_packet() {
    let mut hub = Hub::of(40, 40);
    let mut spec = hub.spec.clone();
    spec.peers.iter_mut().for_each(|peer| peer.active = 2);
    let mut handshakes = vec![hub.configure(&spec)];
    for _ in 0..3 {
        assert_eq!(hub.send_to_all(), 40);
        handshakes.push(hub.tick());
    }
    assert_eq!(handshakes, [16, 16, 8, 0]);
    assert!(hub.engine.status().peers.iter().all(|peer| peer.epoch == Some(2)));
}

#[test]
fn a_partial_configuration_has_only_the_changes_and_ends_where_the_whole_one_does() {
    for peers in [100, 2_000] {
        let mut hub = Hub::of(peers, 2);
        let mut spec = hub.spec.clone();
        spec.peers.remove(10);
        spec.peers[20].endpoint.set_port(1);
        // Another node gets this one's address.
        spec.peers[30].public_key = PublicKey([9; 32]);
        spec.keep.insert(spec.peers.remove(40).address);
        let partial = spec.changes_since(&hub.spec);
        assert_eq!(partial.peers.len(), 2);
        let mut whole = Hub::of(peers, 2);
        hub.configure(&partial);
        whole.configure(&spec);
        let state = |hub: &Hub| -> Vec<_> {
            let peers = hub.engine.status().peers.into_iter();
            peers.map(|peer| (peer.public_key, peer.address, peer.endpoint, peer.epoch)).collect()
        };
        assert_eq!(state(&hub), state(&whole));
        assert_eq!(state(&hub).len(), usize::from(peers) - 1);
    }
}

#[test]
fn traffic_is_counted_even_while_the_peer_does_not_answer() {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    let traffic = |world: &World| world.ends[0].engine.status().peers[0].traffic.unwrap();
    world.send(0, 1);
    assert_eq!(traffic(&world), Traffic { sent: 40, received: 0 });
    world.settle();
    assert!(traffic(&world).received > 0);
}
