use crate::explain::Reason;
use crate::fixture_cluster::Cluster;

const ALL: &str = "R.all.rule=Host(`a.test`)";
const ADMIN: &str = "R.adm.rule=Host(`a.test`) && PathPrefix(`/admin`)\nR.adm.middlewares=auth";
const ALLOW: &str = "traefik.http.middlewares.lan.ipallowlist.sourcerange";

#[test]
fn the_higher_priority_wins_whatever_the_lengths_of_the_rules() {
    for (all, admin, expected) in [
        ("10", "20", "1 password"),
        ("20", "10", "0 open"),
        ("0", "15", "1 password"),
        ("0", "13", "0 open"),
        ("37", "0", "1 password"),
        ("39", "0", "0 open"),
        ("-2", "-1", "1 password"),
        ("9000000000", "9000000001", "1 password"),
        ("9000000001", "9000000000", "0 open"),
    ] {
        let all = format!("{ALL}\nR.all.priority={all}");
        let admin = format!("{ADMIN}\nR.adm.priority={admin}");
        Cluster::of(&[&all, &admin]).check(&[("a.test/administrator", expected)]);
    }
}

#[test]
fn priorities_count_across_host_patterns() {
    for rule in ["PathPrefix(`/admin`)", r"HostRegexp(`^.+\.test$`)", "Host(`*.test`)"] {
        let guard = format!("R.g.rule={rule}\nR.g.middlewares=auth");
        let cluster = Cluster::of(&[ALL, &guard]);
        cluster.check(&[("a.test/admin", "1 password")]);
        assert_eq!(cluster.why_not(0, "a.test/admin"), Reason::Priority);
        let low = format!("{guard}\nR.g.priority=1");
        Cluster::of(&[ALL, &low]).check(&[("a.test/admin", "0 open")]);
    }
}

#[test]
fn frontends_of_version_1_have_priorities_too() {
    let all = "traefik.frontend.rule=Host:a.test\ntraefik.frontend.auth.basic=a:b";
    let api = "traefik.frontend.rule=Host:a.test;PathPrefix:/api";
    Cluster::of(&[all, api]).check(&[("a.test/api", "1 open")]);
    let first = format!("{all}\ntraefik.frontend.priority=100");
    Cluster::of(&[&first, api]).check(&[("a.test/api", "0 password")]);
}

#[test]
fn a_tie_goes_to_the_guard_and_shares_nothing() {
    let guarded = format!("{ALL}\nR.all.middlewares=auth");
    let broken = format!("{ALL}\nR.all.middlewares=gone");
    Cluster::of(&[ALL, &guarded]).check(&[("a.test", "1 password")]);
    Cluster::of(&[&guarded, ALL]).check(&[("a.test", "0 password")]);
    Cluster::of(&[&guarded, &broken, &broken]).check(&[("a.test", "1 refused")]);
    Cluster::of(&[ALL, ALL]).check(&[("a.test", "0 open, 1 open")]);
    let twins = format!("{guarded}\nR.b.rule=Host(`a.test`)");
    Cluster::of(&[&twins]).check(&[("a.test", "0 password")]);
    let longer = "R.b.rule=Host(`a.test`) && Path(`/x`)\nR.b.priority=14";
    for (network, expected) in [("10.0.0.0/8", "0 open"), ("192.0.2.0/24", "0 denied")] {
        let listed = format!("{ALL}\nR.all.middlewares=lan\n{ALLOW}={network}");
        Cluster::of(&[&listed, longer]).check(&[("a.test/x", expected)]);
    }
    let flow = "com.df.notify=true\ncom.df.serviceDomain=a.test";
    let users = format!("{flow}\ncom.df.users=a:b");
    Cluster::of(&[flow, &users]).check(&[("a.test", "1 password")]);
}

#[test]
fn the_most_specific_route_decides_between_routers_and_other_routes() {
    let weft = "weft.http.host=a.test";
    let everywhere = "R.g.rule=PathPrefix(`/`)\nR.g.priority=1000\nR.g.middlewares=auth";
    Cluster::of(&[weft, everywhere]).check(&[("a.test", "0 open"), ("b.test", "1 password")]);
    Cluster::of(&[weft, ALL]).check(&[("a.test", "0 open")]);
    let low = format!("{ADMIN}\nR.adm.priority=1");
    Cluster::of(&[weft, &low]).check(&[("a.test/admin", "1 password"), ("a.test", "0 open")]);
    let api = "R.api.rule=Host(`a.test`) && PathPrefix(`/api`)";
    Cluster::of(&[weft, api, everywhere]).check(&[("a.test/api", "2 password")]);
    let app = "weft.http.host=a.test\nweft.http.path=/app";
    let regex = "R.g.rule=Host(`a.test`) && PathRegexp(`admin`)\nR.g.middlewares=auth";
    Cluster::of(&[app, regex])
        .check(&[("a.test/app/admin", "1 password"), ("a.test/app", "0 open")]);
}

#[test]
fn routers_with_and_without_tls_are_apart() {
    let secure = format!("{ADMIN}\nR.adm.tls=true");
    let plain = format!("{ALL}\nR.all.priority=100");
    let cluster = Cluster::of(&[&plain, &secure]);
    cluster.check(&[("a.test/admin", "0 open"), ("https://a.test/admin", "1 password")]);
    cluster.check(&[("https://a.test/", "")]);
}

#[test]
fn with_a_default_certificate_a_router_without_entry_points_keeps_its_priority_on_https() {
    let mut cluster = Cluster::default();
    cluster.context.https.certificate = Some(crate::DefaultCertificate::Secret);
    let path = |path| format!("R.r.rule=Host(`a.test`) && PathPrefix(`{path}`)");
    let guard = |start, key| format!("{}\nR.r.middlewares=auth\nR.r.{key}", path(start));
    let cluster = cluster
        .with(&format!("{ALL}\nR.all.tls=true"))
        .with(&format!("{}\nR.r.priority=100", path("/a")))
        .with(&guard("/a/secure", "tls=true"))
        .with(&format!("{}\nR.r.priority=200", guard("/a/plain", "entrypoints=web")));
    cluster.check(&[("https://a.test/a", "1 open"), ("https://a.test/b", "0 open")]);
    // Neither guard is lost if Traefik's entry point had no TLS.
    cluster
        .check(&[("https://a.test/a/secure", "2 password"), ("https://a.test/a/plain", "0 open")]);
}

#[test]
fn a_trailing_dot_matters_only_if_an_expression_could_take_the_request() {
    let matters = |cluster: Cluster| {
        let (table, target) =
            (crate::Table::new(cluster.entries), crate::Target::parse("a.test").unwrap());
        let request = target.request("GET", &cluster.headers, [10, 0, 0, 1].into());
        table.depends_on_trailing_dot(&request, table.find(&request))
    };
    let others = r"R.r.rule=!HostRegexp(`^a\.test$`)";
    assert!(matters(Cluster::of(&[r"R.r.rule=HostRegexp(`^a\.test$`)"])));
    assert!(matters(Cluster::of(&[ALL, others])));
    assert!(!matters(Cluster::of(&[ALL, &format!("{others}\nR.r.priority=1")])));
    assert!(!matters(Cluster::of(&[ALL, "R.r.rule=HostRegexp(`.+`)"])));
    assert!(!matters(Cluster::of(&[ALL]).with_confined("other", others)));
}

#[test]
fn a_guard_without_entry_points_and_tls_is_not_lost_on_https() {
    let secure = format!("{ALL}\nR.all.entrypoints=websecure");
    Cluster::of(&[&secure, ADMIN]).check(&[("https://a.test/admin", "1 password")]);
    // Either guard may have been the one that Traefik applied.
    let other =
        format!("{secure}\nR.all.middlewares=m\ntraefik.http.middlewares.m.basicauth.users=c:d");
    let cluster = Cluster::of(&[&other, ADMIN]);
    cluster.check(&[("https://a.test/admin", ""), ("https://a.test/", "0 password")]);
    assert_eq!(cluster.why_not(1, "https://a.test/admin"), Reason::UnknownTls);
    let twins = format!("{ALL}\nR.all.tls=true\nR.b.rule=Host(`a.test`)\nR.b.middlewares=gone");
    Cluster::of(&[&twins]).check(&[("https://a.test", "0 open"), ("a.test", "0 refused")]);
}

#[test]
fn a_confined_pattern_takes_nothing_for_a_host_of_another_stack() {
    let theirs = "weft.http.host=a.test\nweft.http.path=/app\nweft.http.weight=1";
    for labels in [
        "weft.http.host=*.test\nweft.http.priority=9",
        "weft.http.default=true",
        "weft.http.host=*.test\nweft.http.passthrough=true",
        "R.r.rule=HostRegexp(`.+`)\nR.r.priority=9999",
    ] {
        let cluster = Cluster::of(&[theirs]).with_confined("red", labels);
        for scheme in ["http", "https"] {
            let (inside, outside) =
                (format!("{scheme}://a.test/app/x"), format!("{scheme}://a.test"));
            cluster.check(&[(&inside, "0 open"), (&outside, "")]);
        }
    }
    let cluster = Cluster::of(&[theirs]).with_confined("red", "weft.http.host=*.test");
    cluster.check(&[("b.test", "1 open")]);
    assert_eq!(cluster.why_not(1, "a.test"), Reason::OtherStack);
    let unanchored = Cluster::of(&["R.r.rule=HostRegexp(`a.test`) && Path(`/x`)"]);
    unanchored.with_confined("red", "weft.http.host=a.test").check(&[("a.test", "")]);
}

#[test]
fn a_confined_route_has_its_own_hosts_but_no_priority_over_other_stacks() {
    let own = format!("{ALL}\nR.all.priority=9999");
    let fallback = "R.r.rule=PathPrefix(`/`)\nR.r.priority=1";
    for theirs in [fallback, "weft.http.default=true", "weft.http.host=*.test"] {
        Cluster::of(&[theirs]).with_confined("red", &own).check(&[("a.test", "1 open")]);
        let broken = format!("{own}\nR.all.middlewares=gone");
        Cluster::of(&[theirs]).with_confined("red", &broken).check(&[("a.test", "0 open")]);
    }
    let guard = "R.g.rule=PathPrefix(`/admin`)\nR.g.middlewares=auth";
    let cluster = Cluster::of(&[guard]).with_confined("red", &own);
    cluster.check(&[("a.test/admin", "0 password"), ("a.test", "1 open")]);
    let stack = Cluster::default().with_confined("red", ALL).with_confined("red", ADMIN);
    stack.check(&[("a.test/admin", "1 password")]);
    let broken = format!("{ALL}\nR.all.middlewares=gone");
    stack.with_confined("blue", &broken).check(&[("a.test/admin", "1 password")]);
}

#[test]
fn stacks_that_an_administrator_gave_one_host_keep_their_paths_and_guards() {
    let theirs = "R.r.rule=Host(`a.test`) && PathPrefix(`/`)";
    let shared = |own: &str| Cluster::of(&[theirs]).with_confined("red", own);
    shared(ADMIN).check(&[("a.test/admin", "1 password"), ("a.test", "0 open")]);
    let broken = ADMIN.replace("=auth", "=gone");
    shared(&broken).check(&[("a.test/admin", "1 refused"), ("a.test", "0 open")]);
}

#[test]
fn traefiks_labels_publish_nothing_without_traefik_enable_and_lose_no_guard() {
    let cluster = |labels: &str| {
        let mut cluster = Cluster::default();
        cluster.context.needs_traefik_enable = true;
        cluster.with(labels)
    };
    let hidden = cluster(ALL);
    hidden.check(&[("a.test/", "")]);
    let problems = Vec::from_iter(hidden.problems.iter().map(|it| (it.label.as_str(), it.fatal)));
    assert_eq!(problems, [("traefik.enable", false)]);
    cluster(&format!("{ALL}\ntraefik.enable=true")).check(&[("a.test/", "0 open")]);

    let beside = cluster(&format!("{ADMIN}\nweft.http.host=a.test"));
    beside.check(&[("a.test/admin", "0 refused")]);
    assert!(beside.problems.iter().any(|it| it.fatal));
    assert_eq!(cluster("traefik.http.middlewares.m.compress=true").problems, []);
}
