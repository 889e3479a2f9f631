//! No change of a service starts a task while a backup tool has stopped its container.

use super::stack::{request, service};
use crate::tests::world::World;
use weft_proto::command::Change;
use weft_proto::reason::TaskReason;
use weft_proto::spec::UpdateOrder;
use weft_proto::wire;

fn db(command: &str) -> Vec<wire::SubmittedService> {
    vec![service("db", command, |spec| spec.update.order = UpdateOrder::StopFirst)]
}

/// Reports `docker stop` or `docker start` of the container that has run.
fn set_stopped(world: &mut World, is_stopped: bool) {
    let mut task = world.live().into_iter().find(|task| task.is_running()).unwrap();
    task.status.reason = is_stopped.then_some(TaskReason::Stopped);
    world.write(vec![Change::update(task)]);
}

fn during_a_backup() -> World {
    let mut world = World::with(db("v1"));
    set_stopped(&mut world, true);
    world
}

fn update(world: &mut World) {
    world.update_service("db", |spec| spec.task.command = vec!["v2".to_owned()]);
}

#[test]
fn a_release_waits_until_a_backup_tool_has_started_a_container_again() {
    let mut world = during_a_backup();
    world.submit(request(db("v2"))).unwrap();
    world.pass(60);
    assert_eq!(world.running(), "db:v1");
    assert!(world.release(2).steps[0].progress.starts_with("waiting for db.1"));

    set_stopped(&mut world, false);
    assert_eq!(world.outcome(2), "succeeded");
    assert_eq!(world.running(), "db:v2");
}

#[test]
fn an_update_waits_too_and_misses_no_deadline_meanwhile() {
    let mut world = during_a_backup();
    update(&mut world);
    world.pass(2);
    world.sleep(30 * 60);
    world.pass(2);
    assert_eq!((world.running().as_str(), world.live().len()), ("db:v1", 1));

    set_stopped(&mut world, false);
    world.pass(10);
    assert_eq!(world.running(), "db:v2");
}

#[test]
fn a_replacement_that_was_prepared_before_the_stop_does_not_start() {
    let mut world = World::with(db("v1"));
    update(&mut world);
    while world.plan() {}
    assert_eq!(world.live().len(), 2);
    set_stopped(&mut world, true);
    world.pass(10);
    assert_eq!(world.running(), "db:v1");

    set_stopped(&mut world, false);
    world.pass(10);
    assert_eq!(world.running(), "db:v2");
}

#[test]
fn a_restart_lets_an_update_go_on_at_once() {
    let mut world = during_a_backup();
    update(&mut world);
    world.update_service("db", |spec| spec.task.force_update += 1);
    world.pass(10);
    assert_eq!(world.running(), "db:v2");
}

#[test]
fn a_restart_lets_a_release_go_on_at_once() {
    let mut world = during_a_backup();
    world.submit(request(db("v2"))).unwrap();
    world.pass(2);
    world.update_service("db", |spec| spec.task.force_update += 1);
    assert_eq!(world.outcome(2), "succeeded");
    assert_eq!(world.running(), "db:v2");
}
