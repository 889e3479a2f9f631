use super::*;
use crate::fixture::{read, *};
use crate::route::*;
use std::time::Duration;

const HOST: (&str, &str) = ("weft.http.host", "app.example.com");

fn with(key: &str, value: &str) -> Forward {
    forward(&[HOST, (&format!("weft.http.{key}"), value)])
}

fn matches_of(key: &str, value: &str) -> Matches {
    only(&[(&format!("weft.http.{key}"), value)]).matches
}

#[test]
fn a_host_name_is_enough_where_one_port_is_published() {
    let route = only(&[HOST]);
    assert_eq!(route.matches.hosts, [host("app.example.com")]);
    assert_eq!(route.action, Action::Forward(Box::new(Forward::to(8080))));
    let tls = route.tls.unwrap();
    assert_eq!((tls.certificate, tls.redirect), (Certificate::OfHost, None));
}

#[test]
fn several_routes_have_names() {
    let routes = routes(&[
        ("weft.http.web.host", "app.example.com"),
        ("weft.http.web.port", "80"),
        ("weft.http.admin.host", "app.example.com"),
        ("weft.http.admin.path", "/admin"),
        ("weft.http.admin.port", "9000"),
        ("weft.http.admin.set-header.X-Admin", "1"),
    ]);
    let lines: Vec<String> = routes.iter().map(|route| route.line("s")).collect();
    let expected = ["http://app.example.com/admin -> s:9000", "http://app.example.com -> s:80"];
    assert_eq!(lines, expected);
    assert_eq!(routes[0].name, "admin");
}

#[test]
fn labels_define_the_match_conditions() {
    let hosts = matches_of("host", "A.example.com, *.b.example,c.*").hosts;
    assert_eq!(hosts, [host("a.example.com"), host("*.b.example"), host("c.*")]);
    let paths = matches_of("path", "/app,=/x,/api/*,/%61").paths;
    assert_eq!(paths, [path("/app"), path("=/x"), path("/api"), path("/a")]);
    let methods: Vec<String> = matches_of("method", "get,POST").methods.into_iter().collect();
    assert_eq!(methods, ["GET", "POST"]);
    for (key, value) in [("header", "X-Version=2"), ("header.X-Version", "2")] {
        let headers = matches_of(key, value).headers;
        let expected = HeaderPattern {
            name: "x-version".to_owned(),
            value: Some("2".to_owned()),
            part: false,
        };
        assert_eq!(headers, [expected]);
    }
    assert_eq!(matches_of("header", "X-Beta").headers[0].value, None);
    let cookies = matches_of("cookie", "canary=1").cookies;
    assert_eq!(cookies, [("canary".to_owned(), "1".to_owned())]);
    let clients = matches_of("from", "10.0.0.0/8,192.0.2.7").clients;
    let expected = ["10.0.0.0/8".parse().unwrap(), "192.0.2.7/32".parse().unwrap()];
    assert_eq!(clients, expected);
    assert_eq!(only(&[HOST, ("weft.http.priority", "-3")]).matches.priority, -3);
    assert!(matches_of("host", "*").hosts.is_empty());
}

#[test]
fn the_default_route_matches_unknown_hosts() {
    assert!(matches_of("default", "true").hosts.is_empty());
    let both = lines(&[HOST, ("weft.http.default", "true")]);
    assert_eq!(both, ["http://app.example.com -> web:8080", "http://* -> web:8080"]);
}

#[test]
fn a_route_belongs_to_a_service_cluster() {
    let route = only(&[HOST, ("weft.http.service-cluster", "us-east")]);
    assert_eq!(route.service_cluster.as_deref(), Some("us-east"));
}

#[test]
fn certificates_come_from_acme_or_secrets() {
    let tls = |value| only(&[HOST, ("weft.http.tls", value)]).tls;
    let certificate = |value| tls(value).unwrap().certificate;
    assert_eq!(certificate("auto"), Certificate::Automatic);
    assert_eq!(certificate("shop.pem"), secret("shop.pem", None));
    assert_eq!(certificate("shop.crt, shop.key"), secret("shop.crt", Some("shop.key")));
    assert_eq!(tls("off"), None);
    for (value, status) in [("true", Some(308)), ("301", Some(301)), ("false", None)] {
        let route = only(&[HOST, ("weft.http.tls", "auto"), ("weft.http.https-only", value)]);
        assert_eq!(route.tls.unwrap().redirect, status);
    }
}

#[test]
fn passthrough_forwards_tls_connections() {
    let route = only(&[
        HOST,
        ("weft.http.passthrough", "true"),
        ("weft.http.port", "443"),
        ("weft.http.balance", "client-address"),
        ("weft.http.proxy-protocol", "v2"),
    ]);
    let expected = Passthrough {
        idle: Timeouts::default().idle,
        port: 443,
        balance: Balance::ClientAddress,
        proxy_protocol: Some(ProxyVersion::V2),
    };
    assert_eq!(route.action, Action::Passthrough(expected));
}

#[test]
fn a_route_may_only_redirect() {
    let redirect = |value| only(&[HOST, ("weft.http.redirect", value)]).action;
    let expected = |status, scheme, host: Option<&str>, path: Option<&str>| {
        Action::Redirect(Redirect {
            status,
            scheme,
            host: host.map(str::to_owned),
            path: path.map(str::to_owned),
        })
    };
    let https = Some(Scheme::Https);
    let new = Some("new.example.com");
    assert_eq!(redirect("https://new.example.com"), expected(302, https, new, None));
    assert_eq!(redirect("301 https://new.example.com/"), expected(301, https, new, None));
    assert_eq!(
        redirect("new.example.com:8443"),
        expected(302, None, Some("new.example.com:8443"), None)
    );
    assert_eq!(redirect("/new"), expected(302, None, None, Some("/new")));
}

#[test]
fn paths_are_rewritten_for_the_tasks() {
    let rewrites = |key, value| {
        let path = ("weft.http.path", "/app,/app/v1,/");
        forward(&[HOST, path, (key, value)]).rewrites
    };
    let own = Rewrite::StripPrefix(vec!["/app/v1".to_owned(), "/app".to_owned()]);
    assert_eq!(rewrites("weft.http.strip-prefix", "true"), std::slice::from_ref(&own));
    assert_eq!(rewrites("weft.http.rewrite", "/"), std::slice::from_ref(&own));
    let add = Rewrite::AddPrefix("/v2".to_owned());
    assert_eq!(rewrites("weft.http.rewrite", "/v2/"), [own, add.clone()]);
    let other = Rewrite::StripPrefix(vec!["/app".to_owned()]);
    assert_eq!(rewrites("weft.http.strip-prefix", "/app"), [other]);
    assert_eq!(with("rewrite", "/v2").rewrites, [add]);
}

#[test]
fn clients_stay_with_a_task() {
    let Balance::RouterCookie(cookie) = with("sticky", "true").balance else {
        panic!("no cookie");
    };
    assert!(cookie.name.starts_with("weft_") && cookie.http_only && !cookie.secure);
    let other = forward(&[("weft.http.host", "b.example"), ("weft.http.sticky", "true")]);
    assert_ne!(other.balance, Balance::RouterCookie(cookie));
    let own = Balance::ApplicationCookie("JSESSIONID".to_owned());
    assert_eq!(with("sticky", "JSESSIONID").balance, own);
    assert_eq!(with("balance", "ip_hash").balance, Balance::ClientAddress);
    assert_eq!(with("balance", "round-robin").balance, Balance::RoundRobin);
    assert_eq!(with("balance", "least-requests").balance, Balance::LeastRequests);
}

#[test]
fn labels_configure_forwarding() {
    assert_eq!(with("port", "9000").port, 9000);
    assert_eq!(with("protocol", "h2c").protocol, Protocol::Http2);
    assert_eq!(with("protocol", "grpc").protocol, Protocol::Http2);
    assert_eq!(with("protocol", "https").protocol, Protocol::Https { verify: true });
    let insecure = Protocol::Https { verify: false };
    assert_eq!(with("protocol", "https-insecure").protocol, insecure);
    assert_eq!(with("weight", "5").weight, Some(5));
    assert_eq!(with("websocket", "true").upgrades, None);
    assert_eq!(with("websocket", "false").upgrades, Some(Vec::new()));
    assert_eq!(with("websocket", "/ws,/total").upgrades, Some(vec![path("/ws"), path("/total")]));
    assert_eq!(with("proxy-protocol", "true").proxy_protocol, Some(ProxyVersion::V1));
    assert_eq!(with("idle-timeout", "off").timeouts.idle, Timeouts::OFF);
    let Timeouts { upload, download, .. } = with("client-timeout", "2h").timeouts;
    assert_eq!([upload, download], [Some(Duration::from_secs(7200)); 2]);
    assert_eq!(with("timeout", "1m30s").timeouts.response, Duration::from_secs(90));
}

#[test]
fn headers_are_set_added_and_removed() {
    let changes = with("set-header", "X-One: 1, 2\nX-Two=3").request_headers;
    let set = |name: &str, value: &str| HeaderChange::Set(name.to_owned(), value.to_owned());
    assert_eq!(changes, [set("x-one", "1, 2"), set("x-two", "3")]);
    assert_eq!(with("set-header.X-One", "a=b").request_headers, [set("x-one", "a=b")]);
    assert_eq!(with("set-header", "Host: inner").host.as_deref(), Some("inner"));
    let added = HeaderChange::Add("x-one".to_owned(), "1".to_owned());
    assert_eq!(with("add-header", "X-One: 1").request_headers, std::slice::from_ref(&added));
    assert_eq!(with("response-add-header.X-One", "1").response_headers, [added]);
    assert_eq!(with("response-set-header", "X-One: 1").response_headers, [set("x-one", "1")]);
    let removed = HeaderChange::Remove("server".to_owned());
    assert_eq!(
        with("response-remove-header", "Server").response_headers,
        std::slice::from_ref(&removed)
    );
    assert_eq!(with("remove-header", "Server").request_headers, [removed]);
}

#[test]
fn access_is_limited() {
    let users = with("users", "admins").users.unwrap();
    assert_eq!((users.secret.as_deref(), users.plain), (Some("admins"), false));
    let limit = with("rate-limit", "100/s").rate_limit.unwrap();
    assert_eq!((limit.average, limit.burst, limit.period), (100, 100, Duration::from_secs(1)));
    assert!(with("compress", "true").compress);
    assert_eq!(with("max-body", "10M").max_body, Some(10 << 20));
}

#[test]
fn every_key_has_an_effect() {
    let sample = |key: &str| match key {
        "host" | "redirect" => "b.example",
        "path" | "rewrite" | "strip-prefix" => "/x",
        "port" | "priority" | "weight" => "9",
        "method" => "GET",
        "header" | "cookie" => "a=b",
        "from" => "10.0.0.0/8",
        "balance" => "round-robin",
        "websocket" => "false",
        "protocol" => "h2c",
        "set-header" | "add-header" | "response-set-header" | "response-add-header" => "a: b",
        "rate-limit" => "1/s",
        "max-body" => "1",
        "timeout" => "1s",
        "https-only" | "default" | "passthrough" | "sticky" | "compress" | "proxy-protocol" => {
            "true"
        }
        _ => "name",
    };
    for key in KEYS {
        let label = format!("{PREFIX}{}", key.replace('*', "x-name"));
        let reading = read(&[("weft.http.a.host", "b.example"), (&label, sample(key))]);
        // In a separate route, next to one that does not change.
        let alone = read(&[("weft.http.a.host", "b.example"), HOST, (&label, sample(key))]);
        let base = read(&[("weft.http.a.host", "b.example"), HOST]);
        assert!(alone.routes != base.routes, "{key} does nothing: {reading:?}");
        assert!(reading.problems.iter().all(|problem| !problem.message.contains("unknown")));
    }
}

/// Labels, the key that is rejected, and a part of the message.
type Rejected<'a> = (&'a [(&'a str, &'a str)], &'a str, &'a str);

#[test]
fn unsupported_labels_are_rejected_with_a_fix() {
    let cases: &[Rejected<'_>] = &[
        (&[("weft.http.port", "80")], "host", "missing: set weft.http.host=app.example.com"),
        (&[HOST, ("weft.http.hots", "a")], "hots", "did you mean weft.http.host?"),
        (&[("weft.http.host.web", "a")], "host.web", "use weft.http.web.host"),
        (&[("weft.http.x.y.z", "a")], "x.y.z", "unknown label"),
        (&[("weft.http.host", "https://a.example/x")], "host", "without http:// and path"),
        (&[("weft.http.host", "a.example:80")], "host", "without a port"),
        (&[("weft.http.host", "müller.example")], "host", "xn--"),
        (&[("weft.http.host", "")], "host", "expected host names"),
        (&[("weft.http.path", "app")], "path", "starts with /"),
        (&[("weft.http.path", "/a%2fb")], "path", "without ; and encoded slashes"),
        (&[("weft.http.path", "/a*")], "path", "without *"),
        (
            &[HOST, ("weft.http.port", "0")],
            "port",
            "invalid value \"0\": expected a port from 1 to 65535",
        ),
        (&[HOST, ("weft.http.from", "lan")], "from", "expected networks"),
        (&[HOST, ("weft.http.cookie", "canary")], "cookie", "canary=1"),
        (&[HOST, ("weft.http.tls", "a,b,c")], "tls", "expected auto, off, SECRET"),
        (&[("weft.http.host", "shop.*"), ("weft.http.tls", "auto")], "tls", "full host name"),
        (&[HOST, ("weft.http.tls", "off"), ("weft.http.https-only", "1")], "https-only", "tls=off"),
        (&[HOST, ("weft.http.https-only", "200")], "https-only", "as in 301"),
        (
            &[HOST, ("weft.http.passthrough", "1"), ("weft.http.path", "/a")],
            "path",
            "with passthrough",
        ),
        (
            &[HOST, ("weft.http.passthrough", "1"), ("weft.http.users", "a")],
            "users",
            "with passthrough",
        ),
        (&[HOST, ("weft.http.redirect", "/b"), ("weft.http.port", "80")], "port", "with redirect"),
        (&[HOST, ("weft.http.redirect", "ftp://b")], "redirect", "expected a URL"),
        (&[HOST, ("weft.http.strip-prefix", "true")], "strip-prefix", "the route has none"),
        (
            &[HOST, ("weft.http.sticky", "true"), ("weft.http.balance", "rr")],
            "balance",
            "with sticky",
        ),
        (&[HOST, ("weft.http.sticky", "a b")], "sticky", "name of a cookie"),
        (
            &[HOST, ("weft.http.set-header", "Content-Length: 1")],
            "set-header",
            "the router itself sets",
        ),
        (&[HOST, ("weft.http.set-header.a", "1\r\nb: 2")], "set-header.a", "without line breaks"),
        (&[HOST, ("weft.http.rate-limit", "fast")], "rate-limit", "100/s"),
        (&[HOST, ("weft.http.max-body", "0")], "max-body", "10M"),
        (&[HOST, ("weft.http.timeout", "0")], "timeout", "from 1ms to 24h"),
        (&[HOST, ("weft.http.Host", "b")], "host", "duplicates weft.http.Host"),
    ];
    for (labels, key, text) in cases {
        assert_rejected(labels, &format!("weft.http.{key}"), text);
    }
}

#[test]
fn passwords_are_not_repeated_in_problems() {
    let reading = read(&[HOST, ("weft.http.users", "admin:hunter2")]);
    assert!(reading.routes[0].refuses());
    assert!(reading.problems[0].message.contains("name of a secret"));
    assert!(!reading.problems[0].message.contains("hunter2"));
}

#[test]
fn the_port_is_required_unless_exactly_one_is_published() {
    for (ports, text) in [
        (&[][..], "weft.http.port=8080"),
        (&[80, 443], "choose one of the published ports 80, 443"),
    ] {
        let reading = read_with(&[HOST], ports);
        assert!(reading.routes[0].refuses());
        assert!(reading.problems[0].message.contains(text), "{:?}", reading.problems);
    }
}
