//! Tests peers whose endpoint is learned, and peers with routes.

use super::*;
use crate::spec::Attempt;

fn change(world: &mut World, end: usize, change: impl FnOnce(&mut PeerSpec)) {
    let mut spec = world.ends[end].told.clone();
    change(&mut spec.peers[0]);
    world.configure(end, spec);
}

fn endpoint(world: &World) -> SocketAddr {
    world.ends[0].engine.status().peers[0].endpoint
}

fn outside(port: u16) -> SocketAddr {
    SocketAddr::from(([203, 0, 113, 9], port))
}

/// End 1 has called end 0 through a NAT.
fn behind_nat() -> World {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    change(&mut world, 0, |peer| peer.roaming = Some(Attempt::default()));
    world.ends[1].endpoint = outside(4711);
    world.send(1, 1);
    world.settle();
    world
}

#[test]
fn a_roaming_peer_is_answered_where_its_packets_come_from() {
    let mut world = behind_nat();
    world.ends[1].endpoint = outside(4712);
    world.send(1, 2);
    world.settle();
    world.send(0, 3);
    world.settle();
    assert_eq!((world.numbers(0), world.numbers(1)), (vec![1, 2], vec![3]));
}

#[test]
fn replayed_and_modified_datagrams_do_not_move_the_endpoint() {
    let mut world = behind_nat();
    let to_first = world.ends[0].endpoint;
    for (to, _, bytes) in world.seen.clone().into_iter().filter(|(to, ..)| *to == to_first) {
        let mut modified = bytes.clone();
        modified[20] ^= 1;
        world.deliver((to, outside(666), bytes));
        world.deliver((to, outside(666), modified));
    }
    assert_eq!((endpoint(&world), world.wire.len()), (outside(4711), 0));
}

#[test]
fn only_a_new_attempt_overwrites_a_learned_endpoint() {
    let mut world = behind_nat();
    change(&mut world, 0, |peer| _ = peer.keys.insert(2, shared(2)));
    assert_eq!(endpoint(&world), outside(4711));
    change(&mut world, 0, |peer| peer.roaming = peer.roaming.map(Attempt::next));
    assert_eq!(endpoint(&world), world.ends[0].told.peers[0].endpoint);
    world.send(1, 2);
    world.settle();
    change(&mut world, 0, |peer| _ = peer.keys.insert(3, shared(3)));
    // As after a restart of the daemon.
    change(&mut world, 0, |peer| peer.roaming = Some(Attempt::default()));
    assert_eq!(endpoint(&world), outside(4711));
}

#[test]
fn other_peers_keep_their_endpoint() {
    let mut world = behind_nat();
    change(&mut world, 0, |peer| peer.roaming = None);
    world.send(1, 2);
    world.settle();
    assert_eq!(world.numbers(0), [1, 2]);
    assert_eq!(endpoint(&world), world.ends[0].told.peers[0].endpoint);
}

#[test]
fn a_route_admits_its_addresses_in_both_directions_and_no_others() {
    let mut world = behind_nat();
    change(&mut world, 0, |peer| peer.routes = vec!["1.2.0.0/16".parse().unwrap()]);
    let (own, routed) = (world.ends[0].address, IpAddr::from([1, 2, 0, 7]));
    let foreign = IpAddr::from([1, 3, 0, 7]);
    world.send_raw(1, &packet(routed, own, 2));
    world.send_raw(1, &packet(foreign, own, 3));
    world.send_raw(0, &packet(own, routed, 4));
    world.send_raw(0, &packet(own, foreign, 5));
    world.settle();
    assert_eq!((world.numbers(0), world.numbers(1)), (vec![1, 2], vec![4]));
}
