//! Services that share a new volume, which gets the files of the first container that mounts it.

use crate::tests::releases::stack::{plain, request, service};
use crate::tests::world::World;
use weft_core::fixture;
use weft_proto::spec::{Mode, MountSource, RestartCondition, ServiceSpec};
use weft_proto::wire;

fn sharing(
    name: &str,
    command: &str,
    change: impl FnOnce(&mut ServiceSpec),
) -> wire::SubmittedService {
    service(name, command, |spec| {
        spec.task.mounts = vec![fixture::volume_mount("static", "/www")];
        change(spec);
    })
}

fn app(command: &str) -> wire::SubmittedService {
    sharing("app", command, |_| {})
}

fn nginx(dependency: &str) -> wire::SubmittedService {
    after(dependency, sharing("nginx", "v1", |spec| spec.task.mounts[0].read_only = true))
}

fn after(dependency: &str, dependent: wire::SubmittedService) -> wire::SubmittedService {
    let dependency =
        wire::StepDependency { service: dependency.to_owned(), waits: false, required: true };
    wire::SubmittedService { after: vec![dependency], ..dependent }
}

impl World {
    /// Lets the leader work while no node reports, and names the services that mount something then.
    fn mounting_before_any_start(&mut self) -> String {
        for _ in 0..10 {
            self.fail_over();
            for _ in 0..5 {
                self.plan();
            }
        }
        let view = self.view();
        let mounting = view.services().filter(|it| !it.spec.task.mounts.is_empty());
        let mut names: Vec<_> = mounting.map(|it| it.spec.name.as_str()).collect();
        names.sort_unstable();
        names.join(" ")
    }
}

#[test]
fn a_proxy_does_not_fill_the_volume_of_the_service_that_it_depends_on() {
    let direct = vec![app("v1"), nginx("app")];
    let indirect = vec![app("v1"), after("app", plain("cache", "v1")), nginx("cache")];
    for services in [direct, indirect] {
        let mut world = World::with_node(vec![fixture::node(2).into()]);
        let number = world.submit(request(services)).unwrap();
        assert_eq!(world.mounting_before_any_start(), "app");
        assert_eq!(world.outcome(number), "succeeded");
        assert!(world.running().contains("nginx:v1"), "{}", world.running());
    }
}

#[test]
fn an_existing_proxy_does_not_fill_the_volume_of_a_new_dependency() {
    let mut world = World::with(vec![plain("nginx", "v1")]);
    let number = world.submit(request(vec![app("v1"), nginx("app")])).unwrap();
    assert_eq!(world.mounting_before_any_start(), "app");
    assert_eq!(world.outcome(number), "succeeded");
}

#[test]
fn services_that_cannot_fill_the_volume_of_a_dependency_are_written_at_once() {
    let without_copy = sharing("nginx", "v1", |spec| {
        if let MountSource::Volume(volume) = &mut spec.task.mounts[0].source {
            volume.no_copy = true;
        }
    });
    let with_own = service("nginx", "v1", |spec| {
        spec.task.mounts = vec![fixture::volume_mount("cache", "/www")];
    });
    let independent = sharing("nginx", "v1", |_| {});
    for other in [after("app", without_copy), after("app", with_own), independent] {
        let mut world = World::with_node(Vec::new());
        world.submit(request(vec![app("v1"), other])).unwrap();
        assert_eq!(world.mounting_before_any_start(), "app nginx");
    }
}

#[test]
fn a_dependency_need_not_be_ready_to_have_filled_its_volume() {
    let mut world = World::with_node(Vec::new());
    world.submit(request(vec![app("v1 slow"), nginx("app")])).unwrap();
    world.pass(10);
    assert_eq!(world.running(), "nginx:v1");
}

#[test]
fn a_dependency_without_replicas_or_that_is_a_job_holds_nothing_up() {
    let idle = sharing("app", "v1", |spec| spec.mode = Mode::Replicated { replicas: 0 });
    let job = sharing("app", "v1 2 0", |spec| {
        spec.mode = Mode::ReplicatedJob { completions: 1, max_concurrent: 1 };
        spec.task.restart.condition = RestartCondition::None;
    });
    for dependency in [idle, job] {
        assert_eq!(World::with(vec![dependency, nginx("app")]).running(), "nginx:v1");
    }
}

#[test]
fn a_dependency_that_cannot_start_leaves_the_volume_to_its_fix() {
    let mut world = World::with_node(Vec::new());
    assert_eq!(world.deploy(vec![app("v1 missing"), nginx("app")]), "paused");
    assert_eq!(world.mounting_before_any_start(), "app");
    assert_eq!(world.deploy(vec![app("v2"), nginx("app")]), "succeeded");
    assert_eq!(world.running(), "app:v2 nginx:v1");
}

#[test]
fn an_optional_dependency_that_cannot_start_holds_nothing_up() {
    let mut optional = nginx("app");
    optional.after[0].required = false;
    let mut world = World::with_node(Vec::new());
    assert_eq!(world.deploy(vec![app("v1 missing"), optional]), "paused");
    assert_eq!(world.running(), "nginx:v1");
}
