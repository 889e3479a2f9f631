//! Steps that wait although the others run: for Docker's health check, or for the members of a quorum.

use crate::tests::releases::stack::{plain, request, service};
use crate::tests::world::World;
use std::collections::BTreeSet;
use weft_core::fixture;
use weft_core::fixture::node;
use weft_proto::spec::{Image, Runtime, UpdateOrder};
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
fn declared_systems_are_updated_in_turns_each_by_itself() {
    let stack = |command| {
        let member = |name: &str| {
            service(name, command, |spec| {
                spec.update.order = UpdateOrder::StopFirst;
                spec.labels.insert("weft.quorum".to_owned(), name[..1].to_owned());
            })
        };
        Vec::from(["a1", "a2", "a3", "b1", "b2", "b3"].map(member))
    };
    let mut world = World::with(stack("v1"));
    let number = world.submit(request(stack("v2"))).unwrap();
    world.pass(8);
    assert_eq!(world.running(), "a1:v2 a2:v1 a3:v1 b1:v2 b2:v1 b3:v1");
    assert_eq!(world.outcome(number), "succeeded");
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

/// Three services, each of which depends on the one before.
fn chain(commands: [&str; 3]) -> Vec<wire::SubmittedService> {
    let mut after = Vec::new();
    let link = |(name, command): (&str, _)| {
        let own =
            vec![wire::StepDependency { service: name.to_owned(), waits: true, required: true }];
        wire::SubmittedService { after: std::mem::replace(&mut after, own), ..plain(name, command) }
    };
    ["api", "web", "proxy"].into_iter().zip(commands).map(link).collect()
}

fn seconds_of(old: Vec<wire::SubmittedService>, new: Vec<wire::SubmittedService>) -> u64 {
    let mut world = World::with(old);
    let start = world.now();
    assert_eq!(world.deploy(new), "succeeded");
    world.now().since(start).as_secs()
}

#[test]
fn further_replicas_and_dependents_add_no_monitoring_period() {
    let replicas = |command, replicas| {
        vec![service("web", command, |spec| spec.mode = fixture::service(1, replicas).spec.mode)]
    };
    let one = seconds_of(replicas("v1", 1), replicas("v2", 1));
    assert!(one >= 15, "{one}");
    assert_eq!(seconds_of(replicas("v1", 3), replicas("v2", 3)), one);
    // A task takes up to two seconds to replace another here.
    let three = seconds_of(chain(["v1"; 3]), chain(["v2"; 3]));
    assert!(three <= one + 4, "{three}, and {one} for one service");
}

#[test]
fn a_dependency_that_crashes_after_its_dependents_were_updated_takes_them_back() {
    for command in ["v2 4 1", "v2 14 1"] {
        let mut world = World::with(chain(["v1"; 3]));
        assert_eq!(world.deploy(chain([command, "v2", "v2"])), "rolled-back");
        assert_eq!(world.running(), "api:v1 proxy:v1 web:v1");
    }
}

#[test]
fn dependents_wait_for_the_monitoring_of_a_dependency_whose_mounts_change() {
    let mut old = chain(["v1"; 3]);
    old[0] = service("api", "v1", |spec| {
        spec.task.mounts = vec![fixture::volume_mount("files", "/data")]
    });
    let mut world = World::with(old);
    let new = request(chain(["v2 4 1", "v2", "v2"]));
    world.submit(wire::SubmitReleaseRequest { force: true, ..new }).unwrap();
    for _ in 0..20 {
        world.pass(1);
        assert!(!world.running().contains("web:v2"), "{}", world.running());
    }
}

#[test]
fn a_label_is_monitored_only_if_weft_acts_on_it() {
    let seconds = |key: &str| {
        let labeled = service("web", "v1", |spec| {
            spec.labels.insert(key.to_owned(), "shop".to_owned());
        });
        seconds_of(vec![plain("web", "v1")], vec![labeled])
    };
    let (unknown, known) = (seconds("team"), seconds("weft.quorum"));
    assert!(unknown < 10 && known >= 15, "{unknown} and {known}");
}

#[test]
fn dependents_add_no_monitoring_period_to_a_rollback() {
    let seconds_back = |old, new| {
        let mut world = World::with(old);
        assert_eq!(world.deploy(new), "succeeded");
        let start = world.now();
        world.roll_back_to(0).unwrap();
        assert!(!world.running().contains("v2"), "{}", world.running());
        world.now().since(start).as_secs()
    };
    let one = seconds_back(vec![plain("web", "v1")], vec![plain("web", "v2")]);
    assert!(one >= 5, "{one}");
    let three = seconds_back(chain(["v1"; 3]), chain(["v2"; 3]));
    assert!(three <= one + 6, "{three}, and {one} for one service");
}
