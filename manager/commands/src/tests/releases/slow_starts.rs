//! Slow is not broken, and a service that nobody can reach has not succeeded.

use super::stack::{migrating, publishing, request, service};
use crate::tests::world::World;
use weft_core::fixture;
use weft_proto::spec::{Image, Runtime, UpdateOrder};
use weft_proto::wire;

fn stopping_first(command: &str) -> Vec<wire::SubmittedService> {
    vec![service("app", command, |spec| {
        spec.update.order = UpdateOrder::StopFirst;
        spec.rollback.order = UpdateOrder::StopFirst;
    })]
}

#[test]
fn a_slow_first_version_is_waited_for_and_sets_the_limit_of_the_next() {
    let mut world = World::with_node(Vec::new());
    for (number, command) in [(1, "v1 slow"), (2, "v2 slow")] {
        world.submit(request(stopping_first(command))).unwrap();
        world.pass(300);
        let release = world.release(number);
        assert_eq!((release.state.as_str(), release.working), ("running", true));
        assert_eq!(world.outcome(number), "succeeded");
    }
    assert_eq!(world.view().tasks().count(), 2);
}

#[test]
fn a_version_that_is_much_slower_than_the_last_is_rolled_back() {
    let mut world = World::with(stopping_first("v1"));
    assert_eq!(world.deploy(stopping_first("v2 slow")), "rolled-back");
    assert!(world.release(2).steps[0].error.contains("is not ready in time"));
    assert_eq!(world.running(), "app:v1");
}

#[test]
fn a_slow_start_on_a_new_image_keeps_its_data_and_is_not_stopped() {
    let database = |command, version: u8| {
        vec![service("db", command, |spec| {
            let reference = format!("postgres:{version}@sha256:{version:064}");
            spec.task.image = Some(Image::of(reference.parse().unwrap()));
            spec.task.runtime = Runtime::Container;
            spec.task.mounts = vec![fixture::volume_mount("db", "/data")];
        })]
    };
    let mut world = World::with(database("v1", 1));
    assert_eq!(world.deploy(database("v2 slow", 2)), "paused");
    assert!(world.release(2).reason.contains("keeps starting"), "{:?}", world.release(2));
    world.pass(230);
    assert_eq!(world.running(), "db:v2");
}

#[test]
fn a_job_outlasts_the_health_check_of_its_image() {
    let world = World::with(migrating("v1 1 0", "v1"));
    let view = world.view();
    let limit = view.tasks().find(|task| task.iteration > 0).unwrap().start_limit.unwrap();
    assert!(limit.alone && limit.outlasts_retries);
}

#[test]
fn an_overdue_task_does_not_keep_its_fix_waiting() {
    let mut world = World::with_node(Vec::new());
    for command in ["v1 slow", "v2 slow"] {
        world.submit(request(stopping_first(command))).unwrap();
        world.pass(190);
    }
    assert_eq!(world.release(2).state, "running");
    assert_eq!(world.deploy(stopping_first("v3")), "succeeded");
}

#[test]
fn a_first_version_that_listens_nowhere_neither_fails_nor_succeeds() {
    let mut world = World::with_node(Vec::new());
    world.submit(request(vec![publishing("web", "v1 deaf", &[(8201, 80)])])).unwrap();
    world.pass(300);
    assert!(world.release(1).working);
    world.pass(320);
    let release = world.release(1);
    assert_eq!((release.state.as_str(), release.working), ("running", false));
}

#[test]
fn a_first_version_that_listens_on_another_port_fails_and_keeps_running() {
    let mut world = World::with_node(Vec::new());
    assert_eq!(world.deploy(vec![publishing("web", "v1 elsewhere", &[(8201, 80)])]), "paused");
    assert_eq!(world.running(), "web:v1");
}

#[test]
fn a_release_whose_only_port_is_wrong_fails_however_the_numbers_change() {
    for command in ["v1 on-80", "v2 on-80"] {
        let mut world = World::with(vec![publishing("web", "v1 on-80", &[(8201, 80)])]);
        assert_eq!(world.deploy(vec![publishing("web", command, &[(8202, 8202)])]), "rolled-back");
        assert_eq!(world.service_named("web").spec.ports[0].target, 80);
    }
}

#[test]
fn force_accepts_a_service_that_listens_on_none_of_its_ports() {
    let mut world = World::with_node(Vec::new());
    let services = vec![publishing("web", "v1 deaf", &[(8201, 80)])];
    world.submit(wire::SubmitReleaseRequest { force: true, ..request(services) }).unwrap();
    assert_eq!(world.outcome(1), "succeeded");
}

#[test]
fn a_range_is_not_required_and_does_not_hide_the_port_after_it() {
    let ports: Vec<_> = (40_000..40_040).chain([50_000]).map(|port| (port, port)).collect();
    let mut world = World::with(vec![publishing("turn", "v1", &ports)]);
    world.submit(request(vec![publishing("turn", "v2", &ports)])).unwrap();
    world.pass(3);
    let view = world.view();
    let required = view.tasks().flat_map(|task| &task.ports).filter(|port| port.required);
    assert_eq!(Vec::from_iter(required.map(|port| port.target)), [50_000]);
}

#[test]
fn a_running_migration_counts_as_progress() {
    let mut world = World::with(migrating("v1 1 0", "v1"));
    world.submit(request(migrating("v2 330 0", "v2"))).unwrap();
    world.pass(320);
    assert!(world.release(2).working);
    assert_eq!(world.outcome(2), "succeeded");
}
