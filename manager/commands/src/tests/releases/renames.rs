//! A renamed service serves until its successor does.

use super::stack::{plain, publishing, request, service};
use crate::tests::world::World;
use weft_proto::spec::{HostPort, Protocol};
use weft_proto::wire;

type Shape = fn(&str, &str) -> wire::SubmittedService;

const PUBLISHED: Shape = |name, command| publishing(name, command, &[(8201, 80)]);
const ROUTED: Shape = |name, command| {
    service(name, command, |spec| {
        let route = [("weft.http.host", "shop.test"), ("weft.http.port", "80")];
        spec.labels.extend(route.map(|(key, value)| (key.to_owned(), value.to_owned())));
    })
};

impl World {
    fn prune_to(&mut self, services: Vec<wire::SubmittedService>) -> u64 {
        self.submit(wire::SubmitReleaseRequest { prune: true, ..request(services) }).unwrap()
    }

    /// Checks whether a running task belongs to a service with a published port or a route.
    fn is_served(&self) -> bool {
        let view = self.view();
        view.tasks().filter(|task| task.is_running()).any(|task| {
            view.service(task.service).is_some_and(|it| !it.spec.ports.is_empty())
                || view.service_routes(task.service).is_some()
        })
    }
}

#[test]
fn the_old_service_keeps_its_port_and_route_until_the_new_one_works() {
    for shape in [PUBLISHED, ROUTED] {
        for (command, end, running) in [
            ("v2", "succeeded", "new:v2"),
            ("v2 1 1", "rolled-back", "old:v1"),
            ("v2 elsewhere", "rolled-back", "old:v1"),
        ] {
            let mut world = World::with(vec![shape("old", "v1")]);
            let old = world.service_named("old").id;
            let number = world.prune_to(vec![shape("new", command)]);
            for _ in 0..200 {
                world.pass(1);
                assert!(world.is_served(), "{command}");
            }
            assert_eq!((world.outcome(number).as_str(), world.running().as_str()), (end, running));
            assert_eq!(world.view().service(old).is_some(), end == "rolled-back");
        }
    }
}

#[test]
fn a_service_without_ports_is_removed_last_too() {
    let mut world = World::with(vec![plain("old", "v1")]);
    let number = world.prune_to(vec![plain("new", "v2")]);
    world.pass(5);
    assert_eq!(world.running(), "new:v2 old:v1");
    assert_eq!(world.outcome(number), "succeeded");
    assert_eq!(world.running(), "new:v2");
}

#[test]
fn the_old_service_goes_first_if_it_has_the_host_port_of_the_new_one() {
    let on_host = |name, command| {
        let port = HostPort { protocol: Protocol::Tcp, target: 80, published: 8201, address: None };
        vec![service(name, command, |spec| spec.task.host_ports = vec![port])]
    };
    let mut world = World::with(on_host("old", "v1"));
    let number = world.prune_to(on_host("new", "v2"));
    assert_eq!(world.outcome(number), "succeeded");
    assert_eq!(world.running(), "new:v2");
}

#[test]
fn two_services_can_take_over_the_ports_of_one() {
    let mut world = World::with(vec![publishing("old", "v1", &[(8201, 80), (8301, 90)])]);
    let number = world.prune_to(vec![PUBLISHED("a", "v2"), publishing("b", "v2", &[(8301, 90)])]);
    assert_eq!(world.outcome(number), "succeeded");
    assert!(["a", "b"].iter().all(|name| world.service_named(name).spec.ports.len() == 1));
}
