//! A global service that could run on some nodes does not work while it runs on none.

use super::stack::{plain, service};
use crate::service::applied_endpoints;
use crate::tests::world::World;
use std::collections::BTreeMap;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::object::{Node, NodeState};
use weft_proto::spec::{Availability, Mode};
use weft_proto::wire;

/// A global service `agent`, which only the node n2 may run.
fn agent(command: &str) -> wire::SubmittedService {
    service("agent", command, |spec| {
        spec.mode = Mode::Global;
        spec.task.constraints = vec!["node.hostname==n2".parse().unwrap()];
    })
}

fn pause(node: &mut Node) {
    node.spec.availability = Availability::Pause;
}

fn switch_off(node: &mut Node) {
    node.status.state = NodeState::Down;
}

/// Returns a world in which n2 has changed after release 1.
fn deployed_before(change: fn(&mut Node)) -> World {
    let mut world = World::with_node(vec![fixture::node(2).into()]);
    assert_eq!(world.deploy(vec![agent("v1")]), "succeeded");
    world.change_node(fixture::node(2).id, change);
    world
}

/// Returns the error of a command that waits for `agent`; empty if there is none.
fn failure(world: &World) -> String {
    let applied = BTreeMap::new();
    applied_endpoints::behind(&world.view(), &Scope::Root, "agent", &applied).unwrap().failure
}

#[test]
fn a_release_that_reaches_no_node_fails_and_is_undone() {
    for change in [pause, switch_off] {
        let mut world = deployed_before(change);
        assert_eq!(world.deploy(vec![agent("v2")]), "rolled-back");
        assert_eq!(world.service_named("agent").spec.task.command, ["v1"]);
    }
}

#[test]
fn an_update_that_reaches_no_node_fails_until_one_is_back() {
    let mut world = deployed_before(pause);
    world.update_service("agent", |spec| spec.task.command = vec!["v2".to_owned()]);
    world.pass(2);
    assert!(failure(&world).contains("paused or down (n2)"), "{}", failure(&world));

    world.change_node(fixture::node(2).id, |node| node.spec.availability = Availability::Active);
    assert_eq!(failure(&world), "");
}

#[test]
fn an_unchanged_service_works_on_a_paused_node_but_not_on_one_that_is_down() {
    let mut world = deployed_before(pause);
    assert_eq!(failure(&world), "");
    assert_eq!(world.deploy(vec![agent("v1"), plain("web", "v1")]), "succeeded");

    world.change_node(fixture::node(2).id, switch_off);
    assert_ne!(failure(&world), "");
    assert_eq!(world.deploy(vec![agent("v1"), plain("web", "v2")]), "paused");
}

#[test]
fn a_service_for_nodes_that_the_cluster_lacks_is_deployed() {
    let mut world = World::with_node(Vec::new());
    assert_eq!(world.deploy(vec![agent("v1")]), "succeeded");
    assert_eq!(failure(&world), "");
}
