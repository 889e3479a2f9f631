use super::*;

fn connected() -> World {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    world.send(0, 0);
    world.settle();
    world.send(1, 0);
    world.settle();
    world
}

#[test]
fn replayed_datagrams_are_rejected() {
    let mut world = connected();
    for number in 1..20 {
        world.send(0, number);
        world.send(1, number);
        world.settle();
    }
    let before = [world.numbers(0), world.numbers(1)];
    let sessions = (world.sessions(0), world.sessions(1));
    for datagram in world.seen.clone() {
        world.deliver(datagram);
    }
    world.settle();
    assert_eq!([world.numbers(0), world.numbers(1)], before);
    assert_eq!((world.sessions(0), world.sessions(1)), sessions);
    world.send(0, 20);
    world.settle();
    assert_eq!(world.numbers(1).last(), Some(&20));
}

#[test]
fn a_packet_from_another_address_than_the_peers_is_dropped() {
    let mut world = connected();
    let to = world.ends[1].address;
    for source in [[169, 254, 0, 9], [10, 0, 0, 1], [169, 254, 0, 2]] {
        world.send_raw(0, &packet(source.into(), to, 1));
    }
    world.settle();
    assert_eq!(world.numbers(1), [0]);
    assert_eq!(world.ends[1].engine.status().foreign_source, 3);
}

#[test]
fn a_modified_datagram_is_dropped() {
    let mut world = connected();
    world.send(0, 1);
    let datagram = world.wire.pop_front().unwrap();
    for at in 0..datagram.2.len() {
        let (to, from, mut bytes) = datagram.clone();
        bytes[at] ^= 1;
        world.deliver((to, from, bytes));
    }
    for length in 0..datagram.2.len() {
        let (to, from, bytes) = datagram.clone();
        world.deliver((to, from, bytes[..length].to_vec()));
    }
    assert_eq!(world.numbers(1), [0]);
    world.deliver(datagram);
    assert_eq!(world.numbers(1), [0, 1]);
}

#[test]
fn an_unknown_peer_gets_no_response_and_creates_no_state() {
    let mut world = connected();
    let stranger = World::new();
    let mut spec = world.ends[0].told.clone();
    spec.private_key = Secret::new([9; 32]);
    let sessions = world.sessions(1);
    let mut out = Out::default();
    let mut buffer = vec![0; BUFFER];
    let engine = Engine::new(&spec.private_key);
    engine.configure(&spec, world.now, &mut buffer, &mut out);
    let packet = packet(world.ends[0].address, world.ends[1].address, 66);
    engine.from_tunnel(&packet, world.now, &mut buffer, &mut out);
    assert_eq!(out.datagrams.len(), 1);
    let (to, bytes) = out.datagrams.remove(0);
    world.deliver((to, stranger.ends[0].endpoint, bytes));
    assert_eq!((world.wire.len(), world.sessions(1)), (0, sessions));
    assert_eq!(world.numbers(1), [0]);
}

#[test]
fn a_peer_without_the_preshared_key_gets_no_session() {
    let mut world = World::new();
    world.tell(0, &[3], 3);
    world.tell(1, &[1, 2], 2);
    for _ in 0..8 {
        world.send(0, 1);
        world.settle();
        world.pass(Duration::from_secs(1));
    }
    assert!(world.numbers(1).is_empty());
    assert_eq!((world.epoch(0), world.epoch(1)), (None, None));
}
