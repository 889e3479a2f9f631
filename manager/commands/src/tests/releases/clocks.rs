//! The leader's clock is set back while something waits.

use crate::tests::releases::stack::{plain, request, service};
use crate::tests::world::World;
use std::time::Duration;
use weft_core::fixture;
use weft_proto::spec::TaskSpec;
use weft_proto::wire;

const JUMP: Duration = Duration::from_hours(2);

fn set_clock_back(world: &mut World) {
    world.outside.now = world.now().before(JUMP);
}

fn replicas(command: &str) -> Vec<wire::SubmittedService> {
    vec![service("web", command, |spec| spec.mode = fixture::service(1, 2).spec.mode)]
}

/// Returns a world whose clock stays positive when it is set back.
fn world_with(services: Vec<wire::SubmittedService>) -> World {
    let mut world = World::with_node(Vec::new());
    world.outside.now = world.now().after(JUMP);
    assert_eq!(world.deploy(services), "succeeded");
    world
}

#[test]
fn a_release_gets_the_same_verdict_whenever_the_clock_is_set_back() {
    let cases = [("v2", "succeeded", "web:v2 web:v2"), ("v2 12 1", "rolled-back", "web:v1 web:v1")];
    for (command, outcome, running) in cases {
        for second in [0, 1, 3, 7, 13, 14] {
            let mut world = world_with(replicas("v1"));
            let number = world.submit(request(replicas(command))).unwrap();
            world.pass(second);
            set_clock_back(&mut world);
            assert_eq!(world.outcome(number), outcome, "{command} after {second} s");
            assert_eq!(world.running(), running, "{command} after {second} s");
        }
    }
}

#[test]
fn a_rolling_update_goes_on() {
    let mut world = world_with(replicas("v1"));
    world.update_service("web", |spec| spec.task = TaskSpec::of(["v2"]).into());
    world.pass(3);
    assert_eq!(world.running(), "web:v1 web:v2");
    set_clock_back(&mut world);
    world.pass(20);
    assert_eq!(world.running(), "web:v2 web:v2");
}

#[test]
fn a_crashed_task_is_restarted_after_its_delay_and_others_keep_their_times() {
    let crashes = service("web", "v1 40 1", |it| it.task.restart.delay = Duration::from_secs(30));
    let mut world = world_with(vec![plain("db", "v1"), crashes]);
    let db = world.service_named("db").id;
    let started = |world: &World| world.view().tasks_of_service(db).next().unwrap().status.at;
    let before = started(&world);
    world.pass(30);
    set_clock_back(&mut world);
    world.pass(25);
    assert_eq!(world.running(), "db:v1");
    world.pass(10);
    assert_eq!(world.running(), "db:v1 web:v1");
    assert_eq!(started(&world), before);
}
