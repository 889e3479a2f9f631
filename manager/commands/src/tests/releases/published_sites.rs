//! A site on a published port is probed as a route is.

use super::stack::{publishing, request, service};
use crate::release::probes::{self, Queries};
use crate::tests::world::World;
use weft_core::fixture::tcp_port;
use weft_proto::object::{ReleaseStep, StackRelease};
use weft_proto::spec::{HostPort, Protocol, UpdateOrder};
use weft_proto::wire;

/// An unchanged proxy on port 80, in front of an application.
fn proxied(app: &str, order: UpdateOrder) -> Vec<wire::SubmittedService> {
    let app = service("app", app, |spec| spec.update.order = order);
    vec![app, publishing("web", "proxy", &[(80, 80)])]
}

fn labeled(
    command: &str,
    label: Option<&str>,
    ports: &[(u16, u16)],
) -> Vec<wire::SubmittedService> {
    vec![service("web", command, |spec| {
        spec.ports = ports.iter().map(|it| tcp_port(it.0, it.1)).collect();
        spec.labels.extend(label.map(|it| ("weft.probe".to_owned(), it.to_owned())));
    })]
}

fn site(command: &str) -> Vec<wire::SubmittedService> {
    labeled(command, None, &[(8201, 80)])
}

/// Returns the URL and the task's port of each probe that a release of this service sends first.
fn probed(label: Option<&str>, ports: &[(u16, u16)]) -> String {
    let mut world = World::with_node(Vec::new());
    world.configure(wire::UpdateClusterRequest {
        release_monitor_ms: Some(1000),
        ..Default::default()
    });
    assert_eq!(world.deploy(labeled("v1", label, ports)), "succeeded");
    world.submit(request(labeled("v2", label, ports))).unwrap();
    world.pass(1);
    Vec::from_iter(world.leader.routers.probed_ports.iter().cloned()).join(", ")
}

#[test]
fn an_application_that_turns_the_answer_of_its_proxy_into_500_is_rolled_back() {
    let mut world = World::with(proxied("v1", UpdateOrder::StartFirst));
    assert_eq!(world.deploy(proxied("v2 5xx", UpdateOrder::StartFirst)), "rolled-back");
    let steps = world.release(2).steps;
    let words = "at web, GET / on port 80 gets status 500";
    assert!(steps.iter().any(|it| it.error.contains(words)), "{steps:?}");
    assert_eq!(world.running(), "app:v1 web:proxy");
}

#[test]
fn the_gap_of_a_stop_first_update_and_a_warm_up_are_no_failure() {
    let mut world = World::with(proxied("v1", UpdateOrder::StopFirst));
    assert_eq!(world.deploy(proxied("v2 warms", UpdateOrder::StopFirst)), "succeeded");
    let warnings = Vec::from_iter(world.release(2).steps.into_iter().flat_map(|it| it.warnings));
    assert!(!warnings.concat().contains("unknown whether"), "{warnings:?}");
}

#[test]
fn a_site_that_begins_to_hang_up_is_rolled_back() {
    let mut world = World::with(site("v1"));
    assert_eq!(world.deploy(site("v2 mute")), "rolled-back");
    assert!(world.release(2).steps[0].error.contains("GET / on port 8201 gets no answer"));
}

#[test]
fn a_port_that_gave_no_answer_before_has_no_say() {
    let mut world = World::with(site("v1 mute"));
    assert_eq!(world.deploy(site("v2 5xx")), "succeeded");
    assert!(world.release(2).steps[0].warnings[0].contains("unknown whether web works"));
}

#[test]
fn a_node_that_sends_no_probes_gives_no_verdict() {
    let mut world = World::with(site("v1"));
    world.leader.routers.ignores_ports = true;
    assert_eq!(world.deploy(site("v2")), "succeeded");
    assert!(world.release(2).steps[0].warnings[0].contains("no request has reached it"));
}

#[test]
fn a_first_release_and_one_that_removes_the_port_send_no_probes() {
    let mut world = World::with(site("v1"));
    assert_eq!(world.deploy(labeled("v2 5xx", None, &[])), "succeeded");
    assert!(world.leader.routers.probed_ports.is_empty());
}

#[test]
fn a_moved_port_is_held_to_the_answers_of_the_old_one() {
    for moved in [(8202, 80), (8201, 8080)] {
        let mut world = World::with(site("v1"));
        assert_eq!(world.deploy(labeled("v2 5xx", None, &[moved])), "rolled-back", "{moved:?}");
    }
}

#[test]
fn a_port_in_host_mode_is_probed() {
    let on_host = |command| {
        let port = HostPort { protocol: Protocol::Tcp, target: 80, published: 8201, address: None };
        vec![service("web", command, |spec| {
            spec.task.host_ports = vec![port];
            spec.update.order = UpdateOrder::StopFirst;
        })]
    };
    let mut world = World::with(on_host("v1"));
    assert_eq!(world.deploy(on_host("v2 5xx")), "rolled-back");
}

#[test]
fn only_the_ports_of_the_web_get_http_on_a_guess() {
    assert_eq!(probed(None, &[(3306, 3306), (25, 25), (443, 22), (3000, 3000)]), "");
    assert_eq!(
        probed(None, &[(80, 3000), (9443, 443), (5432, 5432)]),
        "http://localhost/ 3000, https://localhost/ 443"
    );
}

#[test]
fn the_label_chooses_among_the_ports_of_its_own_service() {
    let (one, two) = ([(3000, 3000)], [(3001, 3000), (3306, 3306)]);
    assert_eq!(probed(Some("off"), &[(80, 80)]), "");
    assert_eq!(probed(Some("/up"), &one), "http://localhost/up 3000");
    assert_eq!(probed(Some("/up"), &two), "");
    assert_eq!(probed(Some("http://shop.test:3001"), &two), "http://shop.test:3001/ 3000");
    assert_eq!(probed(Some("http://shop.test:2377"), &two), "");
}

/// Returns a world with a release of one changed site, and that release with 600 copies of its step.
fn many_sites(stack: impl Fn(&str) -> Vec<wire::SubmittedService>) -> (World, StackRelease) {
    let mut world = World::with(stack("v1"));
    world.submit(request(stack("v2"))).unwrap();
    world.pass(1);
    let view = world.view();
    let release = view.open_releases("shop")[0];
    let step: &ReleaseStep = &release.services[0];
    let services = std::iter::repeat_n(step, 600).cloned().collect();
    let large = StackRelease { services, ..StackRelease::clone(release) };
    (world, large)
}

#[test]
fn a_release_of_many_sites_sends_a_limited_number_of_probes() {
    let (world, large) = many_sites(site);
    let mut queries = Queries::new();
    probes::add_queries(&world.view(), &large, &|| 0, &mut queries);
    assert_eq!(queries.values().map(|it| it.port_probes.len()).sum::<usize>(), 512);
}

#[test]
fn changed_sites_are_probed_first_and_those_beyond_the_limit_are_unverified() {
    let (world, mut large) = many_sites(site);
    for at in 0..50 {
        large.services.update(at, |step| step.before = Some(step.spec.clone()));
    }
    let view = world.view();
    let sites = probes::sites(&view, &large);
    let reasons = Vec::from_iter(sites.iter().filter_map(probes::Site::unverified));
    assert_eq!(reasons.len(), 600 - 50 - 512);
    assert!(reasons[0].contains("unknown whether web works: a release probes at most 512"));
}

#[test]
fn the_visitors_of_routes_are_watched_beyond_the_limit_of_probes() {
    let (world, large) = many_sites(|command| {
        vec![service("web", command, |spec| {
            spec.labels.insert("weft.http.host".to_owned(), "shop.test".to_owned());
            spec.labels.insert("weft.http.port".to_owned(), "80".to_owned());
        })]
    });
    let mut queries = Queries::new();
    probes::add_queries(&world.view(), &large, &|| 0, &mut queries);
    let query = &queries[&weft_core::fixture::node(1).id];
    assert_eq!((query.services.len(), query.probes.len()), (600, 512));
}
