//! Tests errors and warnings for the HTTP routes of services.

use crate::api::tests::{Harness, harness, refused, rpc, spec};
use crate::request_context;
use crate::request_context::{Origin, RequestContext};
use tonic::{Code, Status};
use weft_core::caller::Grant;
use weft_core::fixture::{node, secret, service, stack_user};
use weft_proto::command::Change;
use weft_proto::object::{RoutesChange, Service, UserRole};
use weft_proto::spec::{Labels, STACK_LABEL};
use weft_proto::wire::control_server::Control;
use weft_proto::{UserId, wire};

type Pairs<'a> = &'a [(&'a str, &'a str)];

const HOST: (&str, &str) = ("weft.http.host", "shop.example.com");
const PORT: (&str, &str) = ("weft.http.port", "80");

fn labels(pairs: Pairs<'_>) -> Labels {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

/// The spec of service `svc<n>` with these labels.
fn labelled(n: u8, pairs: Pairs<'_>) -> wire::ServiceSpec {
    let label = |(key, value): (String, String)| wire::Label { key, value };
    wire::ServiceSpec {
        labels: labels(pairs).into_iter().map(label).collect(),
        ..spec(n, &[], &[])
    }
}

/// A service as managers before this release stored it.
fn stored(n: u8, pairs: Pairs<'_>) -> Service {
    let mut service = service(n, 2);
    service.spec.labels = labels(pairs);
    service
}

fn edge() -> Harness {
    harness(vec![node(1).into()])
}

async fn warnings(harness: &Harness, spec: wire::ServiceSpec) -> Vec<String> {
    let request =
        wire::CreateServiceRequest { spec: Some(spec), ..wire::CreateServiceRequest::default() };
    let response = harness.control.create_service(rpc(request)).await;
    response.unwrap().into_inner().warnings
}

#[tokio::test]
async fn no_client_publishes_a_route_whose_password_is_on_its_containers() {
    let harness = edge();
    let with = |n, key: &str, value: &str| {
        let mut spec = labelled(n, &[HOST, PORT]);
        let options = spec.task.get_or_insert_default().options.get_or_insert_default();
        options.labels.push(wire::Label { key: key.to_owned(), value: value.to_owned() });
        spec
    };
    for (key, value) in [("weft.http.users", "staff"), ("weft.http.from", "10.0.0.0/8")] {
        let parts = [key, "deploy.labels"];
        refused(harness.create(with(1, key, value)).await, Code::InvalidArgument, &parts);
    }
    harness.create(with(1, "weft.http.compress", "true")).await.unwrap();
}

#[tokio::test]
async fn no_client_publishes_a_port_past_an_address_list_without_force() {
    let harness = edge();
    let closed = labelled(1, &[HOST, PORT, ("weft.http.from", "10.0.0.0/8")]);
    let target = PORT.1.parse().unwrap();
    let port = wire::Port { target, published: 9000, ..wire::Port::default() };
    let mut open = wire::ServiceSpec { ports: vec![port], ..closed.clone() };
    let parts = ["bypasses", "--force"];
    refused(harness.create(open.clone()).await, Code::FailedPrecondition, &parts);

    let spec = Some(open.clone());
    let forced = wire::CreateServiceRequest { spec, force: true, ..Default::default() };
    harness.control.create_service(rpc(forced)).await.unwrap();
    harness.update("svc1", 0, open.clone()).await.unwrap();

    harness.update("svc1", 0, closed).await.unwrap();
    refused(harness.update("svc1", 0, open.clone()).await, Code::FailedPrecondition, &parts);
    // As `docker service update --force` does.
    open.task.get_or_insert_default().force_update += 1;
    harness.update("svc1", 0, open).await.unwrap();
}

#[tokio::test]
async fn unsupported_labels_are_rejected_by_name() {
    let harness = edge();
    let slip = labelled(1, &[("weft.http.hots", "shop.example.com"), PORT]);
    refused(harness.create(slip).await, Code::InvalidArgument, &["weft.http.hots"]);
    let cert = [HOST, PORT, ("weft.http.tls", "pw1")];
    let parts = ["secret pw1", "weft secret create pw1"];
    refused(harness.create(labelled(1, &cert)).await, Code::NotFound, &parts);
    harness.fake.write(vec![Change::create(secret(1, 1))]);
    harness.create(labelled(1, &cert)).await.unwrap();
    let ordered = [HOST, PORT, ("weft.http.tls", "auto")];
    let ordered = harness.create(labelled(2, &ordered)).await;
    refused(ordered, Code::InvalidArgument, &["ACME is not enabled"]);
}

#[tokio::test]
async fn a_route_has_one_owner_who_is_named() {
    let harness = edge();
    harness.create(labelled(1, &[HOST, PORT])).await.unwrap();
    let taken = ["shop.example.com", "service svc1"];
    let second = harness.create(labelled(2, &[HOST, PORT])).await;
    refused(second, Code::AlreadyExists, &taken);
    let below = [HOST, PORT, ("weft.http.path", "/api")];
    harness.create(labelled(2, &below)).await.unwrap();
    let moved = harness.update("svc2", 0, labelled(2, &[HOST, PORT])).await;
    refused(moved, Code::AlreadyExists, &taken);
    // Its owner can still be updated.
    let mut scaled = labelled(1, &[HOST, PORT]);
    scaled.replicated.as_mut().unwrap().replicas = 5;
    harness.update("svc1", 0, scaled).await.unwrap();
}

#[tokio::test]
async fn concurrent_services_do_not_both_get_a_route() {
    let harness = edge();
    let rival = |n, pairs| {
        let mut rival = stored(n, pairs);
        rival.routes = Some(RoutesChange::Checked(harness.fake.view().revision()));
        vec![Change::create(rival)]
    };
    harness.fake.rival(rival(9, &[HOST, PORT]));
    let late = harness.create(labelled(1, &[HOST, PORT])).await;
    refused(late, Code::AlreadyExists, &["service svc9"]);
    assert_eq!(harness.fake.view().services().count(), 1);

    // A different route causes only a retry, not a conflict.
    let other = [("weft.http.host", "other.example.com"), PORT];
    harness.fake.rival(rival(8, &other));
    let own = [("weft.http.host", "own.example.com"), PORT];
    let before = harness.fake.proposals();
    harness.create(labelled(1, &own)).await.unwrap();
    assert_eq!(harness.fake.proposals(), before + 2);
}

#[tokio::test]
async fn labels_stored_by_an_earlier_release_are_accepted_again() {
    let wrong = [("weft.http.hots", "a.example.com"), PORT];
    let harness = harness(vec![
        node(1).into(),
        stored(1, &wrong).into(),
        stored(2, &[HOST, PORT]).into(),
        stored(3, &[HOST, PORT]).into(),
    ]);
    for (n, pairs) in [(1, &wrong), (3, &[HOST, PORT])] {
        let mut scaled = labelled(n, pairs);
        scaled.replicated.as_mut().unwrap().replicas = 7;
        harness.update(&format!("svc{n}"), 0, scaled).await.unwrap();
    }
    let worse = [wrong[0], PORT, ("weft.http.pot", "1")];
    let worse = harness.update("svc1", 0, labelled(1, &worse)).await;
    refused(worse, Code::InvalidArgument, &["weft.http.pot"]);
}

#[tokio::test]
async fn stack_user_learns_nothing_about_other_stacks() {
    let theirs = stored(1, &[HOST, PORT]);
    let user = stack_user(1, "shop", &["no-image"]);
    let harness = harness(vec![node(1).into(), theirs.into(), secret(1, 1).into(), user.into()]);
    let grant = Grant {
        user: UserId::from_entropy(1),
        guard: weft_proto::command::Precondition::Version(1),
        holder: None,
        role: UserRole::Operator,
        stack: Some("shop".parse().unwrap()),
    };
    let create = async |pairs: Pairs<'_>| {
        let path = "/weft.v1.Control/CreateService";
        let context = RequestContext::new("user/ada".to_owned(), Origin::Socket, path);
        let all = [pairs, &[(STACK_LABEL, "shop")]].concat();
        let call = harness.create(labelled(2, &all));
        request_context::serve(Some(context.granted(grant.clone())), call).await
    };
    let taken = create(&[HOST, PORT]).await;
    let text = taken.as_ref().unwrap_err().message().to_owned();
    refused(taken, Code::AlreadyExists, &["belongs to another service"]);
    assert!(!text.contains("svc1"), "{text}");
    // Nor can they claim a path on it: browsers send the cookies of the whole host.
    let traefik = [
        ("traefik.enable", "true"),
        ("traefik.http.routers.a.rule", "Host(`shop.example.com`) && PathPrefix(`/login`)"),
        ("traefik.http.services.a.loadbalancer.server.port", "80"),
    ];
    let below = [HOST, PORT, ("weft.http.path", "/login")];
    let first = [HOST, PORT, ("weft.http.priority", "9")];
    for part in [&below[..], &first, &traefik] {
        let part = create(part).await;
        refused(part, Code::AlreadyExists, &["host shop.example.com", "another service"]);
    }
    let own = ("weft.http.host", "own.example.com");
    let secret = create(&[own, PORT, ("weft.http.tls", "pw1")]).await;
    refused(secret, Code::NotFound, &["secret pw1"]);
}

#[tokio::test]
async fn unserved_routes_produce_warnings() {
    let harness = edge();
    let assert_warns = |warnings: &[String], part: &str| {
        let found = warnings.iter().any(|warning| warning.contains(part));
        assert!(found, "{warnings:?} do not say {part:?}");
    };
    assert_eq!(warnings(&harness, labelled(1, &[HOST, PORT])).await, [""; 0]);
    let elsewhere =
        [("weft.http.host", "eu.example.com"), PORT, ("weft.http.service-cluster", "eu")];
    let warned = warnings(&harness, labelled(2, &elsewhere)).await;
    assert_warns(&warned, "http.cluster=eu");
    let mut on_80 = spec(3, &[], &[(80, 80)]);
    let request = wire::CreateServiceRequest { spec: Some(on_80.clone()), ..Default::default() };
    let refusal = harness.control.create_service(rpc(request)).await.unwrap_err();
    assert!(refusal.message().contains("HTTP routes of service svc1"), "{refusal}");
    on_80.labels = labelled(3, &[("weft.take-http-ports", "true")]).labels;
    assert_warns(&warnings(&harness, on_80).await, "port 80 is also used for HTTP routes");
    let late = [("weft.http.host", "late.example.com"), PORT];
    let warned = warnings(&harness, labelled(4, &late)).await;
    assert_warns(&warned, "port 80 is published by service svc3");
}

async fn set(harness: &Harness, http: wire::HttpSettings) -> Result<(), Status> {
    let request =
        wire::UpdateClusterRequest { http: Some(http), ..wire::UpdateClusterRequest::default() };
    harness.control.update_cluster(rpc(request)).await.map(|_| ())
}

#[tokio::test]
async fn settings_with_conflicting_ports_are_rejected() {
    let harness = edge();
    harness.create(spec(1, &[], &[(8080, 80)])).await.unwrap();
    let port = |port| wire::HttpSettings { port, ..wire::HttpSettings::default() };
    for (settings, part) in [
        (port(2377), "the nodes themselves use it"),
        (port(22), "the nodes themselves use it"),
        (port(8080), "service svc1 publishes it"),
        (port(443), "the HTTP port"),
    ] {
        refused(set(&harness, settings).await, Code::InvalidArgument, &[part]);
    }
    let acme = |change: fn(&mut wire::HttpSettings)| {
        let mut settings = wire::HttpSettings::default();
        change(&mut settings);
        settings
    };
    for (settings, part) in [
        (acme(|acme| acme.acme_email = "ops".to_owned()), "e-mail"),
        (acme(|acme| acme.acme_directory = "x".to_owned()), "https://"),
        (acme(|acme| acme.acme_root = "x".to_owned()), "PEM"),
    ] {
        refused(set(&harness, settings).await, Code::InvalidArgument, &[part]);
    }
    set(&harness, port(8000)).await.unwrap();
    let view = harness.fake.view();
    assert_eq!(view.cluster().unwrap().settings.http.port, 8000);
}

#[tokio::test]
async fn the_router_can_return_to_its_usual_port_behind_a_proxy() {
    let harness = edge();
    let port = |port| wire::HttpSettings { port, ..wire::HttpSettings::default() };
    set(&harness, port(8088)).await.unwrap();
    harness.create(spec(1, &[], &[(80, 80)])).await.unwrap();
    set(&harness, port(80)).await.unwrap();
    assert_eq!(harness.fake.view().cluster().unwrap().settings.http.port, 80);
}
