//! A release ends with a true verdict, although a node cannot set up a network.

use super::stack::{plain, publishing, request, service};
use crate::tests::world::World;
use weft_core::fixture;
use weft_proto::object::{NodeCondition, NodeError};
use weft_proto::spec::{Image, LogDriver, TaskSpec};
use weft_proto::wire;

fn web(command: &str) -> Vec<wire::SubmittedService> {
    vec![publishing("web", command, &[(8080, 80)])]
}

fn record_out_of_sync(world: &mut World, node: u16) {
    let now = world.now();
    world.change_node(fixture::node(node).id, |node| {
        node.status.conditions.insert(NodeCondition::OutOfSync, now);
    });
}

/// Returns what a client is told about `web` while only n1 has applied anything.
fn balancing(world: &World) -> wire::GetProgrammedResponse {
    let applied = [(fixture::node(1).id, u64::MAX)].into();
    crate::service::applied_endpoints::lagging(&world.view(), &world.service_named("web"), &applied)
}

#[test]
fn a_release_waits_for_a_node_only_until_that_is_known_to_be_out_of_sync() {
    let mut world = World::with_node(vec![fixture::node(2).into()]);
    assert_eq!(world.deploy(web("v1")), "succeeded");
    world.lagging = Some((fixture::node(2).id, 0));
    world.submit(request(web("v2"))).unwrap();
    world.pass(40);
    assert_eq!(world.release(2).state, "running");
    assert_eq!(balancing(&world).behind_hostnames, ["n2"]);

    record_out_of_sync(&mut world, 2);
    assert_eq!(world.outcome(2), "succeeded");
    let told = balancing(&world);
    assert!(told.behind_hostnames.is_empty() && told.failure.is_empty(), "{told:?}");
    assert!(told.warnings[0].contains("is not updated on n2"), "{told:?}");
}

#[test]
fn a_release_fails_if_no_node_leads_its_published_port_to_its_tasks() {
    let mut world = World::with(vec![plain("web", "v1")]);
    world.lagging = Some((fixture::node(1).id, 0));
    record_out_of_sync(&mut world, 1);
    assert_eq!(world.deploy(web("v1")), "rolled-back");
    let error = world.release(2).steps.remove(0).error;
    assert!(error.contains("is not updated on n1"), "{error}");
}

#[test]
fn a_task_without_a_network_fails_only_a_release_that_is_about_it() {
    let labeled = |value: &str| {
        service("vpn", "v1", |spec| {
            spec.labels.insert("team".to_owned(), value.to_owned());
        })
    };
    let mut world = World::with(vec![labeled("a"), plain("web", "v1")]);
    let task = world.live().into_iter().find(|it| it.service_name.as_str() == "vpn").unwrap();
    world.change_node(fixture::node(1).id, |node| {
        node.description.errors = vec![NodeError::new(Some(task.id), "no bridge")];
    });
    assert_eq!(world.deploy(vec![labeled("a"), plain("web", "v2")]), "succeeded");
    assert_eq!(world.deploy(vec![labeled("b"), plain("web", "v2")]), "rolled-back");
    let errors: String = world.release(3).steps.into_iter().map(|step| step.error).collect();
    assert!(errors.contains("n1 cannot set up its network: no bridge"), "{errors}");
}

#[test]
fn a_service_that_logs_to_a_port_of_its_dependency_starts_once_that_is_served() {
    let app = service("app", "v1", |spec| {
        let image = TaskSpec::of_image(Image::of("app:1".parse().unwrap()));
        spec.task = TaskSpec { command: vec!["v1".to_owned()], ..image }.into();
        spec.task.options.log_driver = Some(LogDriver {
            name: "syslog".to_owned(),
            options: [("syslog-address".to_owned(), "tcp://127.0.0.1:1514".to_owned())].into(),
        });
    });
    let after =
        vec![wire::StepDependency { service: "log".to_owned(), waits: false, required: true }];
    let stack =
        vec![publishing("log", "v1", &[(1514, 80)]), wire::SubmittedService { after, ..app }];
    let mut world = World::with_node(Vec::new());
    world.lagging = Some((fixture::node(1).id, 0));
    world.submit(request(stack)).unwrap();
    world.pass(10);
    assert_eq!(world.running(), "log:v1");
    world.lagging = None;
    assert_eq!(world.outcome(1), "succeeded");
    assert_eq!(world.running(), "app:v1 log:v1");
}
