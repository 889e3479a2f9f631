//! Tests releases whose routes would not be served as their labels say.

use super::stack::{publishing, request, service};
use crate::dry_run::DryRun;
use crate::http_routes;
use crate::tests::world::World;
use weft_core::caller::Scope;
use weft_core::fixture;
use weft_proto::object::Service;
use weft_proto::spec::{Labels, Port, Protocol, STACK_LABEL};
use weft_proto::time::Timestamp;
use weft_proto::wire;
use weft_proto::wire::deployment_request::Request;

const RULE: &str = "routers.r.rule=Host(`a.test`)";
const PASSWORD: &str = "middlewares.auth.basicauth.users=a:b";

/// Returns Traefik's labels, from lines without their `traefik.http.`.
fn labels(lines: &[&str]) -> Labels {
    let lines = lines.iter().chain(&["services.app.loadbalancer.server.port=80"]);
    let pairs = lines.map(|line| line.split_once('=').unwrap());
    let pairs = pairs.map(|(key, value)| (format!("traefik.http.{key}"), value.to_owned()));
    pairs.chain([("traefik.enable".to_owned(), "true".to_owned())]).collect()
}

fn routed(name: &str, lines: &[&str]) -> wire::SubmittedService {
    service(name, "v1", |spec| spec.labels.extend(labels(lines)))
}

/// A service that is in the cluster already.
fn stored(number: u8, stack: &str, name: &str, lines: &[&str]) -> Service {
    let mut stored = fixture::service(number, 1);
    stored.spec.name = fixture::name(name);
    stored.spec.labels = labels(lines);
    stored.spec.labels.insert(STACK_LABEL.to_owned(), stack.to_owned());
    stored
}

/// Returns why a release is refused; nothing if it is accepted.
fn refusal(existing: &[Service], services: Vec<wire::SubmittedService>) -> String {
    let mut world = World::with_node(existing.iter().cloned().map(Into::into).collect());
    world.submit(request(services)).err().map(|error| error.message()).unwrap_or_default()
}

#[test]
fn a_mistyped_router_is_refused() {
    for (line, reason) in [
        ("routers.r.middlewares=auht", "write auth"),
        ("routers.r.middlewares=auth@dokcer", "only the providers"),
        ("routers.r.midlewares=auth", "unknown label"),
        ("routers.r.service=ap", "the service ap is not defined"),
        ("routers.r.entrypoints=websecur", "unknown entry point"),
        ("routers.r.priority=high", "invalid value"),
    ] {
        let said = refusal(&[], vec![routed("web", &[RULE, PASSWORD, line])]);
        assert!(said.contains("status 503") && said.contains(reason), "{line}: {said}");
    }
    let sso = stored(7, "sso", "login", &[PASSWORD]);
    let said = refusal(&[sso], vec![routed("web", &[RULE, "routers.r.middlewares=auht@swarm"])]);
    assert!(said.contains("write auth"), "{said}");
}

#[test]
fn a_router_may_wait_for_what_is_set_up_later() {
    let sso = "middlewares.sso.forwardauth.address=http://login/";
    for line in [
        "routers.r.middlewares=authelia",
        "routers.r.middlewares=auth2",
        "routers.r.middlewares=office@file",
        "routers.r.middlewares=sso",
        "routers.r.entrypoints=lan",
        "routers.r.service=app@file",
    ] {
        assert_eq!(refusal(&[], vec![routed("web", &[RULE, PASSWORD, sso, line])]), "", "{line}");
    }
    let web = routed("web", &[RULE, PASSWORD, "routers.r.middlewares=oauth"]);
    let later = routed("login", &["middlewares.oauth.basicauth.users=c:d"]);
    assert_eq!(refusal(&[], vec![web, later]), "");
}

#[test]
fn labels_that_a_proxy_in_the_cluster_may_serve_are_accepted() {
    let web = || routed("web", &[RULE, "routers.r.middlewares=m", "middlewares.m.plugin.a.b=c"]);
    assert!(refusal(&[], vec![web()]).contains("plugins require Traefik"));
    assert_eq!(refusal(&[], vec![web(), publishing("proxy", "v1", &[(80, 80)])]), "");
}

#[test]
fn a_service_that_has_a_mistyped_router_can_still_be_changed() {
    let typo = "routers.r.midlewares=auth";
    let old = stored(7, "shop", "web", &[RULE, typo]);
    let other = "routers.b.rule=Host(`b.test`)";
    assert_eq!(refusal(&[old], vec![routed("web", &[RULE, typo, other])]), "");
}

#[test]
fn access_control_that_no_router_uses_gets_a_warning() {
    let warns = |lines: &[&str], others: &[&str]| {
        let web = stored(7, "shop", "web", lines);
        let other = stored(8, "blog", "blog", others);
        let view = World::with_node(vec![web.clone().into(), other.into()]).view();
        let warnings = http_routes::warnings(&view, &Scope::Root, &web);
        warnings.iter().any(|it| it.contains("no router uses the middleware auth"))
    };
    let chain = "middlewares.all.chain.middlewares=auth";
    assert!(warns(&[RULE, PASSWORD, chain], &[]));
    assert!(!warns(&[RULE, PASSWORD, chain, "routers.r.middlewares=all"], &[]));
    let borrower = ["routers.b.rule=Host(`b.test`)", "routers.b.middlewares=auth"];
    assert!(!warns(&[RULE, PASSWORD], &borrower));
    assert!(!warns(&[PASSWORD], &[]));
}

#[test]
fn a_router_does_not_take_the_requests_of_another_stack() {
    let blog = [stored(7, "blog", "blog", &[RULE])];
    for rule in [RULE, "routers.r.rule=Host(`a.test`) || Host(`www.a.test`)"] {
        let said = refusal(&blog, vec![routed("web", &[rule])]);
        assert!(said.contains("belongs to service blog"), "{rule}: {said}");
    }
    let below = "routers.r.rule=Host(`a.test`) && PathPrefix(`/shop`)";
    assert_eq!(refusal(&blog, vec![routed("web", &[below])]), "");
    assert_eq!(refusal(&blog, vec![routed("web", &[RULE, "routers.r.priority=99"])]), "");
}

#[test]
fn stacks_that_have_the_same_router_already_can_still_be_changed() {
    let both = [stored(7, "blog", "blog", &[RULE]), stored(8, "shop", "web", &[RULE])];
    let guarded = routed("web", &[RULE, PASSWORD, "routers.r.middlewares=auth"]);
    assert_eq!(refusal(&both, vec![guarded]), "");
}

#[test]
fn a_new_port_that_bypasses_a_password_needs_force() {
    let web = |lines: &[&str], target, address: Option<&str>| {
        let mut web = stored(7, "shop", "web", lines);
        let address = address.map(|text| text.parse().unwrap());
        web.spec.ports =
            vec![Port { protocol: Protocol::Tcp, target, published: Some(8080), address }];
        web
    };
    let is_refused = |old: &Service, new: &Service, force: bool| {
        let state = fixture::state(vec![fixture::cluster().into(), old.clone().into()]);
        let mut dry_run = DryRun::new(state, Scope::Root, Timestamp::default());
        let update = wire::UpdateServiceRequest {
            target: "web".to_owned(),
            spec: Some((&new.spec).into()),
            ..Default::default()
        };
        let request = Some(Request::UpdateService(update));
        let request = wire::DeploymentRequest { request, in_release: true, keeps_data: !force };
        dry_run.apply(request, 1).unwrap();
        dry_run.final_refusals().any(|(_, error)| error.message().contains("bypasses"))
    };
    let guarded = [RULE, PASSWORD, "routers.r.middlewares=auth"];
    let closed = stored(7, "shop", "web", &guarded);
    let open = web(&guarded, 80, None);
    assert!(is_refused(&closed, &open, false));
    assert!(is_refused(&web(&[RULE], 80, None), &open, false));
    assert!(!is_refused(&closed, &open, true));
    assert!(!is_refused(&open, &open, false));
    assert!(!is_refused(&closed, &web(&guarded, 22, None), false));
    assert!(!is_refused(&closed, &web(&guarded, 80, Some("127.0.0.1/32")), false));
}

#[test]
fn a_dry_run_names_every_refusal_of_one_service() {
    let mut web = stored(7, "shop", "web", &[RULE, PASSWORD, "routers.r.middlewares=auth"]);
    web.spec.mode = weft_proto::spec::Mode::Replicated { replicas: 2 };
    web.spec.task.mounts = vec![fixture::volume_mount("up", "/up")];
    web.spec.ports =
        vec![Port { protocol: Protocol::Tcp, target: 80, published: Some(8080), address: None }];
    let objects = vec![fixture::cluster().into(), fixture::node(1).into(), fixture::node(2).into()];
    let mut dry_run = DryRun::new(fixture::state(objects), Scope::Root, Timestamp::default());
    let spec = Some((&web.spec).into());
    let create = Request::CreateService(wire::CreateServiceRequest { spec, ..Default::default() });
    let request =
        wire::DeploymentRequest { request: Some(create), in_release: true, keeps_data: true };
    dry_run.apply(request, 1).unwrap();

    let refusals = Vec::from_iter(dry_run.final_refusals().map(|(_, error)| error.message()));
    for part in ["other files on each node", "bypasses"] {
        assert!(refusals.iter().any(|it| it.contains(part)), "{refusals:?}");
    }
}
