use crate::explain::Reason;
use crate::fixture::headers;
use crate::fixture_cluster::Cluster;

const HOST: &str = "R.r.rule=Host(`a.test`)";

/// Checks which requests a rule takes.
#[track_caller]
fn check(rule: &str, taken: &[&str], others: &[&str]) {
    let mut cluster = Cluster::of(&[&format!("R.r.rule={rule}")]);
    cluster.headers = headers(&[("x-env", "production")]);
    assert_eq!(cluster.problems, []);
    taken.iter().for_each(|url| cluster.check(&[(url, "0 open")]));
    others.iter().for_each(|url| cluster.check(&[(url, "")]));
}

#[test]
fn hosts_match_as_in_traefik() {
    check("Host(`*.w.test`)", &["a.w.test", "a.w.test."], &["w.test", "a.b.w.test"]);
    check("Host(`*`)", &["a"], &["a.b"]);
    check(r"HostRegexp(`^[a-z]+\.w\.test$`)", &["a.w.test"], &["1.w.test", "a.b.w.test"]);
    check("HostRegexp(`un.test`)", &["un.test", "xunxtest.y"], &["un.text"]);
    check(r"HostRegexp(`^UP\.test$`)", &[], &["up.test"]);
    check(r"HostRegexp(`(?i)^UP\.test$`)", &["up.test"], &["a.up.test"]);
    check("Host(`*.test`) && !Host(`b.test`)", &["a.test"], &["b.test"]);
    check("Host(`a`) && Host(`b`)", &[], &["a", "b"]);
}

#[test]
fn paths_queries_and_headers_match_as_in_traefik() {
    check("PathRegexp(`^/a b/é$`)", &["a/a%20b/%C3%A9"], &["a/a%20b/e"]);
    check("PathPrefix(`/a`) && PathPrefix(`/a/b`)", &["a/a/bc"], &["a/a/c"]);
    check("PathPrefix(`/.`)", &["a/.git"], &["a/git"]);
    check("PathPrefix(`/api/*`)", &["a/api/*"], &["a/api/x"]);
    check("Query(`a`)", &["a?a", "a?a="], &["a", "a?a=1"]);
    check("Query(`b`, `x y`)", &["a?b=x+y", "a?b=1&%62=x%20y", "a?z=%zz;b=x+y"], &["a?b=x"]);
    check(r"QueryRegexp(`c`, `^\d+$`)", &["a?c=12"], &["a", "a?c=x"]);
    check("HeaderRegexp(`X-Env`, `^pro`)", &["a"], &[]);
    check("!HeaderRegexp(`X-Env`, `^pro`)", &[], &["a"]);
    check("!(Path(`/a`) || Path(`/b`) && Method(`GET`))", &["a/c"], &["a/a", "a/b"]);
    check("!ClientIP(`10.0.0.0/8`) || Path(`/a`)", &["a/a"], &["a/b"]);
    let wide: Vec<String> = (0..20).map(|n| format!("(Path(`/a`) || Query(`q{n}`))")).collect();
    check(&format!("Host(`a`) && {}", wide.join(" && ")), &["a/a"], &["a/b?q1", "b/a"]);
    let cluster = Cluster::of(&["R.r.rule=Query(`a`, `1`)"]);
    assert_eq!(cluster.why_not(0, "a?a=2"), Reason::Condition("with query a=1".to_owned()));
}

#[test]
fn the_syntax_of_traefik_2_is_recognized_unless_the_router_excludes_it() {
    check(
        "HostRegexp(`{name}.A.test`, `b.test`)",
        &["x.a.test", "b.test"],
        &["x.y.a.test", "bxtest"],
    );
    check("Path(`/a/{id:[0-9]{2}}`)", &["a/a/12"], &["a/a/1", "a/a/12/b"]);
    check("Query(`a=1`, `b=`)", &["a?a=1&b=2"], &["a?a=1"]);
    check("Path(`/{id}`)\nR.r.ruleSyntax=v3", &["a/%7Bid%7D"], &["a/1"]);
}

#[test]
fn only_usual_and_mapped_entry_points_are_served() {
    let with = |list: &str| {
        let mut cluster = Cluster::default();
        let mapped = [
            ("public", "https"),
            ("http", "off"),
            ("lan", "http:10.0.0.0/8"),
            ("vpn", "http:192.0.2.0/24"),
        ];
        let pairs = mapped.map(|(name, text)| (name.to_owned(), text.parse().unwrap()));
        cluster.context.entry_points = pairs.into();
        cluster.with(&format!("{HOST}\nR.r.entrypoints={list}"))
    };
    for (list, http, https) in [
        ("Web", "0 open", ""),
        ("insecure", "0 open", ""),
        ("public", "", "0 open"),
        ("http", "", ""),
        ("lan", "0 open", ""),
        ("vpn,websecure", "", "0 open"),
        ("vpn,web", "0 open", ""),
        ("web-internal", "0 refused", "0 refused"),
        ("admin8080,web", "0 open", "0 refused"),
        ("https-internal,vpn", "0 refused", "0 refused"),
    ] {
        let cluster = with(list);
        cluster.check(&[("http://a.test", http), ("https://a.test", https)]);
        assert_eq!(cluster.problems.is_empty(), https != "0 refused", "{list}");
    }
    let advice = "weft cluster update --http-entrypoint-add x=http|https|off";
    assert!(with("x").problems[0].message.contains(advice));
    let off = with("http\nR.r.middlewares=gone");
    assert!(off.entries.is_empty() && off.problems.is_empty());
}

#[test]
fn a_tcp_router_on_another_port_passes_nothing_through() {
    let tcp = |name: &str| {
        let router = "traefik.tcp.routers.t";
        Cluster::of(&[&format!(
            "{router}.rule=HostSNI(`*`)\n{router}.tls.passthrough=true\n{router}.entrypoints={name}"
        )])
    };
    tcp("websecure").check(&[("https://a.test", "0 passthrough")]);
    tcp("imap-ssl,https").check(&[("https://a.test", "0 passthrough")]);
    tcp("imap-ssl").check(&[("https://a.test", "")]);
}

#[test]
fn default_tls_options_and_leftovers_of_version_1_are_no_problem() {
    for more in ["R.r.tls.options=default", "R.r.tls.options=default@file"] {
        let old =
            "traefik.frontend.rule=Host:b.test\ntraefik.port=81\ntraefik.x.frontend.priority=1";
        let cluster = Cluster::of(&[&format!("{HOST}\n{more}\n{old}")]);
        assert_eq!(cluster.problems, []);
        cluster.check(&[("https://a.test", "0 open"), ("b.test", "")]);
    }
}

#[test]
fn the_dashboard_of_traefik_is_refused_without_harm_to_other_routers() {
    let dashboard = "R.d.rule=Host(`t.test`)\nR.d.service=api@internal
        R.e.rule=PathPrefix(`/api`) || PathPrefix(`/dashboard`)
        R.e.service=api@internal\nR.e.entrypoints=traefik";
    let cluster = Cluster::of(&[&format!("{HOST}\n{dashboard}")]);
    cluster.check(&[("t.test", "0 refused"), ("a.test/api", "0 open")]);
    let named = cluster.problems.iter().filter(|it| it.message.starts_with("api@internal is"));
    assert_eq!(named.count(), 2);
}
