//! The order of a service's networks, of which the first is `eth0`.

use crate::tests::releases::stack::{migrating, request, service};
use crate::tests::world::World;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::object::{Cluster, Object};
use weft_proto::spec::{NetworkRef, STACK_LABEL};
use weft_proto::{TaskId, wire};

/// Returns a world with the networks 1 and 2 of the stack, and the shared network 3.
fn with_networks(cluster: Cluster) -> World {
    let mut networks = [1, 2, 3].map(fixture::network);
    for own in &mut networks[..2] {
        own.spec.labels.insert(STACK_LABEL.to_owned(), "shop".to_owned());
    }
    let networks = networks.into_iter().map(Object::from);
    World::with_node(networks.chain([Object::from(cluster)]).collect())
}

/// Returns a world in which `web` is on the networks 1 and 2 since release 1.
fn deployed(cluster: Cluster) -> World {
    let mut world = with_networks(cluster);
    assert_eq!(world.deploy(vec![listing("v1", &[1, 2])]), "succeeded");
    world
}

fn attachments(numbers: &[u8]) -> Vec<NetworkRef> {
    let attachment =
        |n: &u8| NetworkRef { id: fixture::network(*n).id, aliases: Vec::new(), address: None };
    numbers.iter().map(attachment).collect()
}

/// The service `web` of a file without priorities.
fn listing(command: &str, networks: &[u8]) -> wire::SubmittedService {
    service("web", command, |spec| spec.task.networks = attachments(networks))
}

/// The same of a file with priorities.
fn ordering(command: &str, networks: &[u8]) -> wire::SubmittedService {
    wire::SubmittedService { orders_networks: true, ..listing(command, networks) }
}

/// Checks the networks of the only running task of `web`, and returns that task.
#[track_caller]
fn task_on(world: &World, networks: &[u8]) -> TaskId {
    let mut tasks = world.live();
    tasks.retain(|task| task.is_running() && task.service_name.as_str() == "web");
    assert_eq!(tasks.len(), 1, "{tasks:#?}");
    assert_eq!(tasks[0].spec.networks, attachments(networks));
    tasks[0].id
}

#[test]
fn new_priorities_replace_the_tasks_once_and_a_rollback_restores_the_order() {
    for cluster in [fixture::cluster(), fixture::oldest_cluster()] {
        let mut world = deployed(cluster);
        let first = task_on(&world, &[1, 2]);
        assert_eq!(world.deploy(vec![ordering("v1", &[1, 2])]), "up to date");

        assert_eq!(world.deploy(vec![ordering("v1", &[2, 1])]), "succeeded");
        assert_ne!(task_on(&world, &[2, 1]), first);
        assert_eq!(world.release(2).changes[0].keys, ["networks"]);
        assert_eq!(world.deploy(vec![ordering("v1", &[2, 1])]), "up to date");

        assert_eq!(world.roll_back_to(0).unwrap().changes[0].keys, ["networks"]);
        task_on(&world, &[1, 2]);
        assert_eq!(world.early_writes, [""; 0]);
    }
}

#[test]
fn a_failed_release_and_the_rollback_of_a_service_restore_the_order_too() {
    let mut world = deployed(fixture::cluster());
    assert_eq!(world.deploy(vec![ordering("v2 12 1", &[2, 1])]), "rolled-back");
    task_on(&world, &[1, 2]);

    assert_eq!(world.deploy(vec![ordering("v1", &[2, 1])]), "succeeded");
    world.commit(crate::service::rollback(&world.view(), &Scope::Root, "web", 0)).unwrap();
    world.pass(15);
    task_on(&world, &[1, 2]);
}

#[test]
fn files_without_priorities_and_updates_keep_the_order() {
    for cluster in [fixture::cluster(), fixture::oldest_cluster()] {
        let mut world = deployed(cluster);
        assert_eq!(world.deploy(vec![listing("v1", &[2, 1])]), "up to date");
        assert_eq!(world.deploy(vec![ordering("v1", &[2, 1])]), "succeeded");
        let task = task_on(&world, &[2, 1]);
        assert_eq!(world.deploy(vec![listing("v1", &[1, 2])]), "up to date");
        world.update_service("web", |spec| spec.task.networks = attachments(&[1, 2]));
        world.pass(15);
        assert_eq!(task_on(&world, &[2, 1]), task);

        world.update_service("web", |spec| spec.task.networks = attachments(&[3, 1, 2]));
        world.pass(15);
        task_on(&world, &[2, 1, 3]);
    }
}

#[test]
fn a_shared_network_of_a_new_service_is_first_only_by_its_priority() {
    for (web, expected) in [(listing("v1", &[3, 1]), [1, 3]), (ordering("v1", &[3, 1]), [3, 1])] {
        let mut world = with_networks(fixture::cluster());
        assert_eq!(world.deploy(vec![web.clone()]), "succeeded");
        task_on(&world, &expected);
        assert_eq!(world.deploy(vec![web]), "up to date");
    }
}

#[test]
fn a_waiting_release_without_priorities_keeps_the_order_that_it_finds_in_its_turn() {
    let mut world = deployed(fixture::cluster());
    let mut services = migrating("v2 8 0", "v1");
    let after = services.pop().unwrap().after;
    services.push(wire::SubmittedService { after, ..ordering("v1", &[2, 1]) });
    world.submit(request(services)).unwrap();
    world.pass(2);
    task_on(&world, &[1, 2]);
    assert_eq!(world.deploy(vec![listing("v3", &[1, 2])]), "succeeded");
    assert_eq!(world.running(), "web:v3");
    task_on(&world, &[2, 1]);
}
