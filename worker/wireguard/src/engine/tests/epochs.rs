use super::*;

fn connected() -> World {
    let mut world = World::new();
    world.tell(0, &[1], 1);
    world.tell(1, &[1], 1);
    world.send(0, 0);
    world.settle();
    world
}

#[test]
fn an_epoch_changes_without_packet_loss_whichever_side_learns_of_it_first() {
    let mut world = connected();
    let mut sent = 1;
    for epoch in 2..40_u64 {
        let (first, second) = (usize::from(epoch % 3 == 0), usize::from(epoch % 3 != 0));
        // Both sides have a key before it is used, which the managers ensure.
        for end in [0, 1] {
            world.tell(end, &[epoch - 1, epoch], epoch - 1);
        }
        for (step, end) in [(0, first), (1, second)] {
            world.send(step, sent);
            world.tell(end, &[epoch - 1, epoch], epoch);
            // Packets in flight mix with the changes of configuration.
            world.send(step, sent + 1);
            world.send(step, sent + 2);
            world.settle();
            sent += 3;
        }
        world.pass(Duration::from_secs(1));
        world.settle();
    }
    let mut got: Vec<_> = [world.numbers(0), world.numbers(1)].concat();
    got.sort_unstable();
    assert_eq!(got, (0..sent).collect::<Vec<_>>());
    assert!(world.sessions(0) < 40 && world.sessions(1) < 40);
}

#[test]
fn the_new_epoch_is_in_use_at_once_when_both_know_it() {
    let mut world = connected();
    for end in [0, 1] {
        world.tell(end, &[1, 2], 2);
    }
    world.settle();
    world.send(0, 1);
    world.settle();
    assert_eq!((world.epoch(0), world.epoch(1)), (Some(2), Some(2)));
}

#[test]
fn a_handshake_succeeds_when_the_peer_is_an_epoch_behind_or_ahead() {
    for (ours, theirs) in [((vec![1, 2], 2), (vec![1, 2], 1)), ((vec![1, 2], 1), (vec![1, 2], 2))] {
        let mut world = World::new();
        world.tell(0, &ours.0, ours.1);
        world.tell(1, &theirs.0, theirs.1);
        world.send(0, 1);
        world.settle();
        world.send(1, 2);
        world.settle();
        assert_eq!((world.numbers(1), world.numbers(0)), (vec![1], vec![2]));
    }
}

#[test]
fn a_peer_that_never_learns_a_new_epoch_keeps_using_the_old_one() {
    let mut world = connected();
    // The other side is cut off from its managers; this one no longer has the old key configured.
    world.tell(0, &[1, 2], 2);
    world.settle();
    world.tell(0, &[2], 2);
    for number in 1..200 {
        world.send(0, number);
        world.send(1, number);
        world.settle();
        world.pass(Duration::from_secs(1));
        world.settle();
    }
    assert_eq!(world.numbers(1), (0..200).collect::<Vec<_>>());
    assert_eq!(world.numbers(0), (1..200).collect::<Vec<_>>());
    // The other side is reachable again.
    world.tell(1, &[2], 2);
    for _ in 0..24 {
        world.pass(Duration::from_millis(500));
        world.settle();
    }
    world.send(0, 200);
    world.settle();
    assert_eq!((world.epoch(0), world.epoch(1)), (Some(2), Some(2)));
    assert_eq!(world.numbers(1).last(), Some(&200));
}

#[test]
fn replaced_sessions_are_dropped_once_idle() {
    let mut world = connected();
    for epoch in 2..8 {
        for end in [0, 1] {
            world.tell(end, &[epoch - 1, epoch], epoch);
        }
        world.settle();
        world.send(0, u32::try_from(epoch).unwrap());
        world.settle();
    }
    assert!(world.sessions(0) > 4, "{}", world.sessions(0));
    for _ in 0..17 {
        world.pass(Duration::from_secs(1));
        world.settle();
    }
    assert_eq!((world.sessions(0), world.sessions(1)), (1, 1));
    world.send(0, 9);
    world.settle();
    assert_eq!(world.numbers(1).last(), Some(&9));
}

#[test]
fn failed_handshakes_do_not_affect_the_active_session() {
    let mut world = connected();
    // Each of these is answered and never confirmed: the responses are lost.
    for epoch in 2..60 {
        world.tell(0, &[1, epoch], epoch);
        while let Some(datagram) = world.wire.pop_front() {
            if datagram.0 == world.ends[1].endpoint {
                world.deliver(datagram);
            }
        }
    }
    world.wire.clear();
    world.send(1, 1);
    world.settle();
    assert_eq!(world.numbers(0), [1]);
}
