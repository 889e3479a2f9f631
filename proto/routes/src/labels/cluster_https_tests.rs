use super::*;
use crate::context::Context;
use crate::table::{Entry, Request, Table};
use http::HeaderMap;

const SECRET: HttpsSettings = HttpsSettings {
    certificate: Some(DefaultCertificate::Secret),
    redirect: false,
    wildcards: false,
};
const AUTO: HttpsSettings =
    HttpsSettings { certificate: Some(DefaultCertificate::Automatic), ..SECRET };
const OPEN: &str = "R.open.rule=Host(`a.test`)";
const ADMIN: &str = "R.admin.rule=Host(`a.test`) && PathPrefix(`/admin`)
    M.auth.basicauth.users=u:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=
    M.tls.redirectscheme.scheme=https";

fn read_in(context: &Context, text: &str) -> Vec<Route> {
    let text = text
        .replace("R.", "traefik.http.routers.")
        .replace("M.", "traefik.http.middlewares.")
        .replace("W.", "weft.http.");
    let labels = text.lines().filter_map(|line| line.trim().split_once('='));
    let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
    let reading = crate::read(&labels, context);
    assert_eq!(reading.problems, []);
    reading.routes
}

fn read(https: HttpsSettings, text: &str) -> Vec<Route> {
    read_in(&Context { https, ..Context::with_ports(&[80]) }, text)
}

/// Describes what happens to a request for a.test.
fn outcome(routes: &[Route], scheme: Scheme, path: &str) -> &'static str {
    let table = Table::new(routes.iter().map(|route| Entry::new(route.clone(), ())));
    let (headers, client) = (HeaderMap::new(), [192, 0, 2, 1].into());
    let request = Request {
        scheme,
        host: "a.test",
        path,
        query: "",
        method: "GET",
        headers: &headers,
        client,
    };
    let Some(Entry { route, .. }) = table.find(&request).first() else {
        return "no route";
    };
    let redirects = route.tls.as_ref().is_some_and(|tls| tls.redirect.is_some());
    match &route.action {
        _ if redirects && scheme == Scheme::Http => "redirect",
        Action::Redirect(_) => "redirect",
        Action::Forward(forward)
            if scheme == Scheme::Http
                && matches!(forward.steps.first(), Some(crate::Step::Redirect(_))) =>
        {
            "redirect"
        }
        Action::Forward(_) if route.guard() == crate::Guard::Guarded => "password",
        Action::Forward(_) | Action::Passthrough(_) => "open",
        Action::Deny(_) | Action::Refuse(_) => "denied",
    }
}

#[test]
fn routes_that_name_no_certificate_get_the_default_and_the_redirect() {
    for labels in [
        "W.host=a.test".to_owned(),
        "com.docker.lb.hosts=a.test\ncom.docker.lb.port=80".to_owned(),
        OPEN.to_owned(),
        format!("{OPEN}\nR.open.entrypoints=websecure"),
        format!("{OPEN}\nR.open.tls=true"),
        format!("{OPEN}\nR.open.tls=true\nR.plain.rule=Host(`a.test`)\nR.plain.entrypoints=web"),
    ] {
        let routes = read(HttpsSettings { redirect: true, ..AUTO }, &labels);
        let orders: Vec<_> = routes.iter().flat_map(|route| acme_orders(route, false)).collect();
        assert_eq!(orders, [["a.test".to_owned()].into()], "{labels}");
        assert_eq!(outcome(&routes, Scheme::Https, "/"), "open", "{labels}");
        assert_eq!(outcome(&routes, Scheme::Http, "/"), "redirect", "{labels}");
    }
}

#[test]
fn routes_can_opt_out_and_those_that_can_get_no_certificate_are_not_redirected() {
    let settings = HttpsSettings { redirect: true, ..AUTO };
    for labels in [
        "W.host=a.test\nW.tls=off",
        "W.host=a.test\nW.https-only=false",
        "W.host=*.test",
        "W.host=*",
        "R.open.rule=Host(`a.test`)\nR.open.entrypoints=web",
    ] {
        assert_eq!(outcome(&read(settings, labels), Scheme::Http, "/"), "open", "{labels}");
    }
    assert!(!read(settings, "W.host=localhost,192.0.2.1")[0].has_certificate());
    let own = read(settings, "W.host=a.test\nW.tls=shop").remove(0).tls.unwrap();
    assert!(matches!(own.certificate, Certificate::Secret { .. }) && own.redirect.is_some());
}

#[test]
fn a_route_that_names_a_certificate_asks_for_no_password_by_plain_http() {
    for labels in [
        "W.host=a.test\nW.tls=shop\nW.users=staff".to_owned(),
        "W.host=a.test\nW.tls=auto\nW.users=staff".to_owned(),
        "W.a.host=a.test\nW.a.tls=shop\nW.a.users=staff".to_owned(),
        format!("{OPEN}\nW.tls=auto\nW.users=staff"),
        "com.docker.lb.hosts=a.test\ncom.docker.lb.port=80\ncom.docker.lb.ssl_cert=shop\nW.users=staff"
            .to_owned(),
    ] {
        let routes = read(HttpsSettings::default(), &labels);
        assert_eq!(outcome(&routes, Scheme::Http, "/"), "redirect", "{labels}");
        assert_eq!(outcome(&routes, Scheme::Https, "/"), "password", "{labels}");

        let opted_out = format!("{labels}\nW.https-only=false");
        let opted_out = opted_out.replace("W.a.", "W.");
        let routes = read(HttpsSettings::default(), &opted_out);
        assert_eq!(outcome(&routes, Scheme::Http, "/"), "password", "{opted_out}");
        assert!(!routes.iter().any(Route::prefers_https), "{opted_out}");
    }
}

#[test]
fn a_password_for_plain_http_is_not_bypassed_by_the_certificate_of_a_wider_route() {
    let labels = "W.host=a.test\nW.tls=shop
        W.admin.host=a.test\nW.admin.path=/admin\nW.admin.tls=off\nW.admin.users=staff";
    let routes = read(HttpsSettings::default(), labels);
    assert_eq!(outcome(&routes, Scheme::Http, "/admin"), "password");
    assert_eq!(outcome(&routes, Scheme::Https, "/admin"), "denied");
}

#[test]
fn the_default_opens_no_guarded_path_by_https() {
    let admin = |rest: &str| format!("{ADMIN}\n{rest}");
    let users = "W.host=a.test\nW.path=/admin\nW.users=staff";
    for (guarded, expected) in [
        (admin("R.admin.middlewares=auth"), "password"),
        (admin("R.admin.middlewares=tls,auth"), "password"),
        (admin("R.admin.middlewares=auth\nR.admin.entrypoints=web"), "no route"),
        (admin("R.admin.middlewares=lan\nM.lan.ipallowlist.sourcerange=10.0.0.0/8"), "denied"),
        (users.to_owned(), "password"),
        (format!("{users}\nW.tls=off"), "denied"),
    ] {
        for open in [OPEN, "W.host=a.test"] {
            let routes = [read(SECRET, open), read(SECRET, &guarded)].concat();
            assert_eq!(outcome(&routes, Scheme::Https, "/"), "open", "{guarded}");
            assert_eq!(outcome(&routes, Scheme::Https, "/admin"), expected, "{guarded}");
        }
    }
}

#[test]
fn tls_domains_name_the_certificates_as_far_as_the_cluster_and_the_owner_may_order_them() {
    let labels = "R.r.rule=Host(`a.x.test`) || Host(`b.test`)
        R.r.tls.certresolver=le
        R.r.tls.domains[0].main=x.test
        R.r.tls.domains[0].sans=*.x.test,www.x.test";
    let orders = |wildcards, confined| {
        let mut context = Context::with_ports(&[80]);
        (context.https.wildcards, context.owner.confined) = (wildcards, confined);
        let routes = read_in(&context, labels);
        let orders = routes.iter().flat_map(|route| acme_orders(route, wildcards));
        orders.flatten().collect::<std::collections::BTreeSet<_>>().into_iter().collect::<Vec<_>>()
    };
    assert_eq!(orders(true, false), ["*.x.test", "b.test", "x.test"]);
    assert_eq!(orders(true, true), ["*.x.test", "b.test"]);
    assert_eq!(orders(false, false), ["a.x.test", "b.test"]);
}
