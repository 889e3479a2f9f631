use super::check_middlewares;
use crate::fixture::*;
use crate::*;
use std::collections::BTreeMap;

const USED: &str = "traefik.http.routers.app.middlewares";

fn map(pairs: &[(&str, &str)]) -> BTreeMap<String, String> {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

/// Parses a router with the middlewares `used`. `own` has the keys `NAME.KEY`.
fn reading(used: &str, own: &[(&str, &str)], context: &Context) -> Reading {
    let mut labels = map(&[
        ("traefik.http.routers.app.rule", "Host(`a.example`)"),
        ("traefik.http.services.app.loadbalancer.server.port", "80"),
        (USED, used),
    ]);
    labels.extend(map(own).into_iter().map(|(k, v)| (format!("traefik.http.middlewares.{k}"), v)));
    crate::read(&labels, context)
}

#[track_caller]
fn target(used: &str, own: &[(&str, &str)], context: &Context) -> String {
    let reading = reading(used, own, context);
    assert_eq!(reading.problems, []);
    reading.routes.last().unwrap().target("web")
}

/// Returns the problems of labels that must not forward anything.
#[track_caller]
fn problems(used: &str, own: &[(&str, &str)], context: &Context) -> String {
    let reading = reading(used, own, context);
    assert!(reading.routes.iter().all(|route| route.port().is_none()), "{own:?}");
    reading.problems.iter().map(|problem| format!("{problem}\n")).collect()
}

#[test]
fn middlewares_and_chains_keep_their_order() {
    let own = [
        ("s.stripprefix.prefixes", "/a"),
        ("Auth.basicauth.users", "a:b"),
        ("lan.ipallowlist.sourcerange", "10.0.0.0/8"),
        ("all.chain.middlewares", "auth,s@swarm"),
    ];
    let line = |used| target(used, &own, &Context::default());
    assert_eq!(line("s,auth@docker"), "web:80, path rewritten, with password");
    assert_eq!(line("all,lan"), "web:80, with password, path rewritten, only from 10.0.0.0/8");
    let cycle = problems("all", &[("all.chain.middlewares", "all,all")], &Context::default());
    assert!(cycle.contains("without cycles"), "{cycle}");
}

#[test]
fn middlewares_of_other_services_and_of_the_cluster_are_found() {
    let middlewares = map(&[
        ("m@swarm.basicauth.users", "a:b"),
        ("m@file.ratelimit.average", "5"),
        ("mm@file.addprefix.prefix", "/a"),
        ("both@file.chain.middlewares", "m,m@docker"),
    ]);
    let context = Context { middlewares, ..Context::default() };
    for used in ["m", "M@docker", "m@swarm"] {
        assert_eq!(target(used, &[], &context), "web:80, with password");
    }
    assert_eq!(target("both@file", &[], &context), "web:80, rate limited, with password");
    let own = [("m.addprefix.prefix", "/b")];
    assert_eq!(target("m,m@file", &own, &context), "web:80, path rewritten, rate limited");
}

#[test]
fn the_last_host_header_is_the_name_in_the_tasks_certificates() {
    let own = [
        ("a.headers.customrequestheaders.Host", "first"),
        ("b.headers.customrequestheaders.Host", "last"),
    ];
    let action = reading("a,b", &own, &Context::default()).routes.remove(0).action;
    assert!(matches!(action, Action::Forward(to) if to.host.as_deref() == Some("last")));
}

#[test]
fn a_missing_middleware_is_reported_with_the_way_to_define_it() {
    for (used, remedy) in [
        ("sso@file", "weft cluster update --http-middleware-add sso.KEY=VALUE"),
        ("sso", "set traefik.http.middlewares.sso.KEY=VALUE"),
        ("sso@consul", "only the providers"),
    ] {
        let found = problems(used, &[], &Context::default());
        assert!(found.contains(USED) && found.contains(remedy), "{found}");
    }
}

#[test]
fn a_guard_that_is_incomplete_or_unsupported_is_reported_by_name() {
    let address = ("m.forwardauth.address", "https://sso.example");
    let oauth2 = ("m.forwardauth.address", "https://sso.example/oauth2/auth");
    let cases: &[(&[(&str, &str)], &str)] = &[
        (&[("m.basicauth.realm", "x")], "m.basicauth.users: missing"),
        (&[("m.forwardauth.trustForwardHeader", "true")], "m.forwardauth.address: missing"),
        (&[("m.ipallowlist.ipstrategy.depth", "1")], "m.ipallowlist.sourcerange: missing"),
        (&[("m.redirectscheme.permanent", "true")], "m.redirectscheme.scheme: missing"),
        (&[("m.forwardauth.address", "sso.example/verify")], "expected a URL"),
        (&[("m.forwardauth.address", "http://a:b@sso.example")], "without user"),
        (&[address, ("m.forwardauth.forwardBody", "true")], "forwardBody: not supported"),
        (&[address, ("m.forwardauth.tls.ca", "/ca.pem")], "tls.ca: not supported"),
        (&[address, ("m.forwardauth.authResponseHeader", "X")], "did you mean"),
        (&[address, ("m.forwardauth.authResponseHeaders", "Content-Length")], "another header"),
        (&[("m.redirectregex.regex", "(a")], "unclosed group"),
        (&[("m.headers.allowedhost", "a")], "did you mean allowedhosts?"),
        (&[("m.errors.status", "500"), ("m.errors.query", "/500.html")], "supported only for"),
        (&[address, ("m.errors.status", "401"), ("m.errors.query", "/oauth2/a")], "supported only"),
        (&[oauth2, ("m.errors.status", "401"), ("m.errors.query", "/oauth2/../a")], "supported"),
        (&[("m.digestauth.users", "x")], "digestauth.users: not supported"),
        (&[("m.plugin.x.y", "x")], "plugin.x.y: not supported"),
    ];
    for (own, text) in cases {
        let found = problems("m", own, &Context::default());
        assert!(found.contains(text), "expected {text}, got {found}");
    }
}

#[test]
fn an_authentication_server_is_a_service_or_an_address_that_the_owner_may_call() {
    let mut context = Context { services: map(&[("sso_auth", "id")]), ..Context::default() };
    let at = |address| [("m.forwardauth.address", address)];
    for address in ["https://sso.example", "http://localhost:9091/a?b", "http://[::1]:9091"] {
        assert!(target("m", &at(address), &context).contains("authenticated by"));
        let owner = Owner { stack: Some("shop".into()), confined: true };
        let found = problems("m", &at(address), &Context { owner, ..context.clone() });
        assert!(found.contains("limited to a stack"), "{found}");
    }
    let found = problems("m", &at("http://other:9091"), &context);
    assert!(found.contains("there is no service other"), "{found}");
    context.owner.confined = true;
    let line = target("m", &at("http://SSO_auth:9091"), &context);
    assert_eq!(line, "web:80, authenticated by sso_auth");
}

#[test]
fn wefts_own_labels_name_an_authentication_server() {
    let host = ("weft.http.host", "a.example");
    let headers = ("weft.http.forward-auth-headers", "Remote-User");
    let labels = [host, headers, ("weft.http.forward-auth", "https://sso.example/verify")];
    assert_eq!(lines(&labels), ["http://a.example -> web:8080, authenticated by sso.example"]);
    assert_rejected(&[host, headers], "weft.http.forward-auth", "missing");
}

#[test]
fn a_router_that_only_redirects_is_listed_as_a_redirect_and_needs_no_port() {
    let labels = [
        ("traefik.http.routers.app.rule", "Host(`a.example`)"),
        ("traefik.http.routers.app.entrypoints", "web"),
        ("traefik.http.middlewares.m.redirectscheme.scheme", "https"),
        (USED, "m"),
        ("traefik.http.routers.app.service", "noop@internal"),
    ];
    for labels in [&labels[..4], &labels] {
        let route = only(labels);
        assert_eq!(route.line("web"), "http://a.example -> redirect to https://(same host)");
        assert_eq!(route.port(), None);
        let routes = [route];
        assert_eq!(conflict(&routes, [("other", &routes[..])]), None);
    }
    assert!(ports(&fixture::read(&labels)).is_empty());
}

#[test]
fn the_middlewares_of_a_cluster_are_checked_on_their_own() {
    let check = |pairs: &[(&str, &str)]| -> Vec<String> {
        check_middlewares(&map(pairs)).iter().map(ToString::to_string).collect()
    };
    let valid = [
        ("sso.forwardAuth.address", "http://authelia:9091"),
        ("all.chain.middlewares", "sso,later@docker"),
    ];
    assert_eq!(check(&valid), [""; 0]);
    for (pair, start) in [
        (("sso", "x"), "label sso: expected NAME.KEY"),
        (("a@file.compress", "true"), "label a@file.compress: expected NAME.KEY"),
        (("a.basicauth.users", "secret"), "label a.basicauth.users: invalid value: expected"),
        (("a.chain.middlewares", "b"), "label a.chain.middlewares: the middleware b is not"),
        (("a.chain.middlewares", "a"), "label a.chain.middlewares: expected at most"),
    ] {
        let found = check(&[pair]);
        assert!(found.len() == 1 && found[0].starts_with(start), "{found:?}");
    }
}

#[test]
fn the_redirect_of_headers_closes_plain_http() {
    let line = |own: &[(&str, &str)]| target("m", own, &Context::default());
    for key in ["m.headers.SSLRedirect", "m.headers.sslTemporaryRedirect"] {
        assert_eq!(line(&[(key, "true")]), "web:80, only by HTTPS");
        assert_eq!(line(&[(key, "false")]), "web:80");
        assert_eq!(line(&[(key, "true"), ("m.headers.isDevelopment", "true")]), "web:80");
    }
}
