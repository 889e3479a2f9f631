use super::*;
use crate::fixture::{read, *};
use crate::route::*;
use proptest::prelude::*;

const HOST: (&str, &str) = ("traefik.http.routers.app.rule", "Host(`a.example`)");
const PORT: (&str, &str) = ("traefik.http.services.app.loadbalancer.server.port", "80");

/// Returns the route descriptions for a router with this rule.
fn ruled(rule: &str) -> Vec<String> {
    lines(&[("traefik.http.routers.app.rule", rule), PORT])
}

#[test]
fn rules_become_conditions() {
    let cases: &[(&str, &[&str])] = &[
        ("Host(`a.example`)", &["http://a.example -> web:80"]),
        ("Host(`a.example`, `b.example`)", &["http://{a.example,b.example} -> web:80"]),
        ("Host(`a.example`) || Host(`b.example`)", &["http://{a.example,b.example} -> web:80"]),
        ("Host(\"a.example\") && PathPrefix(`/api`)", &["http://a.example/api* -> web:80"]),
        ("PathPrefix(`/`)", &["http://*/ -> web:80"]),
        ("Host(`a`) && (Path(`/x`) || PathPrefix(`/y`))", &["http://a{/x (alone),/y*} -> web:80"]),
        (
            "(Host(`a`) && Path(`/x`)) || Host(`b`)",
            &["http://a/x (alone) -> web:80", "http://b -> web:80"],
        ),
        ("Host(`a`) && !PathPrefix(`/x`)", &["http://a, not /x* -> web:80"]),
        ("Host(`a`) && Method(`GET`, `head`)", &["http://a, only GET or HEAD -> web:80"]),
        ("Host(`a`) && Headers(`X-V`, `2`)", &["http://a, with header x-v: 2 -> web:80"]),
        ("Host(`a`) && Header(`X-V`, `2`)", &["http://a, with header x-v: 2 -> web:80"]),
        (
            "Host(`a`)&&ClientIP(`10.0.0.0/8`,`::1`)",
            &["http://a, from 10.0.0.0/8 or ::1/128 -> web:80"],
        ),
        ("HostRegexp(`{any:.+}.a.example`)", &["http://*.a.example -> web:80"]),
        (r"HostRegexp(`^.+\.a\.example$`)", &["http://*.a.example -> web:80"]),
        (r"HostRegexp(`^shop\..+$`)", &["http://shop.* -> web:80"]),
        ("HostRegexp(`.+`)", &["http://* -> web:80"]),
    ];
    for (rule, expected) in cases {
        assert_eq!(ruled(rule), *expected, "{rule}");
    }
}

#[test]
fn unsupported_rules_suggest_an_alternative() {
    let deep = format!("{}Host(`a`){}", "(".repeat(100), ")".repeat(100));
    let cases = [
        ("", "expected a condition"),
        ("Host(a.example)", "in backticks"),
        ("Host(`a`", "expected"),
        ("Host(`a`) Path(`/b`)", "expected && or ||"),
        ("Host(`a`) & Path(`/b`)", "expected '&'"),
        ("Host()", "expected a value"),
        ("Hots(`a`)", "unknown condition hots"),
        ("Host(`a.*`)", "HostRegexp"),
        ("Host(`a`) && PathRegexp(`(a`)", "unclosed group"),
        ("Host(`a`) && Query(`a`, `b`, `c`)", "a name and a value"),
        ("Host(`a`) && HeaderRegexp(`X-Real-Ip`, `^10`)", "expected ClientIP"),
        (r#"Host(`a`) && Path("/\x61")"#, "expected backticks"),
        (&deep, "parentheses"),
    ];
    for (rule, text) in cases {
        let reading = read(&[(HOST.0, rule), PORT]);
        assert!(reading.routes.iter().all(Route::refuses), "{rule}");
        assert_eq!(reading.problems[0].label, HOST.0);
        assert!(reading.problems[0].message.contains(text), "{rule}: {:?}", reading.problems);
    }
}

#[test]
fn entry_points_and_tls_choose_the_port() {
    let route = |more: &[(&str, &str)]| {
        let mut labels = vec![HOST, PORT];
        labels.extend(more);
        only(&labels)
    };
    let points = "traefik.http.routers.app.entrypoints";
    let tls = ("traefik.http.routers.app.tls", "true");
    let plain = route(&[(points, "web")]);
    assert_eq!((plain.matches.scheme, plain.tls), (Some(Scheme::Http), None));
    let secure = route(&[(points, "websecure"), tls]);
    assert_eq!(secure.matches.scheme, Some(Scheme::Https));
    assert_eq!(secure.tls.unwrap().certificate, Certificate::OfHost);
    let both = route(&[(points, "http,https")]);
    assert_eq!((both.matches.scheme, both.tls.is_some()), (None, true));
    let ordered = route(&[("traefik.http.routers.app.tls.certresolver", "le")]);
    assert_eq!(ordered.matches.scheme, Some(Scheme::Https));
    assert_eq!(ordered.tls.unwrap().certificate, Certificate::Automatic);
    let off = route(&[("traefik.http.routers.app.tls", "false")]);
    assert_eq!(off.tls, None);
    assert_rejected(&[HOST, PORT, (points, "metrics")], points, "unknown entry point metrics");
    assert_rejected(&[HOST, PORT, (points, "web"), tls], points, "no TLS on port 80");
    let mutual = "traefik.http.routers.app.tls.options";
    assert_rejected(&[HOST, PORT, (mutual, "mtls@file")], mutual, "verify them in the tasks");
}

#[test]
fn among_other_kinds_of_routes_priorities_count_from_the_length_of_the_rule() {
    let priority =
        |value| only(&[HOST, PORT, ("traefik.http.routers.app.priority", value)]).matches.priority;
    assert!(priority("1") < 0, "lower than routers without one");
    assert!(priority("1000") > 0);
    assert_eq!(priority("0"), 0);
    assert_eq!(priority("9223372036854775807"), i32::MAX);
}

#[test]
fn services_configure_forwarding() {
    let service = "traefik.http.services.app.loadbalancer";
    let with = |key: &str, value| forward(&[HOST, PORT, (&format!("{service}.{key}"), value)]);
    assert_eq!(with("server.scheme", "h2c").protocol, Protocol::Http2);
    assert_eq!(with("server.scheme", "https").protocol, Protocol::Https { verify: true });
    let plain = Forward { timeouts: Timeouts::of_traefik(), ..Forward::to(80) };
    assert_eq!(with("passhostheader", "true"), plain);
    for harmless in ["healthcheck.path", "passivehealthcheck.x", "responseforwarding.flushinterval"]
    {
        assert_eq!(with(harmless, "1"), plain);
    }
    assert!(matches!(with("sticky.cookie", "true").balance, Balance::RouterCookie(_)));
    let Balance::RouterCookie(cookie) = with("sticky.cookie.name", "lb").balance else {
        panic!("no cookie");
    };
    assert_eq!((cookie.name.as_str(), cookie.secure, cookie.http_only), ("lb", false, false));
    assert!(with("passhostheader", "false").task_as_host);
    let vip = [HOST, PORT, ("traefik.swarm.lbswarm", "true")];
    assert!(forward(&vip).per_service);
    // Without a port, the published one.
    assert_eq!(forward(&[HOST]).port, 8080);
}

#[test]
fn routers_find_their_service() {
    let other = ("traefik.http.services.admin.loadbalancer.server.port", "9000");
    let key = "traefik.http.routers.app.service";
    assert_eq!(forward(&[HOST, PORT, other, (key, "admin")]).port, 9000);
    assert_rejected(&[HOST, PORT, other], key, "so name one");
    assert_rejected(&[HOST, PORT, (key, "api@internal")], key, "internal to Traefik");
    assert_rejected(&[HOST, PORT, (key, "missing")], key, "not defined in this service's labels");
    assert_rejected(&[PORT], PORT.0, "set traefik.http.routers.NAME.rule");
}

#[test]
fn only_allowed_networks_reach_the_tasks() {
    for name in ["ipallowlist", "ipwhitelist"] {
        let key = format!("traefik.http.middlewares.m.{name}.sourcerange");
        let found = lines(&[
            HOST,
            PORT,
            ("traefik.http.routers.app.middlewares", "m"),
            (&key, "10.0.0.0/8"),
        ]);
        let expected = [
            "http://a.example -> refused with status 403",
            "http://a.example, from 10.0.0.0/8 -> web:80",
        ];
        assert_eq!(found, expected);
    }
}

#[test]
fn labels_apply_unless_traefik_is_disabled() {
    assert_eq!(routes(&[HOST, PORT, ("traefik.enable", "false")]), []);
    assert_eq!(routes(&[("traefik.enable", "true")]), []);
    assert_eq!(routes(&[HOST, PORT, ("traefik.enable", "true")]).len(), 1);
    let providers = [("traefik.docker.network", "proxy"), ("traefik.constraint-label", "public")];
    assert_eq!(routes(&[HOST, PORT, providers[0], providers[1]]).len(), 1);
    let reading = read(&[HOST, PORT, ("traefik.htpt.routers.a.rule", "Host(`b`)")]);
    assert_eq!(reading.routes.iter().map(Route::refuses).collect::<Vec<_>>(), [true, false]);
    assert!(reading.problems[0].message.contains("did you mean traefik.http.routers.a.rule?"));
    let reading = read(&[HOST, PORT, ("traefik.htpt.services.a.x", "x")]);
    assert_eq!(reading.routes.len(), 1);
    assert!(reading.problems[0].message.contains("did you mean traefik.http?"));
    assert_rejected(
        &[("traefik.udp.routers.a.service", "x")],
        "traefik.udp.routers.a.service",
        "publish UDP",
    );
}

#[test]
fn tcp_routers_pass_tls_through() {
    let rule = ("traefik.tcp.routers.db.rule", "HostSNI(`db.example`)");
    let passthrough = ("traefik.tcp.routers.db.tls.passthrough", "true");
    let port = ("traefik.tcp.services.db.loadbalancer.server.port", "5432");
    let proxy = ("traefik.tcp.services.db.loadbalancer.proxyprotocol.version", "2");
    let line = "https://db.example -> web:5432, TLS passed through";
    assert_eq!(lines(&[rule, passthrough, port]), [line]);
    let Action::Passthrough(found) = only(&[rule, passthrough, port, proxy]).action else {
        panic!("no passthrough");
    };
    assert_eq!(found.proxy_protocol, Some(ProxyVersion::V2));
    let all = ("traefik.tcp.routers.db.rule", "HostSNI(`*`)");
    assert_eq!(lines(&[all, passthrough, port]), ["https://* -> web:5432, TLS passed through"]);
    assert_rejected(&[rule, port], "traefik.tcp.routers.db.tls", "--publish 5432:5432");
    let client = ("traefik.tcp.routers.db.rule", "HostSNI(`a`) && ClientIP(`10.0.0.1`)");
    assert_rejected(&[client, passthrough, port], client.0, "expected HostSNI alone");
}

#[test]
fn a_tcp_router_with_tls_gets_a_certificate() {
    let rule = ("traefik.tcp.routers.mq.rule", "HostSNI(`mq.example`)");
    let resolver = ("traefik.tcp.routers.mq.tls.certresolver", "le");
    let route = only(&[rule, resolver]);
    assert_eq!(route.line("web"), "https://mq.example -> web:8080, TCP without TLS");
    assert_eq!(route.tls.unwrap().certificate, Certificate::Automatic);
    let options = ("traefik.tcp.routers.mq.tls.options", "clients@file");
    assert_rejected(&[rule, resolver, options], options.0, "TLS options");
}

#[test]
fn a_tcp_router_that_needs_its_own_port_leaves_the_http_routers_alone() {
    let https = [
        ("traefik.http.routers.git.rule", "Host(`git.example`)"),
        ("traefik.http.routers.git.tls.certresolver", "le"),
    ];
    for (rule, entry_point, tls, remedy) in [
        ("HostSNI(`*`)", "ssh", "false", "--publish 22:22"),
        ("HostSNI(`*`)", "websecure", "true", "--publish 22:22"),
        ("HostSNI(`ssh.example`)", "ssh", "true", "--publish 22:22"),
        ("HostSNI(`git.example`)", "websecure", "true", "the HTTP router git takes"),
    ] {
        let tcp = [
            ("traefik.tcp.routers.ssh.rule", rule),
            ("traefik.tcp.routers.ssh.entrypoints", entry_point),
            ("traefik.tcp.routers.ssh.tls", tls),
            ("traefik.tcp.services.ssh.loadbalancer.server.port", "22"),
        ];
        let reading = read(&[&https[..], &tcp].concat());
        // An unknown entry point may be the HTTPS port, so the router's own name is refused there.
        let own = [HostPattern::Exact("ssh.example".to_owned())];
        let mut others = reading.routes.clone();
        others.retain(|route| !(route.refuses() && route.matches.hosts == own));
        assert_eq!(others, routes(&https), "{rule}");
        let [problem] = &reading.problems[..] else { panic!("{reading:?}") };
        assert!(problem.label.contains(".ssh.") && problem.message.contains(remedy), "{problem}");
    }
}

#[test]
fn version_1_has_frontends() {
    let port = ("traefik.port", "80");
    let rule = |text| lines(&[port, ("traefik.frontend.rule", text)]);
    assert_eq!(rule("Host:a.example,b.example"), ["http://{a.example,b.example} -> web:80"]);
    let stripped = "http://a.example/x* -> web:80, path rewritten";
    assert_eq!(rule("Host:a.example;PathPrefixStrip:/x"), [stripped]);
    assert_eq!(rule("Path:/x;Method:GET"), ["http://*/x (alone), only GET -> web:80"]);
    assert_eq!(rule("Host:a;AddPrefix:/x"), ["http://a -> web:80, path rewritten"]);
    let with = |key: &str, value| {
        let label = format!("traefik.{key}");
        forward(&[port, ("traefik.frontend.rule", "Host:a.example"), (&label, value)])
    };
    assert_eq!(with("protocol", "h2c").protocol, Protocol::Http2);
    assert!(with("frontend.auth.basic", "test:$apr1$x").users.is_some());
    assert!(matches!(
        with("backend.loadbalancer.stickiness", "true").balance,
        Balance::RouterCookie(_)
    ));
    let headers = with("frontend.headers.customResponseHeaders", "X-A:1||X-B:2").response_headers;
    assert_eq!(headers.len(), 2);
    assert_eq!(with("frontend.headers.frameDeny", "true").steps.len(), 1);
    let listed = [
        port,
        ("traefik.frontend.rule", "Host:a"),
        ("traefik.frontend.whiteList.sourceRange", "10.0.0.0/8"),
    ];
    assert_eq!(routes(&listed).len(), 2);
    assert_rejected(&[port], "traefik.frontend.rule", "missing");
    let limited = "traefik.frontend.rateLimit.rateSet.a.average";
    assert_rejected(
        &[port, ("traefik.frontend.rule", "Host:a"), (limited, "5")],
        limited,
        "weft.http.rate-limit",
    );
}

#[test]
fn version_1_has_segments() {
    let found = lines(&[
        ("traefik.enable", "true"),
        ("traefik.port", "8080"),
        ("traefik.tags", "traefik-public"),
        ("traefik.frontend.rule", "Host:swarmpit.example"),
        ("traefik.redirectorservice.frontend.entryPoints", "http"),
        ("traefik.redirectorservice.frontend.redirect.entryPoint", "https"),
        ("traefik.webservice.frontend.entryPoints", "https"),
    ]);
    let expected = [
        "http://swarmpit.example -> redirect to https://(same host)",
        "https://swarmpit.example -> web:8080",
    ];
    assert_eq!(found, expected);
}

proptest! {
    #[test]
    fn no_rule_is_too_odd_to_be_read(
        rule in "((Host|PathPrefix|Path|Header|HostRegexp|ClientIP|!|\\(|\\)|&&|\\|\\||`[a-z/.*{}:é]*`|,| |\\(`a`\\)){0,12}|.*)"
    ) {
        if let Ok(alternatives) = conditions::read(&rule) {
            prop_assert!(!alternatives.is_empty());
        }
    }
}
