use super::*;
use crate::fixture;
use crate::fixture::{lines, routes};
use proptest::prelude::*;

#[test]
fn only_labels_of_known_proxies_describe_routes() {
    let known = [
        "weft.http.host",
        "com.docker.lb.hosts",
        "com.docker.ucp.mesh.http",
        "com.docker.ucp.mesh.http.8443",
        "com.df.notify",
        "traefik.enable",
    ];
    assert!(known.into_iter().all(is_route_label));
    let others =
        ["weft.stack", "com.docker.stack.namespace", "com.docker.ucp.mesh.https", "traefikx"];
    assert!(!others.into_iter().any(is_route_label));
    assert_eq!(routes(&[("com.docker.stack.namespace", "shop"), ("app", "web")]), []);
}

#[test]
fn the_first_dialect_wins_if_several_name_a_host() {
    let found = lines(&[
        ("traefik.http.routers.a.rule", "Host(`a.example`)"),
        ("traefik.http.routers.b.rule", "Host(`b.example`)"),
        ("traefik.http.services.a.loadbalancer.server.port", "80"),
        ("com.docker.lb.hosts", "a.example"),
        ("com.docker.lb.port", "9000"),
    ]);
    assert_eq!(found, ["http://a.example -> web:9000", "http://b.example -> web:80"]);
}

#[test]
fn a_service_may_repeat_a_route_but_not_contradict_it() {
    let host = |name: &'static str| (name, "a.example");
    let same = [host("weft.http.a.host"), host("weft.http.b.host")];
    assert_eq!(lines(&same).len(), 1);
    let reading = fixture::read(&[same[0], same[1], ("weft.http.b.port", "9000")]);
    let text = "label weft.http.*: the route a and the route b match the same requests";
    assert!(reading.problems[0].to_string().starts_with(text), "{reading:?}");
    assert!(reading.problems[0].fatal);
    assert!(reading.routes.iter().all(Route::refuses), "neither is served");
}

#[test]
fn secrets_and_ports_of_all_routes_are_listed() {
    let reading = fixture::read(&[
        ("weft.http.a.host", "a.example"),
        ("weft.http.a.tls", "crt,key"),
        ("weft.http.a.users", "admins"),
        ("weft.http.b.host", "b.example"),
        ("weft.http.b.tls", "pem"),
        ("weft.http.b.port", "9000"),
        ("weft.http.c.host", "c.example"),
        ("weft.http.c.redirect", "a.example"),
        ("weft.http.d.host", "d.example"),
        ("weft.http.d.passthrough", "true"),
        ("weft.http.d.port", "8443"),
    ]);
    assert_eq!(reading.problems, []);
    let names: Vec<&str> = secrets(&reading).into_iter().collect();
    assert_eq!(names, ["admins", "crt", "key", "pem"]);
    let numbers: Vec<u16> = ports(&reading).into_iter().collect();
    assert_eq!(numbers, [8080, 8443, 9000]);
}

#[test]
fn a_service_has_limits() {
    let names: Vec<String> =
        (0..=limits::MAX_ROUTES).map(|n| format!("weft.http.r{n}.host")).collect();
    let hosts: Vec<String> = (0..=limits::MAX_ROUTES).map(|n| format!("h{n}.example")).collect();
    let labels: Vec<(&str, &str)> =
        names.iter().zip(&hosts).map(|(n, h)| (n.as_str(), h.as_str())).collect();
    assert_eq!(fixture::read(&labels[1..]).routes.len(), limits::MAX_ROUTES);
    let reading = fixture::read(&labels);
    assert!(reading.routes.iter().all(Route::refuses) && reading.problems[0].fatal);
    let hosts =
        (0..limits::MAX_HOSTS).map(|n| format!("h{n}.example")).collect::<Vec<_>>().join(",");
    let paths = "/a,/b,/c,/d,/e,/f";
    let reading = fixture::read(&[("weft.http.host", &hosts), ("weft.http.path", paths)]);
    assert!(reading.problems[0].message.contains("pairs of host name and path"));
}

/// Labels, and the lines of their routes.
type Stack<'a> = (&'a [(&'a str, &'a str)], &'a [&'a str]);

/// Examples from vendor documentation and real stacks, with their expected routes.
#[test]
fn labels_of_known_stacks_give_the_expected_routes() {
    let cases: &[Stack<'_>] = &[
        (
            &[
                ("com.docker.lb.hosts", "app.dockerdemos.com"),
                ("com.docker.lb.port", "2015"),
                ("com.docker.lb.websocket_endpoints", "/total"),
            ],
            &["http://app.dockerdemos.com -> web:2015"],
        ),
        (
            &[
                ("com.docker.lb.hosts", "app.example.org"),
                ("com.docker.lb.network", "demo-network"),
                ("com.docker.lb.port", "8080"),
                ("com.docker.lb.ssl_cert", "demo_app.example.org.cert"),
                ("com.docker.lb.ssl_key", "demo_app.example.org.key"),
            ],
            &["https://app.example.org -> web:8080, only by HTTPS"],
        ),
        (
            &[("com.docker.lb.default_backend", "true"), ("com.docker.lb.port", "80")],
            &["http://* -> web:80"],
        ),
        (
            &[
                ("com.df.notify", "true"),
                ("com.df.distribute", "true"),
                ("com.df.servicePath", "/api/v1/books"),
                ("com.df.port", "8080"),
            ],
            &["http://*/api/v1/books* -> web:8080"],
        ),
        (
            &[
                ("traefik.port", "2368"),
                ("traefik.docker.network", "proxy"),
                ("traefik.frontend.rule", "Host:ghost.dogvs.cat"),
            ],
            &["http://ghost.dogvs.cat -> web:2368"],
        ),
        (
            &[
                ("traefik.enable", "true"),
                ("traefik.http.routers.harbor_proxy.rule", "Host(`reg.example.com`)"),
                ("traefik.http.routers.harbor_proxy.middlewares", "harbor_proxy_sslheaders"),
                ("traefik.http.services.harbor_proxy.loadbalancer.server.port", "8080"),
                (
                    "traefik.http.middlewares.harbor_proxy_sslheaders.headers.sslProxyHeaders.X-Forwarded-Proto",
                    "https",
                ),
            ],
            &["http://reg.example.com -> web:8080"],
        ),
        (
            &[
                ("traefik.http.services.graylog.loadbalancer.server.port", "9000"),
                (
                    "traefik.http.routers.graylog.rule",
                    "Host(`m.example`) && PathPrefix(`/graylog`)",
                ),
                ("traefik.http.routers.graylog.entrypoints", "https"),
                ("traefik.http.routers.graylog.tls", "true"),
                ("traefik.http.routers.graylog.middlewares", "graylog_replace_regex"),
                (
                    "traefik.http.middlewares.graylog_replace_regex.replacepathregex.regex",
                    "^/graylog/?(.*)$",
                ),
                (
                    "traefik.http.middlewares.graylog_replace_regex.replacepathregex.replacement",
                    "/${1}",
                ),
            ],
            &["https://m.example/graylog* -> web:9000, path rewritten"],
        ),
    ];
    for (labels, expected) in cases {
        assert_eq!(lines(labels), *expected);
    }
}

/// Keys and values from which labels of all dialects are generated.
const KEYS: &[&str] = &[
    "weft.http.host",
    "weft.http.path",
    "weft.http.a.tls",
    "weft.http.a.host",
    "weft.http..",
    "weft.http.set-header.",
    "com.docker.lb.hosts",
    "com.docker.lb.port",
    "com.docker.lb.redirects",
    "com.docker.lb.",
    "com.docker.ucp.mesh.http",
    "com.docker.ucp.mesh.http.1",
    "com.df.notify",
    "com.df.port.1",
    "com.df.servicePath",
    "com.df.reqPathSearchReplace",
    "com.df.addReqHeader",
    "com.df..",
    "traefik.http.routers.a.rule",
    "traefik.http.routers.a.middlewares",
    "traefik.http.routers.",
    "traefik.http.middlewares.a.redirectregex.regex",
    "traefik.http.middlewares.a.chain.middlewares",
    "traefik.tcp.routers.a.rule",
    "traefik.frontend.rule",
    "traefik.x.frontend.rule",
    "traefik.",
];

fn any_value() -> impl Strategy<Value = String> {
    let known = prop::sample::select(vec![
        "true",
        "a.example",
        "/a,/b",
        "a",
        "80",
        "Host(`a`)",
        "http://a,http://b",
    ]);
    prop_oneof![known.prop_map(str::to_owned), ".{0,40}", "[,;:=/*.$(){}`a-c0-9]{0,20}"]
}

proptest! {
    #[test]
    fn any_labels_can_be_read(
        labels in prop::collection::btree_map(prop::sample::select(KEYS.to_vec()), any_value(), 0..8),
        more in prop::collection::btree_map("(weft\\.http|traefik|com\\.df)\\.[a-zé.]{0,12}", any_value(), 0..3),
    ) {
        let labels: BTreeMap<String, String> =
                labels.into_iter().map(|(key, value)| (key.to_owned(), value)).chain(more).collect();
        let reading = read(&labels, &crate::Context::with_ports(&[80]));
        prop_assert!(reading.problems.len() <= limits::MAX_PROBLEMS);
        for problem in &reading.problems {
            prop_assert!(!problem.message.is_empty() && is_route_label(&problem.label));
        }
        for route in &reading.routes {
            prop_assert!(!route.line("web").is_empty());
        }
        // Whatever was parsed can be indexed.
        let entries = reading.routes.into_iter().map(|route| crate::Entry::new(route, ()));
        let headers = http::HeaderMap::new();
        let _ = crate::Table::new(entries).find(&fixture::get("a.example", "/a/b", &headers));
    }
}
