//! Tests what the dry run of a drain predicts.

use crate::node::drain;
use crate::tests::world::World;
use std::cell::Cell;
use weft_core::fixture::{node, node_id, service, volume_mount};
use weft_proto::command::Change;
use weft_proto::object::Service;
use weft_proto::spec::Availability;
use weft_proto::wire;

/// The service runs on n1, and n2 is empty.
fn running(service: Service) -> World {
    let mut world = World::new(vec![node(1).into(), service.into()]);
    world.settle();
    world.write(vec![Change::create(node(2))]);
    world.settle();
    world
}

fn effects(world: &World, targets: &[&str], moved: &[&str]) -> Vec<String> {
    let owned = |texts: &[&str]| texts.iter().map(ToString::to_string).collect();
    let request =
        wire::PreviewDrainRequest { targets: owned(targets), moved_volumes: owned(moved) };
    let last = Cell::new(1 << 64);
    let bits = || last.replace(last.get() + 1);
    drain::preview(&world.view(), &request, node_id(1), world.now(), &bits).unwrap().effects
}

#[test]
fn a_task_moves_where_the_preview_has_said() {
    let mut world = running(service(1, 1));
    assert_eq!(effects(&world, &["n1"], &[]), ["svc1.1 moves to n2"]);
    let of_both = effects(&world, &["n1", "n2"], &[]).concat();
    assert!(of_both.starts_with("svc1.1 has no other node for now: no suitable node"), "{of_both}");

    world.change_node(node_id(1), |node| node.spec.availability = Availability::Drain);
    world.settle();
    assert!(world.live().iter().any(|task| task.node == Some(node_id(2))));
}

#[test]
fn the_preview_says_that_a_database_stops_unless_its_volume_moves() {
    let mut database = service(1, 1);
    database.spec.task.mounts = vec![volume_mount("db", "/data")];
    let world = World::for_jobs(vec![database]);
    let stops = "svc1.1 stops and waits until n1 is active again: its data is in db";
    assert_eq!(effects(&world, &["n1"], &[]), [stops]);
    assert_eq!(effects(&world, &["n1"], &["db"]), ["svc1.1 moves with its volumes"]);
}
