//! Steps that wait although the others run: for Docker's health check, or for the members of a quorum.

use crate::tests::releases::stack::{plain, request, service};
use crate::tests::world::World;
use std::collections::BTreeSet;
use weft_core::fixture;
use weft_core::fixture::node;
use weft_proto::spec::{Image, Runtime};
use weft_proto::wire;

fn members(command: &str) -> Vec<wire::SubmittedService> {
    let member = |name: &str| {
        service(name, command, |spec| {
            spec.task.mounts = vec![fixture::volume_mount(name, "/data")];
            spec.task.runtime = Runtime::Container;
            spec.task.image = Some(Image::of(format!("etcd@sha256:{:064}", 1).parse().unwrap()));
        })
    };
    ["etcd1", "etcd2", "etcd3"].map(member).into()
}

#[test]
fn a_quorum_keeps_its_majority_through_good_and_bad_releases() {
    for (command, end) in [("v2", "succeeded"), ("v2 7 1", "rolled-back")] {
        let mut world = World::with(members("v1"));
        let number = world.submit(request(members(command))).unwrap();
        for _ in 0..50 {
            world.pass(1);
            assert!(world.running().split(' ').count() >= 2, "{command}: {}", world.running());
        }
        assert_eq!(world.outcome(number), end);
    }
}

#[test]
fn members_of_a_quorum_get_different_nodes_although_one_is_busier() {
    let others = [2, 3].map(|number| {
        let mut node = node(number);
        node.description.runtimes.push(Runtime::Container);
        node.into()
    });
    let mut world = World::with_node(others.into());
    let pinned = format!("node.id=={}", node(1).id);
    let busy =
        |name| service(name, "v1", |spec| spec.task.constraints = vec![pinned.parse().unwrap()]);
    world.deploy(["a", "b", "c"].map(busy).into());
    world.deploy(members("v1"));
    let view = world.view();
    let nodes = view.tasks().filter(|task| task.spec.image.is_some()).filter_map(|task| task.node);
    assert_eq!(BTreeSet::from_iter(nodes).len(), 3);
}

#[test]
fn a_dependent_starts_no_sooner_than_under_compose() {
    let mut world = World::with_node(Vec::new());
    let after =
        vec![wire::StepDependency { service: "db".to_owned(), waits: true, required: true }];
    let web = wire::SubmittedService { after, ..plain("web", "v1") };
    let number = world.submit(request(vec![plain("db", "v1 early"), web])).unwrap();
    world.pass(29);
    assert_eq!(world.running(), "db:v1");
    assert_eq!(world.outcome(number), "succeeded");
    assert_eq!(world.running(), "db:v1 web:v1");
}
