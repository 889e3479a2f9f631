//! Tests which addresses are chosen and written. Numbers are issues of kubernetes-sigs/external-dns.

use super::records::Step;
use super::{records, *};
use crate::fixture;
use crate::public_dns::fixture::{World, addresses, at};
use crate::public_dns::provider::{DnsError, Records};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;
use weft_proto::label::KnownLabel;
use weft_proto::object::{DnsPause, IngressNodes, NodeCondition, NodeState, Omission};
use weft_proto::spec::Availability;

impl World {
    fn plan(&mut self, found: &Records, seconds: i64) -> Step {
        records::plan(&self.state(), self.managed(), found, at(seconds))
    }

    fn written(&mut self, found: &Records) -> BTreeSet<IpAddr> {
        let Step::Write(update) = self.plan(found, 0) else { panic!("nothing is written") };
        update.addresses
    }
}

/// 5669, 1331.
#[test]
fn dead_drained_isolated_and_firewalled_nodes_leave() {
    let mut world = World::new(5);
    world.nodes[0].status.state = NodeState::Down;
    world.nodes[1].spec.availability = Availability::Drain;
    world.nodes[2].status.conditions.insert(NodeCondition::Isolated, at(0));
    world.nodes[4].spec.availability = Availability::Pause;
    let (state, closed) = (world.state(), [world.nodes[3].id].into());
    Choice::new(&state, &closed, at(0)).apply(&mut world.cluster.public_dns, at(0));
    assert_eq!(world.tick(1), addresses(&[5]));
    assert_eq!(world.written(&world.records(&[1, 2, 3, 4, 5])), addresses(&[5]));
}

#[test]
fn eight_ingress_nodes_are_listed_and_keep_their_places() {
    let mut world = World::new(10);
    let before = world.tick(0);
    let listed = world.nodes.iter().position(|it| before.contains(&it.data_addr)).unwrap();
    world.nodes[listed].status.state = NodeState::Down;
    let after = world.tick(1);
    assert_eq!([before.len(), after.len(), (&before & &after).len()], [8, 8, 7]);
    world.nodes[listed].status.state = NodeState::Ready;
    assert_eq!([world.tick(2), world.tick(999)], [after.clone(), after]);
    world.cluster.settings.ingress_nodes = IngressNodes::Labeled;
    world.nodes[9].spec = fixture::ingress_node(10).spec;
    assert_eq!(world.tick(1000), addresses(&[10]));
}

#[test]
fn a_node_returns_after_a_minute_and_later_if_it_flaps() {
    let mut world = World::new(2);
    for (start, wait) in [(0, 60), (100, 120), (300, 240), (9000, 60)] {
        world.tick(start);
        world.nodes[1].status.state = NodeState::Down;
        world.tick(start);
        world.nodes[1].status.state = NodeState::Ready;
        assert_eq!(
            [0, wait - 1, wait].map(|it| world.tick(start + it).len()),
            [1, 1, 2],
            "{start}"
        );
    }
}

#[test]
fn a_name_is_never_emptied_and_takes_the_first_node_that_returns() {
    let mut world = World::new(2);
    for node in [1, 0] {
        world.nodes[node].status.state = NodeState::Down;
        assert_eq!(world.tick(1), addresses(&[1]));
    }
    assert_eq!(world.plan(&world.records(&[1]), 1), Step::Keep);
    world.nodes[1].status.state = NodeState::Ready;
    assert_eq!(world.tick(2), addresses(&[2]));
}

/// 4807.
#[test]
fn private_addresses_are_published_only_by_the_label() {
    let mut world = World::new(1);
    world.nodes[0].description.external.observed = addresses(&[7]).pop_first();
    for private in ["10.0.0.1", "100.64.0.1", "169.254.0.1", "fd00::1", "fe80::1"] {
        world.nodes[0].data_addr = private.parse().unwrap();
        let omission = Choice::current(&world.state(), at(0)).nodes[0].omission;
        assert_eq!(omission, Some(Omission::NoAddress), "{private}");
    }
    world.nodes[0].description.external.public = addresses(&[8]).pop_first();
    assert_eq!(world.tick(0), addresses(&[8]));
    let label = |value: &str| [(KnownLabel::PublicAddr.key().to_owned(), value.to_owned())].into();
    world.nodes[0].spec.labels = label("10.0.0.1, fd00::1");
    assert_eq!(listed(world.tick(0)), "10.0.0.1, fd00::1");
    for invalid in ["", "n1", "0.0.0.0", "127.0.0.1", "10.0.0.1,10.0.0.2"] {
        assert!(check_label(&label(invalid)).is_err(), "{invalid}");
    }
}

/// 992, 1820.
#[test]
fn nothing_is_written_or_stored_at_rest_whatever_ttl_is_reported() {
    let mut world = World::new(2);
    let (before, found) = (world.cluster.clone(), Records { ttl: 300, ..world.records(&[1, 2]) });
    assert_eq!(world.plan(&found, 60), Step::Keep);
    records::observe(world.managed(), &found, at(60));
    world.tick(60);
    assert_eq!(world.cluster, before);
}

/// 992.
#[test]
fn a_provider_that_asks_for_a_pause_gets_it_even_if_a_node_dies() {
    let mut world = World::new(1);
    let mut pause = |has_news, asked| {
        records::pause(world.managed(), has_news, Duration::from_secs(asked), at(0)).as_secs()
    };
    assert_eq!([pause(false, 0), pause(true, 0), pause(true, 300)], [60, 0, 300]);
}

/// 443.
#[test]
fn missing_records_return_and_foreign_addresses_stay() {
    let mut world = World::new(2);
    let unmarked = Records { marks: BTreeSet::new(), ..world.records(&[1, 2]) };
    for found in [world.records(&[]), Records::default(), unmarked] {
        assert_eq!(world.written(&found), addresses(&[1, 2]));
    }
    assert_eq!(world.plan(&world.records(&[1, 2, 99]), 0), Step::Keep);
    world.nodes.pop();
    world.tick(0);
    assert_eq!(world.written(&world.records(&[1, 2, 99])), addresses(&[1, 99]));
}

#[test]
fn another_owner_pauses_a_name_unless_its_mark_may_be_outdated() {
    let mut world = World::new(1);
    world.cluster.public_dns.recovery = Some(weft_proto::CommandId::from_entropy(9));
    assert_eq!(world.plan(&world.records(&[7]), 0), Step::Pause);
    let lagging = Records { may_lag: true, ..world.records(&[7]) };
    assert_eq!([0, 120].map(|it| world.plan(&lagging, it)), [Step::Keep, Step::Pause]);
    world.managed().pause = Some(DnsPause::Recovered);
    assert_eq!(world.plan(&Records::default(), 0), Step::Keep);
}

#[test]
fn an_address_has_left_one_ttl_after_the_last_server_dropped_it() {
    let mut world = World::new(2);
    world.nodes[1].spec.availability = Availability::Drain;
    world.tick(0);
    let (old, new) = (world.records(&[1, 2]), world.records(&[1]));
    records::observe(world.managed(), &old, at(1));
    records::fail(world.managed(), &DnsError::new("timeout".to_owned()), at(2));
    records::observe(world.managed(), &new, at(100));
    for (seconds, count) in [(160, 1), (161, 0)] {
        world.tick(seconds);
        assert_eq!(world.managed().leaving.len(), count);
    }
}
