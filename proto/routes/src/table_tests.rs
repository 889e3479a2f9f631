use super::*;
use crate::fixture::*;
use crate::route::{HeaderPattern, HostPattern, Matches, PathPattern};
use http::HeaderMap;
use proptest::prelude::*;

/// Builds a table in which each route's index is its service.
fn table(routes: Vec<Route>) -> Table<usize> {
    let entry = |(service, route)| Entry::new(route, service);
    Table::new(routes.into_iter().enumerate().map(entry))
}

fn services(found: &[Entry<usize>]) -> Vec<usize> {
    found.iter().map(|entry| entry.service).collect()
}

fn with(mut route: Route, change: impl FnOnce(&mut Matches)) -> Route {
    change(&mut route.matches);
    route
}

/// Checks which routes match `GET http://HOST/PATH`.
#[track_caller]
fn check(table: &Table<usize>, url: &str, expected: &[usize]) {
    let (host, path) = url.split_at(url.find('/').unwrap());
    let none = HeaderMap::new();
    let found = table.find(&get(host, path, &none));
    assert_eq!(services(found), expected, "{url}");
}

#[test]
fn an_exact_host_wins_over_wildcards_and_the_default() {
    let table = table(vec![
        route(&[], &[]),
        route(&["shop.*"], &[]),
        route(&["*.example.com"], &[]),
        route(&["*.eu.example.com"], &[]),
        route(&["shop.eu.example.com"], &[]),
    ]);
    check(&table, "shop.eu.example.com/", &[4]);
    check(&table, "web.eu.example.com/", &[3]);
    check(&table, "a.b.eu.example.com/", &[3]);
    check(&table, "shop.example.com/", &[2]);
    check(&table, "eu.example.com/", &[2]);
    check(&table, "shop.example.org/", &[1]);
    check(&table, "example.com/", &[0]);
    check(&table, "shop/", &[0]);
    check(&table, "/", &[0]);
}

#[test]
fn the_longest_path_wins_and_ends_at_a_slash() {
    let hosts = &["a"];
    let table = table(vec![
        route(hosts, &["/"]),
        route(hosts, &["/app/"]),
        route(hosts, &["/app/admin"]),
        route(hosts, &["=/app/admin/x"]),
        route(hosts, &["/text*"]),
        route(hosts, &["*.php"]),
    ]);
    check(&table, "a/", &[0]);
    check(&table, "a/apple", &[0]);
    check(&table, "a/app", &[1]);
    check(&table, "a/app/", &[1]);
    check(&table, "a/app/administrator", &[1]);
    check(&table, "a/app/admin", &[2]);
    check(&table, "a/app/admin/y", &[2]);
    check(&table, "a/app/admin/x", &[3]);
    check(&table, "a/app/admin/x/", &[2]);
    check(&table, "a/textile", &[4]);
    check(&table, "a/b/index.php", &[5]);
    check(&table, "a/app/admin/index.php", &[2]);
    check(&table, "b/", &[]);
}

#[test]
fn wildcards_and_the_default_apply_if_no_path_of_a_host_matches() {
    let table = table(vec![
        route(&["a.example.com"], &["/api"]),
        route(&["*.example.com"], &["/docs"]),
        route(&[], &[]),
    ]);
    check(&table, "a.example.com/api/x", &[0]);
    check(&table, "a.example.com/docs", &[1]);
    check(&table, "a.example.com/", &[2]);
}

#[test]
fn priority_wins_over_path_length() {
    let table = table(vec![
        with(route(&["a"], &["/"]), |m| m.priority = 5),
        route(&["a"], &["/app"]),
        with(route(&["a"], &["/app/x"]), |m| m.priority = 5),
        with(route(&["*"], &["/app/x"]), |m| m.priority = 9),
    ]);
    check(&table, "a/app", &[0]);
    check(&table, "a/app/x", &[2]);
}

#[test]
fn of_equal_paths_the_one_with_more_conditions_wins() {
    let header = |value: Option<&str>, part| HeaderPattern {
        name: "x-version".to_owned(),
        value: value.map(str::to_owned),
        part,
    };
    let cookie = ("canary".to_owned(), "1".to_owned());
    let table = table(vec![
        route(&["a"], &[]),
        with(route(&["a"], &[]), |m| m.headers = vec![header(Some("2"), false)]),
        with(route(&["a"], &[]), |m| m.cookies = vec![cookie.clone()]),
        with(route(&["a"], &[]), |m| {
            m.cookies = vec![cookie.clone()];
            m.headers = vec![header(None, false)];
        }),
        with(route(&["a"], &[]), |m| m.methods = ["DELETE".to_owned()].into()),
        with(route(&["b"], &[]), |m| m.headers = vec![header(Some("BETA"), true)]),
        with(route(&["b"], &["/x"]), |m| m.except_paths = vec![path("/x/y")]),
    ]);
    let find = |host, path, lines: &[(&'static str, &'static str)]| {
        services(table.find(&get(host, path, &headers(lines))))
    };
    assert_eq!(find("a", "/", &[]), [0]);
    assert_eq!(find("a", "/", &[("x-version", "2")]), [1]);
    assert_eq!(find("a", "/", &[("x-version", "22")]), [0]);
    assert_eq!(find("a", "/", &[("cookie", "x=y; canary=1")]), [2]);
    assert_eq!(find("a", "/", &[("cookie", "xcanary=1; canary=10")]), [0]);
    let both = [("cookie", "canary=1"), ("x-version", "7")];
    assert_eq!(find("a", "/", &both), [3]);
    assert_eq!(find("b", "/", &[("x-version", "2.0-beta3")]), [5]);
    assert_eq!(find("b", "/x", &[]), [6]);
    assert!(find("b", "/x/y/z", &[]).is_empty());
    let none = HeaderMap::new();
    let delete = Request { method: "DELETE", ..get("a", "/", &none) };
    assert_eq!(services(table.find(&delete)), [4]);
}

#[test]
fn the_narrowest_client_network_wins() {
    let from = |nets: &[&str]| nets.iter().map(|net| net.parse().unwrap()).collect();
    let table = table(vec![
        with(route(&["a"], &[]), |m| m.clients = from(&["10.0.0.0/8"])),
        with(route(&["a"], &[]), |m| m.clients = from(&["10.1.0.0/16", "2001:db8::/32"])),
    ]);
    let none = HeaderMap::new();
    let find = |client: &str| {
        let client = client.parse().unwrap();
        let request = Request { client, ..get("a", "/", &none) };
        services(table.find(&request))
    };
    assert_eq!(find("10.1.2.3"), [1]);
    assert_eq!(find("::ffff:10.1.2.3"), [1]);
    assert_eq!(find("10.2.0.1"), [0]);
    assert!(find("192.0.2.1").is_empty());
}

#[test]
fn services_with_the_same_conditions_share_the_requests() {
    let table =
        table(vec![route(&["a", "b"], &[]), route(&["b", "c"], &["/"]), route(&["b"], &["/app"])]);
    check(&table, "a/", &[0]);
    check(&table, "b/", &[0, 1]);
    check(&table, "c/", &[1]);
    check(&table, "b/app", &[2]);
}

#[test]
fn https_reaches_only_routes_that_serve_it() {
    let mut secure = route(&["a"], &["/secure"]);
    secure.tls = certificate();
    let mut only = with(route(&["a"], &[]), |m| m.scheme = Some(Scheme::Https));
    only.tls = certificate();
    let table = table(vec![route(&["a"], &[]), secure, only]);
    check(&table, "a/secure", &[1]);
    check(&table, "a/", &[0]);
    let none = HeaderMap::new();
    let find = |path| {
        let scheme = Scheme::Https;
        services(table.find(&Request { scheme, ..get("a", path, &none) }))
    };
    assert_eq!(find("/secure"), [1]);
    assert_eq!(find("/"), [2]);
}

#[test]
fn tls_is_passed_through_unless_a_more_specific_host_has_a_certificate() {
    let mut secure = route(&["shop.example.com"], &[]);
    secure.tls = certificate();
    let mut urgent = passthrough(&["db.example.com"]);
    urgent.matches.priority = 1;
    let table = table(vec![
        passthrough(&["*.example.com"]),
        secure,
        route(&["plain.example.com"], &[]),
        passthrough(&["db.example.com"]),
        urgent,
        passthrough(&["a", "b"]),
        passthrough(&["b"]),
    ]);
    let find = |name| services(table.find_passthrough(name));
    assert_eq!(find("web.example.com"), [0]);
    assert_eq!(find("plain.example.com"), [0]);
    assert!(find("shop.example.com").is_empty());
    assert_eq!(find("db.example.com"), [4]);
    assert_eq!(find("b"), [5, 6]);
    assert!(find("example.com").is_empty());
    assert!(find("").is_empty());
    check(&table, "web.example.com/", &[]);
}

#[test]
fn an_encoded_slash_cannot_bypass_a_protected_path() {
    let table =
        table(vec![route(&["a"], &["/"]), route(&["a"], &["/admin"]), route(&["a"], &["/api"])]);
    let find = |text: &str| {
        let path = crate::normalize::path(text).unwrap();
        services(table.find(&get("a", &path, &HeaderMap::new())))
    };
    assert_eq!(find("/admin/x"), [1]);
    assert_eq!(find("/x/../%61dmin//"), [1]);
    assert!(find("/%2fadmin").is_empty());
    assert!(find("/;x/admin").is_empty());
    assert!(find("/admin;x=1/y").is_empty());
    assert_eq!(find("/api/projects/group%2Fname"), [2]);
    assert_eq!(find("/x;v=1/y"), [0]);
}

fn any_host() -> impl Strategy<Value = HostPattern> {
    let names = ["a.b", "b", "x.a.b", "*.b", "*.a.b", "a.*", "x.a.*"];
    prop::sample::select(names.to_vec()).prop_map(host)
}

fn any_path() -> impl Strategy<Value = PathPattern> {
    let kind = prop::sample::select(vec!["", "", "=", "*"]);
    let text =
        "(/[ab]{1,2}){0,3}/?".prop_map(|text| if text.is_empty() { "/".to_owned() } else { text });
    (kind, text, any::<bool>()).prop_map(|(kind, text, open)| match (kind, open) {
        ("", true) => path(&format!("{text}*")),
        (kind, _) => path(&format!("{kind}{text}")),
    })
}

fn any_route() -> impl Strategy<Value = Route> {
    let hosts = prop::collection::vec(any_host(), 0..3);
    let paths = prop::collection::vec(any_path(), 0..3);
    let rest = (-1..2, any::<bool>(), any::<bool>());
    (hosts, paths, rest).prop_map(|(hosts, paths, (priority, post, secure))| Route {
        matches: Matches {
            hosts,
            paths,
            priority,
            methods: post.then(|| "POST".to_owned()).into_iter().collect(),
            ..Matches::default()
        },
        tls: certificate().filter(|_| secure),
        ..route(&[], &[])
    })
}

/// A reference model of precedence: the greatest value wins.
type Order = (u8, usize, i32, usize, bool);

fn order(route: &Route, request: &Request<'_>) -> Option<Order> {
    let matches = &route.matches;
    let host = |pattern: &HostPattern| match pattern {
        HostPattern::Exact(text) => (request.host == text).then_some((3, 0)),
        HostPattern::Suffix(text) => request.host.ends_with(text).then_some((2, text.len())),
        HostPattern::Prefix(text) => request.host.starts_with(text).then_some((1, text.len())),
    };
    let path = |pattern: &PathPattern| {
        let length = match pattern {
            PathPattern::Prefix(text) => text.trim_end_matches('/').len(),
            PathPattern::Text(text) if text == "/" => 0,
            PathPattern::Exact(text) | PathPattern::Text(text) | PathPattern::Suffix(text) => {
                text.len()
            }
        };
        let below = |text: &str| format!("{}/", request.path).starts_with(&format!("{text}/"));
        let takes = match pattern {
            PathPattern::Exact(text) => request.path == text,
            PathPattern::Prefix(text) => below(text.trim_end_matches('/')),
            PathPattern::Text(text) => request.path.starts_with(text),
            PathPattern::Suffix(text) => request.path.ends_with(text),
        };
        takes.then_some(length)
    };
    let (kind, length) = if matches.hosts.is_empty() {
        (0, 0)
    } else {
        matches.hosts.iter().filter_map(host).max()?
    };
    let path =
        if matches.paths.is_empty() { 0 } else { matches.paths.iter().filter_map(path).max()? };
    let method = matches.methods.is_empty() || matches.methods.contains(request.method);
    let secure = request.scheme == Scheme::Http || route.tls.is_some();
    let conditions = !matches.methods.is_empty();
    (method && secure).then_some((kind, length, matches.priority, path, conditions))
}

proptest! {
    #[test]
    fn the_table_finds_what_a_look_at_every_route_finds(
        routes in prop::collection::vec(any_route(), 0..12),
        requests in prop::collection::vec(
            ("(x\\.)?(a\\.)?[bc]", "(/[ab]{1,3}){0,4}/?", any::<bool>(), any::<bool>()), 1..20),
    ) {
        let table = table(routes.clone());
        let none = HeaderMap::new();
        for (host, path, post, secure) in &requests {
            let path = if path.is_empty() { "/" } else { path };
            let request = Request {
                method: if *post { "POST" } else { "GET" },
                scheme: if *secure { Scheme::Https } else { Scheme::Http },
                ..get(host, path, &none)
            };
            let best = routes.iter().filter_map(|route| order(route, &request)).max();
            let found = table.find(&request);
            prop_assert_eq!(found.is_empty(), best.is_none());
            for entry in found {
                prop_assert_eq!(order(&entry.route, &request), best);
            }
            // Routes with identical conditions are returned together.
            for (service, route) in routes.iter().enumerate() {
                let same = found.iter().any(|entry| entry.route.matches == route.matches);
                if same && order(route, &request).is_some() {
                    prop_assert!(services(found).contains(&service));
                }
            }
        }
    }

    #[test]
    fn a_changed_table_finds_what_a_new_one_finds(
        before in prop::collection::vec(any_route(), 0..8),
        added in prop::collection::vec(any_route(), 0..4),
        leaves in prop::collection::vec(any::<bool>(), 8),
        requests in prop::collection::vec(("(x\\.)?(a\\.)?[bc]", "(/[ab]{1,3}){0,3}/"), 1..20),
    ) {
        // Every third number is reserved for a route that is inserted later.
        let before = before.into_iter().enumerate().map(|(at, route)| Entry::new(route, at * 3));
        let before: Vec<Entry<usize>> = before.collect();
        let added: Vec<Entry<usize>> =
            added.into_iter().enumerate().map(|(at, route)| Entry::new(route, at * 3 + 1)).collect();
        let (mut gone, mut all) = (Vec::new(), added.clone());
        for (entry, leaves) in before.iter().cloned().zip(leaves) {
            if leaves { gone.push(entry) } else { all.push(entry) }
        }
        all.sort_by_key(|entry| entry.service);
        let changed = Table::new(before).replace(&gone, &added, |service| *service);
        let rebuilt = Table::new(all);
        let none = HeaderMap::new();
        for (host, path) in &requests {
            for scheme in [Scheme::Http, Scheme::Https] {
                let request = Request { scheme, ..get(host, path, &none) };
                prop_assert_eq!(services(changed.find(&request)), services(rebuilt.find(&request)));
            }
            let [changed, rebuilt] = [&changed, &rebuilt].map(|table| services(table.find_passthrough(host)));
            prop_assert_eq!(changed, rebuilt);
        }
    }
}
