//! Golden tests of the text about HTTP routes.

use super::*;
use crate::render::route_explain;
use crate::test_objects;
use http::HeaderMap;
use std::net::{IpAddr, Ipv4Addr};
use weft_proto::{NodeId, wire};
use weft_routes::{Entry, Target};

fn node() -> Node {
    Node::try_from(wire::Node {
        id: NodeId::from_entropy(1).to_string(),
        spec: Some(wire::NodeSpec {
            role: wire::NodeRole::Worker.into(),
            availability: wire::Availability::Active.into(),
            labels: Vec::new(),
        }),
        description: Some(wire::NodeDescription {
            hostname: "n1".to_owned(),
            ..wire::NodeDescription::default()
        }),
        status: Some(wire::NodeStatus {
            state: wire::NodeState::Ready.into(),
            ..wire::NodeStatus::default()
        }),
        number: 1,
        data_addr: "192.0.2.1".to_owned(),
        ..wire::Node::default()
    })
    .unwrap()
}

fn service(n: u128, name: &str, labels: &[(&str, &str)]) -> Service {
    let mut service = test_objects::service(1);
    service.id = ServiceId::from_entropy(n);
    service.spec.name = name.parse().unwrap();
    let labels = labels.iter();
    service.spec.labels =
        labels.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    service
}

/// Returns what a manager says about these services.
fn contexts(services: &[Service]) -> RouteContexts {
    let context = |service: &Service| wire::RouteContext {
        service_id: service.id.to_string(),
        ports: service.spec.published_targets().into_iter().map(u32::from).collect(),
        ..wire::RouteContext::default()
    };
    let route_contexts = services.iter().map(context).collect();
    RouteContexts::of(&wire::ListServicesResponse { route_contexts, ..Default::default() })
}

/// `web` runs one task of two, `api` none.
fn world() -> (Vec<Service>, Vec<Task>, Vec<Node>) {
    let web = service(
        1,
        "web",
        &[
            ("weft.http.host", "shop.example.com"),
            ("weft.http.tls", "shop-cert"),
            ("weft.http.sticky", "true"),
        ],
    );
    let api = service(
        2,
        "api",
        &[
            ("weft.http.host", "shop.example.com"),
            ("weft.http.path", "/api"),
            ("weft.http.method", "GET"),
            ("weft.http.port", "9000"),
        ],
    );
    let old = service(3, "old", &[("weft.http.hots", "old.example.com")]);
    let node = node();
    let task = |slot, state| {
        let mut task = test_objects::task(&web, slot, slot, state);
        task.node = Some(node.id);
        task
    };
    let tasks = vec![task(1, TaskState::Running), task(2, TaskState::Starting)];
    (vec![web, api, old], tasks, vec![node])
}

#[test]
fn the_route_list_shows_targets_and_problems() {
    let (services, tasks, nodes) = world();
    let rows = rows(&services, &contexts(&services), &tasks, &nodes);
    let table = table(&rows);
    let lines: Vec<&str> = table.lines().collect();
    let expected = [
        "HOST/PATH              SERVICE   PORT   TLS         DETAILS                           STATUS",
        "shop.example.com       web       80     shop-cert   only by HTTPS, sticky by cookie   1 task ready",
        "shop.example.com/api   api       9000   -           only GET                          no task ready",
    ];
    assert_eq!([lines[0], lines[2], lines[3]], expected);
    assert!(lines[1].starts_with("old.example.com        old"), "{table}");
    assert!(lines[1].contains("refused with status 503: label weft.http.hots"), "{table}");
    assert!(lines[4].starts_with("-                      old"), "{table}");
    assert!(lines[4].contains("not served: label weft.http.hots"), "{table}");
    let json = serde_json::to_value(&rows).unwrap();
    assert_eq!(json[1]["route"], "shop.example.com");
    assert_eq!((&json[1]["port"], &json[1]["ready"]), (&80.into(), &1.into()));
    assert_eq!(json[3]["route"], serde_json::Value::Null);
}

#[test]
fn two_services_with_the_same_route_are_distinguished() {
    let same = [("weft.http.host", "a.example.com")];
    let services = [service(1, "one", &same), service(2, "two", &same)];
    let rows = rows(&services, &contexts(&services), &[], &[]);
    assert!(rows[0].status.contains("belongs to service two"), "{rows:?}");
    assert!(rows[1].status.contains("belongs to service one"), "{rows:?}");
}

#[test]
fn a_service_that_publishes_the_http_port_is_named() {
    let settings = HttpSettings { port: 8080, ..HttpSettings::default() };
    // The service of the tests publishes it.
    let notes = port_notes(&[service(1, "web", &[])], &settings);
    assert_eq!(notes.len(), 1);
    assert!(notes[0].starts_with("port 8080 is published by service web"), "{notes:?}");
    assert_eq!(port_notes(&[service(1, "web", &[])], &HttpSettings::default()), [""; 0]);
}

const EXPLAINED: &str = "\
https://shop.example.com/cart goes to:

https://shop.example.com -> web:80, only by HTTPS, sticky by cookie

TASK    NODE   READY   STATE
web.1   n1     yes     running
web.2   n1     no      starting

OTHER ROUTES                                            WHY NOT
http://shop.example.com/api, only GET -> api:9000       other path";

#[test]
fn a_request_is_explained_with_its_candidate_tasks() {
    let (services, tasks, nodes) = world();
    let entries: Vec<Entry<&Service>> = services
        .iter()
        .flat_map(|service| {
            contexts(&services)
                .read(service)
                .routes
                .into_iter()
                .map(move |route| Entry::new(route, service))
        })
        .collect();
    let explain = |url: &str| {
        let target = Target::parse(url).unwrap();
        let headers = HeaderMap::new();
        let client = IpAddr::V4(Ipv4Addr::UNSPECIFIED);
        let found = weft_routes::explain(&entries, &target.request("GET", &headers, client));
        let explained = route_explain::explained(url.to_owned(), &found, &tasks, &nodes);
        route_explain::text(&explained)
    };
    let text = explain("https://shop.example.com/cart");
    let squeezed = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert_eq!(squeezed(&text), squeezed(&format!("{EXPLAINED} Not shown: 1 for other hosts")));
    let refused = explain("http://old.example.com/");
    assert!(refused.contains("refused with status 503: label weft.http.hots"), "{refused}");
    let nobody = explain("http://other.example.com/");
    assert!(nobody.starts_with("No route matches http://other.example.com/"), "{nobody}");
    assert!(nobody.ends_with("Not shown: 3 for other hosts"), "{nobody}");
}

#[test]
fn a_task_is_not_ready_for_a_port_on_which_it_does_not_listen() {
    let (services, mut tasks, nodes) = world();
    tasks[0].status.reason = Some(weft_proto::reason::TaskReason::NotListening);
    let status =
        |tasks: &[Task]| rows(&services, &contexts(&services), tasks, &nodes).remove(1).status;
    assert_eq!(status(&tasks), "no task ready, 1 not listening");
    tasks[0].status.listening.insert((Protocol::Tcp, 80));
    assert_eq!(status(&tasks), "1 task ready");
}
