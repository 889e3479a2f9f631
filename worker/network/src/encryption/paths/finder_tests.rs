//! Runs the finder against a model of one peer, its endpoints and two relays.

use super::*;
use crate::encryption::paths::{Route, Target};
use crate::encryption::topology::NatPeer;
use weft_proto::object::PeerPath;

const PEER: Ipv4Addr = Ipv4Addr::new(169, 254, 0, 9);
const PRIVATE: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 9));
const PUBLIC: IpAddr = IpAddr::V4(Ipv4Addr::new(203, 0, 113, 9));
const STEP: Duration = Duration::from_millis(50);

fn node(n: u8) -> NodeId {
    NodeId::from_entropy(n.into())
}

fn carrier(relay: u8) -> Ipv4Addr {
    Ipv4Addr::new(1, relay, 0, 9)
}

struct World {
    finder: Finder,
    now: Instant,
    /// The peer's addresses that packets get to, and the relays that forward.
    open: Vec<IpAddr>,
    relays: Vec<u8>,
    sent: usize,
}

impl World {
    fn new(across_nat: bool, open: &[IpAddr], relays: &[u8]) -> Self {
        let nat = across_nat.then(|| NatPeer {
            data_addr: PRIVATE,
            endpoints: vec![(PRIVATE, 51840).into(), (PUBLIC, 51840).into()],
            relays: vec![(node(1), carrier(1)), (node(2), carrier(2))],
        });
        let target = Target { node: node(9), address: PEER, has_keys: true, once: false, nat };
        let now = Instant::now();
        let mut finder = Finder::new(now);
        finder.set_targets(&Targets { me: [169, 254, 0, 8].into(), peers: vec![target] }, now);
        World { finder, now, open: open.to_vec(), relays: relays.to_vec(), sent: 0 }
    }

    fn route(&self) -> Option<Route> {
        self.finder.decisions().choices.get(&node(9))?.route
    }

    fn path(&self) -> Option<PeerPath> {
        self.finder.paths().get(&node(9)).copied()
    }

    fn is_ejected(&self) -> bool {
        !self.finder.decisions().ejected.is_empty()
    }

    fn step(&mut self) {
        self.now += STEP;
        let choice = self.finder.decisions().choices.get(&node(9)).copied();
        let endpoint = choice.map_or(PRIVATE, |choice| choice.endpoint.ip());
        for probe in self.finder.tick(self.now) {
            self.sent += 1;
            let mut relays = self.relays.iter().copied();
            let answered = match probe.kind {
                ProbeKind::Direct => self.open.contains(&endpoint),
                ProbeKind::Relay => relays.any(|relay| carrier(relay) == probe.to),
                ProbeKind::Relayed => relays.any(|n| self.route() == Some(Route::Relay(node(n)))),
            };
            if answered {
                self.finder.record_reply(probe.to, probe.kind, self.now);
            }
        }
        if self.finder.needs_endpoints() {
            self.finder.record_endpoint(PEER, endpoint, self.now);
        }
    }

    fn run(&mut self, seconds: u32) {
        (0..seconds * 20).for_each(|_| self.step());
    }

    /// Returns the seconds until the path is `wanted`.
    fn until(&mut self, wanted: PeerPath) -> f64 {
        let start = self.now;
        while self.path() != Some(wanted) {
            assert!(self.now < start + Duration::from_secs(100), "still {:?}", self.path());
            self.step();
        }
        (self.now - start).as_secs_f64()
    }
}

#[test]
fn a_peer_that_never_answered_is_unreachable_until_it_does() {
    for across_nat in [false, true] {
        let mut world = World::new(across_nat, &[], &[]);
        assert!((10.0..11.0).contains(&world.until(PeerPath::Unreachable)));
        assert!(world.is_ejected());
        world.open = vec![PRIVATE];
        assert!(world.until(PeerPath::Direct) < 7.0);
        assert!(!world.is_ejected());
    }
}

#[test]
fn an_ordinary_peer_is_probed_rarely_and_its_loss_is_still_noticed() {
    let mut world = World::new(false, &[PRIVATE], &[]);
    world.run(100);
    assert_eq!((world.sent, world.route()), (10, None));
    world.open.clear();
    assert!(world.until(PeerPath::Unreachable) < 21.0);
}

#[test]
fn a_stall_of_this_node_is_no_failure_of_the_peer() {
    let mut world = World::new(true, &[PRIVATE], &[1]);
    world.run(5);
    world.open.clear();
    world.run(1);
    world.now += Duration::from_secs(60);
    world.step();
    assert_eq!((world.path(), world.is_ejected()), (Some(PeerPath::Direct), false));
}

#[test]
fn the_public_address_is_used_only_if_the_private_one_is_silent() {
    let mut near = World::new(true, &[PRIVATE, PUBLIC], &[1]);
    assert!(near.until(PeerPath::Direct) < 0.2);
    let mut far = World::new(true, &[PUBLIC], &[]);
    assert!(far.until(PeerPath::Nat(PUBLIC)) < 5.0);
    let settled = far.finder.decisions();
    far.run(100);
    assert_eq!(far.finder.decisions(), settled);
}

#[test]
fn neighbors_return_to_their_private_network_after_an_outage() {
    for seconds in 10..30 {
        let mut world = World::new(true, &[PRIVATE, PUBLIC], &[]);
        world.run(1);
        let open = std::mem::take(&mut world.open);
        world.run(seconds);
        world.open = open;
        world.run(2);
        assert_eq!(world.path(), Some(PeerPath::Direct), "{seconds}");
    }
}

#[test]
fn a_silent_direct_path_is_relayed_and_used_again_when_it_has_proven_itself() {
    let mut world = World::new(true, &[PRIVATE], &[1, 2]);
    world.run(5);
    world.open.clear();
    assert!(world.until(PeerPath::Relay(node(1))) < 2.0);
    world.run(100);
    assert!(!world.is_ejected());
    world.open = vec![PRIVATE];
    assert!((10.0..12.0).contains(&world.until(PeerPath::Direct)));
}

#[test]
fn another_relay_takes_over_within_two_seconds() {
    for steps in 0..20 {
        let mut world = World::new(true, &[], &[1, 2]);
        world.until(PeerPath::Relay(node(1)));
        (0..steps).for_each(|_| world.step());
        world.relays = vec![2];
        assert!(world.until(PeerPath::Relay(node(2))) < 2.0);
    }
}

#[test]
fn the_relay_in_use_is_reported_even_if_the_peer_chose_it_and_is_left_when_it_fails() {
    let mut world = World::new(true, &[], &[1, 2]);
    world.until(PeerPath::Relay(node(1)));
    world.finder.record_relayed_endpoint(PEER, carrier(2).into(), world.now);
    assert_eq!(world.path(), Some(PeerPath::Relay(node(2))));
    let attempt = |world: &World| world.finder.decisions().choices[&node(9)].relay_attempt;
    let before = attempt(&world);
    world.relays = vec![1];
    assert!(world.until(PeerPath::Relay(node(1))) < 2.0);
    assert_ne!(attempt(&world), before);
}

#[test]
fn without_any_path_the_route_is_direct_so_that_the_peers_probes_are_answered() {
    let mut world = World::new(true, &[], &[1]);
    world.until(PeerPath::Relay(node(1)));
    world.relays.clear();
    world.run(3);
    assert_eq!((world.route(), world.is_ejected()), (Some(Route::Direct), true));
    assert!(world.finder.answering().is_empty());
}

#[test]
fn a_restarted_daemon_does_not_take_a_relayed_peer_off_its_route() {
    let mut world = World::new(true, &[], &[2]);
    while world.route().is_none() {
        assert!(!world.is_ejected());
        world.step();
    }
    assert_eq!(world.route(), Some(Route::Relay(node(2))));
}

#[test]
fn a_relay_cannot_answer_for_the_peer() {
    let mut world = World::new(true, &[], &[]);
    world.until(PeerPath::Unreachable);
    for kind in ProbeKind::ALL {
        world.finder.record_reply(carrier(1), kind, world.now);
    }
    assert_eq!((world.path(), world.is_ejected()), (Some(PeerPath::Unreachable), true));
}
