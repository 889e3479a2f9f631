use super::*;

#[test]
fn the_first_packet_waits_for_the_handshake_and_is_never_sent_in_clear_text() {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    for number in 0..5 {
        world.send(0, number);
    }
    assert!(world.numbers(1).is_empty());
    world.settle();
    assert_eq!(world.numbers(1), [0, 1, 2, 3, 4]);
    world.send(1, 7);
    world.settle();
    assert_eq!(world.numbers(0), [7]);
    let clear = packet(world.ends[0].address, world.ends[1].address, 3);
    let clear = &clear[12..20];
    for (_, _, bytes) in &world.seen {
        assert!(!bytes.windows(clear.len()).any(|window| window == clear));
    }
}

#[test]
fn both_ends_may_initiate_simultaneously() {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    for number in 0..3 {
        world.send(0, number);
        world.send(1, number);
    }
    world.settle();
    assert_eq!(world.numbers(0), [0, 1, 2]);
    assert_eq!(world.numbers(1), [0, 1, 2]);
    for number in 3..6 {
        world.send(0, number);
        world.send(1, number);
        world.settle();
    }
    assert_eq!(world.numbers(0), [0, 1, 2, 3, 4, 5]);
    assert_eq!(world.numbers(1), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn without_a_key_nothing_is_sent() {
    let mut world = World::new();
    world.send(0, 1);
    // A peer with only the key of an epoch that is not active.
    world.tell(0, &[1], 2);
    world.send(0, 1);
    assert_eq!(world.seen, []);
    assert_eq!(world.ends[0].engine.status().no_peer, 2);
}

#[test]
fn a_removed_peer_can_neither_send_nor_receive() {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    world.send(0, 1);
    world.settle();
    let mut none = world.ends[1].told.clone();
    none.peers.clear();
    world.configure(1, none);
    world.send(0, 2);
    world.settle();
    world.send(1, 3);
    world.settle();
    assert_eq!((world.numbers(1), world.numbers(0)), (vec![1], vec![]));
    assert_eq!(world.ends[1].engine.status().refused, 1);
}

#[test]
fn a_kept_peer_keeps_working_without_a_spec() {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    world.send(0, 1);
    world.settle();
    let mut kept = world.ends[1].told.clone();
    kept.peers.clear();
    kept.keep.insert(world.ends[0].address);
    world.configure(1, kept);
    world.send(0, 2);
    world.send(1, 3);
    world.settle();
    assert_eq!((world.numbers(1), world.numbers(0)), (vec![1, 2], vec![3]));
}

#[test]
fn a_lost_handshake_is_tried_again_by_the_other_side_too() {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    world.send(0, 1);
    world.wire.clear();
    world.send(1, 2);
    world.settle();
    assert_eq!(world.numbers(0), [2]);
    world.send(0, 3);
    world.settle();
    assert_eq!(world.numbers(1), [3]);
}

#[test]
fn a_restarted_peer_gets_a_new_session() {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    world.send(0, 1);
    world.settle();
    // Like a restart of its process.
    world.ends[0].engine = Engine::new(&world.ends[0].private);
    world.tell(0, &[1], 1);
    world.send(0, 2);
    world.settle();
    world.send(1, 3);
    world.settle();
    assert_eq!((world.numbers(1), world.numbers(0)), (vec![1, 2], vec![3]));
}

/// A slow kernel: other threads use the same peer meanwhile.
struct ReentrantSink<'a> {
    engine: &'a Engine,
    sent: Vec<Vec<u8>>,
}

impl Sink for ReentrantSink<'_> {
    fn datagram(&mut self, _: Endpoint, bytes: &[u8]) {
        self.packet(bytes);
    }

    fn packet(&mut self, bytes: &[u8]) {
        // Deadlocks if the peer is locked.
        assert_eq!(self.engine.status().peers.len(), 1);
        self.sent.push(bytes.to_vec());
    }
}

#[test]
fn a_peer_is_not_locked_during_kernel_io() {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    world.send(0, 1);
    world.settle();
    let [one, two] = &world.ends;
    let clear = packet(one.address, two.address, 2);
    let mut buffer = vec![0; BUFFER];
    let out = |engine| ReentrantSink { engine, sent: Vec::new() };
    let (mut there, mut here) = (out(&one.engine), out(&two.engine));
    one.engine.from_tunnel(&clear, world.now, &mut buffer, &mut there);
    let sealed = &there.sent[0];
    two.engine.from_network(one.endpoint, sealed, world.now, &mut buffer, &mut here);
    assert_eq!(here.sent, [clear]);
}
