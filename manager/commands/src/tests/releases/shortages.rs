//! A release answers only for the replicas that it has lost.

use super::stack::{request, service};
use crate::tests::world::World;
use weft_core::fixture;
use weft_proto::command::Change;
use weft_proto::defaults::AUTOMATIC_UPDATE;
use weft_proto::object::{Node, NodeState};
use weft_proto::spec::{Mode, ServiceSpec, UpdateOrder};
use weft_proto::wire;

fn spread(command: &str, change: fn(&mut ServiceSpec)) -> Vec<wire::SubmittedService> {
    vec![service("web", command, |spec| {
        spec.mode = Mode::Replicated { replicas: 2 };
        spec.task.max_per_node = 1.try_into().ok();
        (spec.update, spec.rollback) = (AUTOMATIC_UPDATE, AUTOMATIC_UPDATE);
        change(spec);
    })]
}

fn on_two_nodes(services: Vec<wire::SubmittedService>) -> World {
    let mut world = World::with_node(vec![fixture::node(2).into()]);
    assert_eq!(world.deploy(services), "succeeded");
    world
}

/// Returns a world in which the node of one of two replicas is down.
fn without_slot(slot: u32) -> World {
    let mut world = on_two_nodes(spread("v1", |_| ()));
    let view = world.view();
    let id = view.tasks().find(|task| task.slot == slot).unwrap().node.unwrap();
    let mut node = Node::clone(view.node(id).unwrap());
    node.status.state = NodeState::Down;
    world.write(vec![Change::update(node)]);
    world.pass(90);
    world
}

#[test]
fn with_a_node_down_the_running_replica_is_updated() {
    for slot in [1, 2] {
        let mut world = without_slot(slot);
        assert_eq!(world.deploy(spread("v2", |_| ())), "succeeded");
        assert_eq!(world.running(), "web:v2");
        let warnings = &world.release(2).steps[0].warnings;
        assert!(warnings[0].contains("a replica was already missing"), "{warnings:?}");
        assert_eq!(world.deploy(spread("v2", |_| ())), "up to date");
    }
}

#[test]
fn with_a_node_down_a_bad_release_is_still_rolled_back() {
    for slot in [1, 2] {
        let mut world = without_slot(slot);
        assert_eq!(world.deploy(spread("v2 1 1", |_| ())), "rolled-back");
        assert_eq!(world.running(), "web:v1");
    }
}

#[test]
fn a_shortage_does_not_excuse_the_replicas_that_a_release_adds() {
    let mut world = without_slot(1);
    world
        .submit(request(spread("v2", |spec| spec.mode = Mode::Replicated { replicas: 3 })))
        .unwrap();
    world.pass(590);
    assert_eq!(world.outcome(2), "rolled-back");
}

#[test]
fn a_stated_start_first_stops_first_where_the_old_task_is_in_the_way() {
    let stated = |spec: &mut ServiceSpec| {
        (spec.update.automatic_order, spec.update.order) = (false, UpdateOrder::StartFirst);
    };
    let mut world = on_two_nodes(spread("v1", stated));
    world.submit(request(spread("v2", stated))).unwrap();
    for _ in 0..60 {
        world.pass(1);
        assert!(world.running().contains("web"));
    }
    assert_eq!(world.outcome(2), "succeeded");
    assert_eq!(world.running(), "web:v2 web:v2");
}
