//! Tests what the labels of HTTP routes refer to: the cluster's settings, and other services.

use crate::agents::dispatcher::assignments_for;
use crate::api::tests::cluster::harness_with_ca;
use crate::api::tests::{Harness, harness, refused, rpc, spec};
use crate::request_context;
use crate::request_context::{Origin, RequestContext};
use tonic::{Code, Status};
use weft_commands::redact::object_to_api;
use weft_core::caller::Grant;
use weft_core::fixture::*;
use weft_core::store::Item;
use weft_proto::assignment::{Assignment, AssignmentKey, HttpServiceRecord};
use weft_proto::command::Change;
use weft_proto::object::UserRole;
use weft_proto::spec::{Image, STACK_LABEL, TaskSpec};
use weft_proto::task_state::TaskState;
use weft_proto::wire::control_server::Control;
use weft_proto::{ServiceId, UserId, wire};

type Pairs<'a> = &'a [(&'a str, &'a str)];

const ENABLE: (&str, &str) = ("traefik.enable", "true");
const RULE: (&str, &str) = ("traefik.http.routers.r.rule", "Host(`shop.example.com`)");
const PORT: (&str, &str) = ("traefik.http.services.s.loadbalancer.server.port", "80");
const USES: &str = "traefik.http.routers.r.middlewares";
const USERS: &str = "traefik.http.middlewares.auth.basicauth.users";

fn labels(pairs: Pairs<'_>) -> Vec<wire::Label> {
    pairs
        .iter()
        .map(|(key, value)| wire::Label { key: (*key).into(), value: (*value).into() })
        .collect()
}

/// Creates `svc<n>`, and returns its ID and the warnings.
async fn create(harness: &Harness, n: u8, pairs: Pairs<'_>) -> (ServiceId, String) {
    let has_router = pairs.iter().any(|(key, _)| *key == RULE.0);
    let pairs = &[pairs, if has_router { &[ENABLE] } else { &[] }].concat();
    let spec = Some(wire::ServiceSpec { labels: labels(pairs), ..spec(n, &[], &[]) });
    let request = rpc(wire::CreateServiceRequest { spec, ..Default::default() });
    let response = harness.control.create_service(request).await.unwrap().into_inner();
    (response.service.unwrap().id.parse().unwrap(), response.warnings.join("\n"))
}

async fn change(harness: &Harness, change: wire::RouteSettingsChange) -> Result<String, Status> {
    let request = wire::UpdateClusterRequest { routes: Some(change), ..Default::default() };
    let response = harness.control.update_cluster(rpc(request)).await?.into_inner();
    assert!(response.routes_applied);
    Ok(response.warnings.join("\n"))
}

fn middlewares(pairs: Pairs<'_>) -> wire::RouteSettingsChange {
    wire::RouteSettingsChange { add_middlewares: labels(pairs), ..Default::default() }
}

fn entry_points(pairs: Pairs<'_>) -> wire::RouteSettingsChange {
    wire::RouteSettingsChange { add_entry_points: labels(pairs), ..Default::default() }
}

fn sent(harness: &Harness, id: ServiceId) -> Option<HttpServiceRecord> {
    let mut all = assignments_for(&harness.fake.view(), node_id(1));
    let Assignment::HttpService(record) = all.remove(&AssignmentKey::HttpService(id))? else {
        return None;
    };
    Some(record)
}

#[tokio::test]
async fn settings_are_changed_by_name_and_reach_the_routers() {
    let harness = harness(vec![node(1).into()]);
    let open = ("traefik.http.routers.open.rule", "Host(`open.example.com`)");
    let (id, _) = create(&harness, 1, &[RULE, open, PORT, (USES, "Auth@file")]).await;
    change(&harness, entry_points(&[("LAN", "https:10.0.0.0/8")])).await.unwrap();
    let first = [("Auth.basicAuth.users", "a:b"), ("auth.basicauth.realm", "x")];
    change(&harness, middlewares(&first)).await.unwrap();
    let replace_middlewares = labels(&[("auth.basicauth.users", "c:d"), ("zip.compress", "true")]);
    let replace = wire::RouteSettingsChange { replace_middlewares, ..Default::default() };
    change(&harness, replace).await.unwrap();
    let context: Vec<_> = sent(&harness, id).unwrap().context.into_iter().collect();
    let expected = [
        ("entrypoint.lan", "https:10.0.0.0/8"),
        ("middleware.auth@file.basicauth.users", "c:d"),
        ("traefik.needs-enable", ""),
    ];
    assert_eq!(context, expected.map(|(key, value)| (key.to_owned(), value.to_owned())));

    let remove_middlewares = vec!["auth@file".to_owned()];
    let remove = wire::RouteSettingsChange { remove_middlewares, ..Default::default() };
    let warning = change(&harness, remove.clone()).await.unwrap();
    assert!(warning.starts_with("service svc1 can no longer use the middleware auth@file"));
    let large = "x".repeat(129 << 10);
    for (wrong, part) in [
        (remove, "no middleware auth"),
        (entry_points(&[("lan", "https:10.0.0.0/33")]), "expected http, https or off"),
        (entry_points(&[("a b", "http")]), "invalid name"),
        (middlewares(&[("zip", "true")]), "expected NAME.KEY=VALUE"),
        (middlewares(&[(USERS, "a:b")]), "expected NAME.KEY=VALUE"),
        (middlewares(&[("a.addprefix.prefix", &large)]), "128 KiB"),
    ] {
        refused(change(&harness, wrong).await, Code::InvalidArgument, &[part]);
    }
}

#[tokio::test]
async fn only_admins_read_the_secrets_in_middlewares() {
    let harness = harness_with_ca();
    change(&harness, middlewares(&[("staff.basicauth.users", "ada:SECRET")])).await.unwrap();
    create(&harness, 1, &[(USERS, "bob:SECRET")]).await;
    create(&harness, 2, &[RULE, PORT, (USES, "staff@file,auth"), (STACK_LABEL, "shop")]).await;
    let seen = async |role, stack: Option<&str>| {
        let stack = stack.map(|name| name.parse().unwrap());
        let grant = Grant {
            user: UserId::from_entropy(1),
            guard: weft_proto::command::Precondition::Version(1),
            holder: None,
            role,
            stack,
        };
        let context = RequestContext::new("user/ada".to_owned(), Origin::Socket, "/x");
        let read = async {
            let cluster = harness.control.get_cluster(rpc(Default::default())).await;
            let list = harness.control.list_services(rpc(Default::default())).await;
            let list = list.unwrap().into_inner();
            let settings = cluster.unwrap().into_inner().settings;
            format!("{settings:?} {:?} {:?}", list.route_contexts, list.cluster_route_context)
        };
        request_context::serve(Some(context.granted(grant)), read).await
    };
    assert_eq!(seen(UserRole::Admin, None).await.matches("SECRET").count(), 4);
    for (role, stack) in [(UserRole::Viewer, None), (UserRole::Operator, Some("shop"))] {
        let text = seen(role, stack).await;
        assert!(text.contains("auth@swarm.basicauth.users") && !text.contains("SECRET"), "{text}");
    }
    let watched = object_to_api(&Item::Cluster(harness.fake.view().cluster().unwrap().clone()));
    let bytes = prost::Message::encode_to_vec(&watched);
    assert!(!String::from_utf8_lossy(&bytes).contains("SECRET"));
}

#[tokio::test]
async fn who_takes_a_middleware_from_others_is_told_their_names() {
    let harness = harness(vec![node(1).into()]);
    create(&harness, 1, &[(USERS, "a:b")]).await;
    create(&harness, 2, &[RULE, PORT, (USES, "auth@docker")]).await;
    let lost = "service svc2 can no longer use the middleware auth@swarm";
    let (_, warnings) = create(&harness, 3, &[(USERS, "c:d")]).await;
    assert!(warnings.contains(lost), "{warnings}");
    let (_, warnings) =
        create(&harness, 4, &[(RULE.0, "Host(`b.test`)"), PORT, (USES, "auth")]).await;
    assert!(warnings.contains("svc1, svc3 define it differently"), "{warnings}");
    let remove = async |target: &str| {
        let request =
            wire::RemoveServiceRequest { target: target.to_owned(), ..Default::default() };
        harness.control.remove_service(rpc(request)).await.unwrap().into_inner().warnings
    };
    assert_eq!(remove("svc3").await, [""; 0]);
    let warnings = remove("svc1").await;
    assert!(warnings.len() == 2 && warnings.join("").contains(lost), "{warnings:?}");
}

#[tokio::test]
async fn a_called_service_reaches_the_routers_without_labels_of_its_own() {
    let harness = harness(vec![node(1).into()]);
    let address = ("traefik.http.middlewares.sso.forwardauth.address", "http://svc2:9091/verify");
    let open = ("traefik.http.routers.open.rule", "Host(`open.example.com`)");
    let (caller, _) = create(&harness, 1, &[RULE, open, PORT, address, (USES, "sso")]).await;
    let (called, _) = create(&harness, 2, &[]).await;
    let (other, _) = create(&harness, 3, &[]).await;
    assert_eq!(sent(&harness, caller).unwrap().context["service.svc2"], called.as_str());
    assert_eq!(sent(&harness, called).unwrap().called_ports, [9091]);
    assert_eq!(sent(&harness, other), None);
    let clusters = weft_core::http_routing::clusters_of(&harness.fake.view(), called);
    assert_eq!(clusters, [None].into(), "its tasks are drained from these routers");
}

#[tokio::test]
async fn a_called_task_is_told_its_port_if_its_node_may_not_know_the_routes() {
    let harness = harness(vec![node(1).into()]);
    let address = ("traefik.http.middlewares.sso.forwardauth.address", "http://svc2:9091/verify");
    let (caller, _) = create(&harness, 1, &[RULE, PORT, address, (USES, "sso")]).await;
    let (called, _) = create(&harness, 2, &[]).await;
    let view = harness.fake.view();
    let [caller, called] = [caller, called].map(|id| (**view.service(id).unwrap()).clone());
    let cluster = weft_core::fixture::cluster_with_ingress_nodes();
    let state =
        weft_core::fixture::state(vec![cluster.into(), caller.into(), called.clone().into()]);
    let ports = state.task_ports(&called, &called.spec);
    assert_eq!(ports.iter().map(|port| port.target).collect::<Vec<_>>(), [9091]);
}

#[tokio::test]
async fn a_route_without_a_port_gets_that_of_the_image_from_a_task() {
    let mut web = service(1, 1);
    web.spec.task = TaskSpec::of_image(Image::of("web:1".parse().unwrap())).into();
    web.spec.labels = [RULE, ENABLE].map(|(key, value)| (key.to_owned(), value.to_owned())).into();
    let harness = harness(vec![node(1).into(), web.clone().into()]);
    let ports = || weft_routes::ports(harness.fake.view().service_routes(web.id).unwrap().read());
    assert_eq!(ports(), [].into());
    let expected = harness.fake.view().expected_routes_of(&web.spec).unwrap();
    assert_eq!(expected.read().problems, [], "it is checked as the route that it will be");

    let started = |n, service: &_, port| {
        let mut task = task(n, service).on(&node(1)).state(TaskState::Running);
        task.status.image_port = Some(port);
        harness.fake.write(vec![Change::create(task)]);
    };
    started(1, &web, 80);
    assert_eq!(sent(&harness, web.id).unwrap().ports, [80]);
    let mut updated = (**harness.fake.view().service(web.id).unwrap()).clone();
    updated.spec.task = TaskSpec::of_image(Image::of("web:2".parse().unwrap())).into();
    harness.fake.write(vec![Change::update(updated.clone())]);
    assert_eq!(ports(), [80].into(), "until a node has the new image");
    started(2, &updated, 8080);
    assert_eq!(ports(), [8080].into());
}
