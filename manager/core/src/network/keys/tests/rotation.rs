//! Tests key rotation step by step.

use crate::fixture;
use crate::fixture::*;
use crate::network::keys::tests::*;
use crate::network::keys::{DISTRIBUTION_TIMEOUT, KeyHolders, Plan, RETIRED_FOR, plan};
use crate::store::State;
use std::collections::BTreeMap;
use std::time::Duration;
use weft_proto::NodeId;
use weft_proto::command::Change;
use weft_proto::defaults::KEY_ROTATION;
use weft_proto::key::SecretKey;
use weft_proto::object::*;
use weft_proto::time::Timestamp;

/// A state with a controllable clock, and the confirmations that its leader has received.
struct World {
    state: State,
    now: Timestamp,
    held: BTreeMap<NodeId, u64>,
    listened: Duration,
}

impl World {
    /// Two nodes on an encrypted network, and one that is on none.
    fn new() -> World {
        World::of(vec![
            cluster().into(),
            encrypted(1).into(),
            network(2).into(),
            keyed(1).into(),
            keyed(2).into(),
            keyed(3).into(),
            on(1, 1, &[1]).into(),
            on(2, 2, &[1]).into(),
            on(3, 3, &[2]).into(),
        ])
    }

    fn of(objects: Vec<Object>) -> World {
        World {
            state: state(objects),
            now: Timestamp::from_millis(1_000_000_000_000),
            held: BTreeMap::new(),
            listened: Duration::from_secs(60),
        }
    }

    fn write(&mut self, changes: Vec<Change>) {
        self.state = fixture::after(&self.state, self.now, changes);
    }

    fn plan(&self) -> Plan {
        let heard = KeyHolders { held: &self.held, listened: self.listened };
        // Every key is distinct.
        let number = u8::try_from(self.state.revision() % 251).unwrap();
        plan(&self.state, heard, self.now, || SecretKey::new([number; 32]))
    }

    /// Plans until nothing is left to do, and returns the awaited nodes.
    fn settle(&mut self) -> Vec<NodeId> {
        for _ in 0..10 {
            let plan = self.plan();
            if plan.changes.is_empty() {
                return plan.awaited;
            }
            self.write(plan.changes);
        }
        panic!("it never comes to rest");
    }

    fn pass(&mut self, time: Duration) {
        self.now = self.now.after(time);
    }

    fn hold(&mut self, node: u16, epoch: u64) {
        self.held.insert(node_id(node.into()), epoch);
    }

    fn ring(&self) -> Vec<(u64, KeyPhase)> {
        let ring = self.state.key_ring();
        ring.map(|ring| ring.epochs.iter().map(|epoch| (epoch.number, epoch.phase)))
            .into_iter()
            .flatten()
            .collect()
    }
}

const D: KeyPhase = KeyPhase::Distributing;
const A: KeyPhase = KeyPhase::Active;
const R: KeyPhase = KeyPhase::Retired;

#[test]
fn no_keys_exist_until_a_network_is_encrypted_or_a_rotation_is_requested() {
    let mut world = World::of(vec![cluster().into(), network(1).into(), keyed(1).into()]);
    world.settle();
    assert_eq!(world.ring(), []);
    world.write(vec![Change::create(encrypted(2))]);
    world.settle();
    assert_eq!(world.ring(), [(1, A)]);

    let mut requested = cluster();
    requested.keys_wanted = 1;
    let mut world = World::of(vec![requested.into()]);
    world.settle();
    assert_eq!(world.ring(), [(1, A)]);
}

#[test]
fn new_key_is_activated_once_all_hold_it_and_the_old_one_stays_valid_for_a_while() {
    let mut world = World::new();
    world.settle();
    world.pass(KEY_ROTATION - Duration::from_secs(1));
    world.settle();
    assert_eq!(world.ring(), [(1, A)]);
    assert_eq!(world.plan().wake_at, Some(world.now.after(Duration::from_secs(1))));
    world.pass(Duration::from_secs(1));
    assert_eq!(world.settle(), [node_id(1), node_id(2)], "not the third");
    assert_eq!(world.ring(), [(1, A), (2, D)]);
    world.hold(1, 2);
    world.hold(2, 1);
    assert_eq!(world.settle(), [node_id(2)]);
    assert_eq!(world.ring(), [(1, A), (2, D)]);
    world.hold(2, 2);
    world.settle();
    assert_eq!(world.ring(), [(1, R), (2, A)]);
    world.pass(RETIRED_FOR - Duration::from_secs(1));
    world.settle();
    assert_eq!(world.ring(), [(1, R), (2, A)]);
    world.pass(Duration::from_secs(1));
    world.settle();
    assert_eq!(world.ring(), [(2, A)]);
}

#[test]
fn every_key_is_distinct() {
    let mut world = World::new();
    let mut seen = Vec::new();
    for epoch in 1..20 {
        world.settle();
        world.hold(1, epoch);
        world.hold(2, epoch);
        world.settle();
        let active = world.state.key_ring().unwrap().active().unwrap().clone();
        assert_eq!(active.number, epoch);
        assert!(!seen.contains(&active.key));
        seen.push(active.key);
        world.pass(KEY_ROTATION);
    }
}

#[test]
fn nodes_that_are_down_or_have_no_tunnels_do_not_block_rotation() {
    let mut world = World::new();
    let mut down = Node::clone(world.state.node(node_id(1)).unwrap());
    down.status.state = NodeState::Down;
    let mut mute = Node::clone(world.state.node(node_id(2)).unwrap());
    mute.tunnel_key = None;
    world.write(vec![Change::update(down), Change::update(mute)]);
    world.settle();
    world.pass(KEY_ROTATION);
    world.settle();
    assert_eq!(world.ring(), [(1, R), (2, A)]);
}

#[test]
fn unresponsive_node_delays_rotation_for_a_limited_time_and_a_new_leader_waits_first() {
    let mut world = World::new();
    world.settle();
    world.pass(KEY_ROTATION);
    world.settle();
    world.hold(1, 2);
    world.pass(DISTRIBUTION_TIMEOUT - Duration::from_millis(1));
    assert_eq!(world.settle(), [node_id(2)]);
    world.pass(Duration::from_millis(1));
    world.listened = Duration::from_secs(4);
    world.held.clear();
    assert_eq!(world.settle(), [node_id(1), node_id(2)]);
    assert_eq!(world.ring(), [(1, A), (2, D)]);
    world.listened = Duration::from_secs(5);
    world.settle();
    assert_eq!(world.ring(), [(1, R), (2, A)]);
}

#[test]
fn a_clock_that_was_set_back_keeps_no_key_for_years() {
    let mut world = World::new();
    world.settle();
    world.now = Timestamp::from_millis(world.now.as_millis() - 1_000_000_000);
    world.settle();
    assert_eq!(world.ring(), [(1, A), (2, D)]);
}

#[test]
fn only_one_key_is_distributed_at_a_time() {
    let mut world = World::new();
    world.settle();
    let mut requested = Cluster::clone(world.state.cluster().unwrap());
    requested.keys_wanted = 2;
    world.write(vec![Change::update(requested)]);
    world.settle();
    assert_eq!(world.ring(), [(1, A), (2, D)]);
    world.pass(Duration::from_secs(1));
    world.settle();
    assert_eq!(world.ring(), [(1, A), (2, D)]);
    world.hold(1, 2);
    world.hold(2, 2);
    world.settle();
    assert_eq!(world.ring(), [(1, R), (2, A)], "the wish is fulfilled");
}

#[test]
fn active_key_depends_only_on_the_state() {
    let mut world = World::new();
    world.settle();
    world.pass(KEY_ROTATION);
    world.settle();
    // The next leader starts without confirmations, and receives all of them again.
    let epochs = world.state.key_ring().unwrap().epochs.clone();
    world.held.clear();
    world.listened = Duration::ZERO;
    world.settle();
    assert_eq!(world.state.key_ring().unwrap().epochs, epochs);
    world.hold(1, 2);
    world.hold(2, 2);
    world.settle();
    let now = world.state.key_ring().unwrap();
    assert_eq!(now.active().unwrap().key, epochs[1].key);
}

#[test]
fn an_encrypted_mesh_has_keys_from_the_beginning_and_waits_for_all_nodes() {
    let mut cluster = cluster();
    cluster.settings.ingress_encrypted = true;
    let nodes = [keyed(1).into(), keyed(2).into()];
    let mut world = World::of([vec![cluster.into()], nodes.to_vec()].concat());
    assert_eq!(world.settle(), []);
    assert_eq!(world.ring(), [(1, A)]);
    world.pass(KEY_ROTATION);
    assert_eq!(world.settle(), [node_id(1), node_id(2)]);
    world.hold(1, 2);
    assert_eq!(world.settle(), [node_id(2)]);
    world.hold(2, 2);
    assert_eq!(world.settle(), []);
    assert_eq!(world.ring(), [(1, R), (2, A)]);
}
