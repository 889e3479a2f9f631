use crate::fixture::routes;
use crate::fixture_cluster::Cluster;
use proptest::prelude::*;

const ALL: &str = "R.all.rule=Host(`a.test`)";
const ADMIN: &str = "R.adm.rule=Host(`a.test`) && PathPrefix(`/admin`)";

#[test]
fn a_route_with_a_problem_refuses_what_it_would_take() {
    let flow = "com.df.notify=true\ncom.df.serviceDomain=a.test\ncom.df.servicePath=/admin";
    let old = "traefik.frontend.rule=Host:a.test;PathPrefix:/admin";
    for (labels, problem) in [
        (ADMIN, "R.adm.middlewares=sso@file"),
        (ADMIN, "R.adm.middlewares=m\ntraefik.http.middlewares.m.plugin.x.y=z"),
        (ADMIN, "R.adm.midlewares=auth"),
        (ADMIN, "traefik.http.router.adm.middlewares=auth"),
        (ADMIN, "traefik.htpp.routers.adm.middlewares=auth"),
        (ADMIN, "R.adm.service=api@internal"),
        (ADMIN, "R.adm.priority=high"),
        (ADMIN, "R.adm.entrypoints=web-internal"),
        (ADMIN, "R.adm.tls=maybe"),
        ("", "R.adm.rule=Host(`a.test`) && PathPrefix(`/admin`) && !Typo(`x`)"),
        (
            ADMIN,
            "R.b.rule=PathPrefix(`/admin`) && Host(`a.test`)\nR.b.tls=false\nR.b.middlewares=x",
        ),
        (flow, "com.df.verifyClientSsl=true"),
        (old, "traefik.frontend.auth.digest.users=a:b:c"),
        ("weft.http.host=a.test\nweft.http.path=/admin", "weft.http.users=no name"),
        ("com.docker.lb.hosts=a.test\ncom.docker.lb.context_root=/admin", "com.docker.lb.port=x"),
    ] {
        for open in [ALL, "weft.http.host=a.test"] {
            let cluster = Cluster::of(&[open, &format!("{labels}\n{problem}")]);
            assert_ne!(cluster.problems, [], "{problem}");
            cluster.check(&[("a.test/admin", "1 refused"), ("a.test/", "0 open"), ("b.test", "")]);
        }
    }
}

#[test]
fn a_refusal_names_its_reason_and_conflicts_with_nothing() {
    let cluster = Cluster::of(&["weft.http.host=a.test\nweft.http.port=x"]);
    let refusal = (*cluster.entries[0].route).clone();
    let line = "http://a.test -> refused with status 503: label weft.http.port: invalid value";
    assert!(refusal.line("web").starts_with(line), "{}", refusal.line("web"));
    let (refusals, served) = ([refusal], routes(&[("weft.http.host", "a.test")]));
    assert_eq!(crate::conflict(&served, [("web", &refusals[..])]), None);
    assert_eq!(crate::conflict(&refusals, [("web", &served[..])]), None);
}

#[test]
fn unreadable_conditions_refuse_the_hosts_that_they_name() {
    let api = "R.api.rule=(Host(`a.test`) || Host(`b.test`)) && PathPrefix(`/admin/api`)";
    for labels in [
        "R.adm.rule=Host(`a.test`) && PathPrefix(`/admin`",
        "R.adm.rule=Host(`a.test`) && PathRegexp(`(`)",
        "R.adm.rule=Hots(`a.test`)",
        "R.adm.rule=Host(`a.test:8443`)",
        "R.adm.rul=Host(`a.test`)",
        r"R.adm.rule=HostRegexp(`^(a\.test$`)",
        "traefik.frontend.rule=Host:a.test;PathPrefixStripRegex:/{x}",
        "weft.http.host=a.test\nweft.http.path=admin",
        "weft.http.hosts=a.test",
        "com.docker.ucp.mesh.http=external_route=https://a.test",
        "com.df.notify=true\ncom.df.serviceDomain=a.test,b test",
    ] {
        let cluster = Cluster::of(&[api, labels, "weft.http.default=true"]);
        cluster.check(&[("a.test/admin/api", "1 refused"), ("b.test/admin/api", "0 open")]);
        cluster.check(&[("c.test", "2 open")]);
    }
}

#[test]
fn a_rule_without_a_readable_host_refuses_only_the_hosts_of_its_service() {
    for (labels, is_fatal) in [
        ("R.adm.rule=PathPrefix(`/admin`", true),
        ("R.adm.rule=PathPrefix(`/`) && Typo(`x`)", true),
        ("R.adm.rule=Host(``)", false),
        ("R.adm.middlewares=auth", false),
    ] {
        let own = format!("{ALL}\n{labels}");
        let cluster = Cluster::of(&[&own, "R.b.rule=Host(`b.test`)", labels]);
        cluster.check(&[("a.test/admin", "0 refused"), ("b.test/admin", "1 open"), ("c.test", "")]);
        assert_eq!(cluster.problems[0].fatal, is_fatal, "{labels}");
    }
    Cluster::of(&[&format!("{ALL}\nR.left.entrypoints=web")]).check(&[("a.test", "0 open")]);
}

#[test]
fn a_guard_for_many_hosts_whose_place_is_unknown_is_rejected() {
    let is_fatal = |labels: &str| Cluster::of(&[labels]).problems.iter().any(|it| it.fatal);
    for labels in [
        "R.adm.rule=Host(`*.a.test`) && PathPrefix(`/admin`",
        "R.adm.rule=HostRegexp(`^a`)\nR.adm.priority=high",
        "R.adm.rule=PathPrefix(`/admin`)\nR.adm.priority=high",
    ] {
        assert!(is_fatal(&format!("{labels}\nR.adm.middlewares=auth")), "{labels}");
        assert!(!is_fatal(labels), "{labels}");
    }
    assert!(!is_fatal(&format!("{ADMIN}\nR.adm.priority=high\nR.adm.middlewares=auth")));
}

#[test]
fn a_service_beyond_the_limits_refuses_its_hosts() {
    for (count, matcher) in [(201, "Path"), (101, "PathRegexp")] {
        let router = |n| format!("R.r{n}.rule=Host(`a.test`) && {matcher}(`/{n}`)\n");
        let many: String = (0..count).map(router).collect();
        let cluster = Cluster::of(&[ALL, &format!("{many}R.x.rule=Path(`/x`)")]);
        cluster.check(&[("a.test/7", "1 refused"), ("b.test/x", "1 refused"), ("b.test/7", "")]);
        assert_eq!(cluster.entries.len(), 3);
    }
}

#[test]
fn routes_that_contradict_each_other_are_refused() {
    let twins = "weft.http.a.host=a.test\nweft.http.b.host=a.test\nweft.http.b.users=admins";
    Cluster::of(&["weft.http.default=true", twins]).check(&[("a.test", "1 refused")]);
}

#[test]
fn labels_of_an_earlier_dialect_take_a_host_but_not_its_guards() {
    let with = |more: &str| Cluster::of(&[&format!("weft.http.host=a.test\n{more}")]);
    let part = |middleware| with(&format!("{ALL}\n{ADMIN}\nR.adm.middlewares={middleware}"));
    part("auth").check(&[("a.test/admin", "0 password"), ("a.test", "0 open")]);
    part("gone").check(&[("a.test/admin", "0 refused"), ("a.test", "0 open")]);
    with(&format!("{ALL}\nR.all.middlewares=auth")).check(&[("a.test", "0 password")]);
    // This is how a router that cannot be served is replaced.
    with(&format!("{ALL}\nR.all.middlewares=gone")).check(&[("a.test", "0 open")]);
    let both = "R.r.rule=Host(`a.test`) || Host(`b.test`)\nR.r.middlewares=gone";
    with(both).check(&[("a.test", "0 open"), ("b.test", "0 refused")]);
}

#[test]
fn a_tcp_router_with_a_problem_refuses_connections_but_no_https_route() {
    let all = "weft.http.host=*.test\nweft.http.passthrough=true";
    let tcp = "traefik.tcp.routers.t.rule";
    for rule in ["HostSNI(`a.test`)", "HostSNI(`a.test`) && ClientIP(`10.0.0.1`)"] {
        let broken = format!(
            "{tcp}={rule}\ntraefik.tcp.routers.t.tls=true\ntraefik.tcp.routers.t.middlewares=lan"
        );
        Cluster::of(&[all, &broken]).check(&[("https://a.test", "1 refused"), ("a.test", "")]);
        Cluster::of(&["weft.http.host=a.test", &broken]).check(&[("https://a.test", "0 open")]);
    }
    let ssh = format!("{tcp}=HostSNI(`*`)\ntraefik.tcp.routers.t.entrypoints=ssh");
    assert!(Cluster::of(&[&ssh]).entries.is_empty());
}

/// A router: its service, and its rule, priority, entry points, TLS and middlewares.
type Router = (usize, [&'static str; 5]);

fn any_router() -> impl Strategy<Value = Router> {
    let one_of = |values: &[&'static str]| prop::sample::select(values.to_vec());
    let rules = [
        "Host(`a.test`)",
        "Host(`a.test`) || Host(`b.test`)",
        "Host(`a.test`) && PathPrefix(`/admin`)",
        "Host(`b.test`) && !Path(`/`)",
        "Host(`a.test`) && (PathRegexp(`x$`) || Query(`q`))",
        "Host(`*.test`)",
        r"HostRegexp(`a\.`)",
        "PathPrefix(`/admin`)",
    ];
    let values = [
        one_of(&rules),
        one_of(&["", "", "1", "14", "20", "100"]),
        one_of(&["", "", "web", "websecure", "web,websecure", "web,lan"]),
        one_of(&["", "", "true"]),
        one_of(&["", "", "auth", "auth", "lan", "gone"]),
    ];
    (0..2_usize, values)
}

/// Ways to spoil a router: the key, and its value, in which `{}` stands for the old one.
const PROBLEMS: &[(&str, &str)] = &[
    ("middlewares", "{},gone@file"),
    ("service", "gone"),
    ("colour", "red"),
    ("tls", "maybe"),
    ("rulesyntax", "v9"),
    ("entrypoints", "lan"),
    ("priority", "{}x"),
    ("rule", "({}) && Typo(`x`)"),
    ("rule", "({}"),
];

fn cluster(routers: &[Router], spoiled: Option<(usize, (&str, &str))>) -> Cluster {
    let lan = "traefik.http.middlewares.lan.ipallowlist.sourcerange=192.0.2.0/24\n";
    let mut services = [lan.to_owned(), lan.to_owned()];
    for (at, (service, values)) in routers.iter().enumerate() {
        let keys = ["rule", "priority", "entrypoints", "tls", "middlewares"];
        let mut labels: Vec<_> = keys.into_iter().zip(values.map(str::to_owned)).collect();
        if let Some((_, (key, value))) = spoiled.filter(|(which, _)| *which == at) {
            let old = labels.iter().find(|(one, _)| *one == key).map_or("", |(_, old)| old);
            labels.push((key, value.replace("{}", old)));
        }
        for (key, value) in labels.iter().filter(|(_, value)| !value.is_empty()) {
            services[*service].push_str(&format!("R.r{at}.{key}={value}\n"));
        }
    }
    Cluster::of(&[&services[0], &services[1], "weft.http.host=b.test", "weft.http.default=true"])
}

proptest! {
    #[test]
    fn a_problem_never_opens_a_request_that_was_guarded_or_refused(
        routers in prop::collection::vec(any_router(), 1..6),
        which in any::<prop::sample::Index>(),
        problem in prop::sample::select(PROBLEMS),
    ) {
        let which = which.index(routers.len());
        let [rule, priority, entry_points, tls, _] = routers[which].1;
        // Without full host names, a refusal can be neither placed nor raised.
        let is_named = rule.starts_with("Host(`a") || rule.starts_with("Host(`b");
        let loses_place = problem.0 == "rule" || (problem.0 == "priority" && !priority.is_empty());
        prop_assume!(is_named || !loses_place);
        // This would replace one problem by another.
        prop_assume!((problem.0, entry_points, tls) != ("entrypoints", "web", "true"));
        let (before, after) = (cluster(&routers, None), cluster(&routers, Some((which, problem))));
        for start in ["http://a.test", "https://a.test", "http://b.test", "https://b.test"] {
            for path in ["/", "/admin", "/admin/x", "/?q"] {
                let url = format!("{start}{path}");
                let (was, is) = (before.answer(&url), after.answer(&url));
                let was_closed = !was.is_empty() && !was.contains("open");
                prop_assert!(!(was_closed && is.contains("open")), "{url}: {was} became {is}");
            }
        }
    }
}
