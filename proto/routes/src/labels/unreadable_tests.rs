//! Gives every key of every dialect a value that cannot be read.

use super::{docker_flow, interlock, routing_mesh, traefik, weft};
use crate::fixture::{read, routes};
use crate::route::Route;

const UNREADABLE: &str = "(\u{1}";

/// The keys of one part of a dialect.
struct Family {
    prefix: &'static str,
    keys: &'static [&'static str],
    /// A valid route, which uses that part.
    route: &'static [(&'static str, &'static str)],
    /// Keys that take any text, or that admit no further request with any value.
    unread: &'static [&'static str],
}

const RULE: (&str, &str) = ("traefik.http.routers.r.rule", "Host(`a.test`)");
const PORT: (&str, &str) = ("traefik.http.services.s.loadbalancer.server.port", "80");

const FAMILIES: &[Family] = &[
    Family {
        prefix: "weft.http.",
        keys: weft::KEYS,
        route: &[("weft.http.host", "a.test")],
        unread: &["header.*", "service-cluster"],
    },
    Family {
        prefix: "com.docker.lb.",
        keys: interlock::KEYS,
        route: &[
            ("com.docker.lb.hosts", "a.test"),
            ("com.docker.lb.port", "80"),
            ("com.docker.lb.context_root", "/a"),
            ("com.docker.lb.ssl_backend", "true"),
        ],
        unread: &["network", "service_cluster"],
    },
    Family {
        prefix: "com.df.",
        keys: docker_flow::KEYS,
        route: &[("com.df.notify", "true"), ("com.df.serviceDomain", "a.test")],
        unread: &[
            "userAgent",
            "proxyInstanceName",
            "reqPathReplace",
            "compressionAlgo",
            "distribute",
            "reschedule",
            "serviceName",
            "aclName",
            "discoveryType",
            "checkResolvers",
            "checkTcp",
            "clitcpka",
            "timeoutClient",
            "connectionMode",
            "compressionType",
            "skipCheck",
            "xForwardedProto",
            "scrape*",
            "metricsPath",
            "alert*",
            "scale*",
        ],
    },
    Family {
        prefix: "traefik.http.routers.r.",
        keys: traefik::ALL_KEYS[0],
        route: &[RULE, PORT],
        unread: &["tls.certresolver", "tls.domains*", "observability.*"],
    },
    Family {
        prefix: "traefik.http.services.s.",
        keys: traefik::ALL_KEYS[1],
        route: &[RULE, PORT],
        unread: &[
            "loadbalancer.server.weight",
            "loadbalancer.server.preservepath",
            "loadbalancer.sticky.cookie.*",
            "loadbalancer.serverstransport",
            "loadbalancer.proxyprotocol.version",
            "loadbalancer.healthcheck.*",
            "loadbalancer.passivehealthcheck.*",
            "loadbalancer.responseforwarding.*",
            "loadbalancer.terminationdelay",
        ],
    },
    Family {
        prefix: "traefik.tcp.routers.r.",
        keys: traefik::ALL_KEYS[3],
        route: &[
            ("traefik.tcp.routers.r.rule", "HostSNI(`a.test`)"),
            ("traefik.tcp.routers.r.tls.passthrough", "true"),
        ],
        unread: &["rulesyntax", "tls.*"],
    },
    Family {
        prefix: "traefik.",
        keys: traefik::ALL_KEYS[4],
        route: &[("traefik.frontend.rule", "Host:a.test")],
        unread: &[
            "frontend.redirect.replacement",
            "backend",
            "backend.loadbalancer.method",
            "backend.buffering.*",
            "backend.healthcheck.*",
            "backend.responseforwarding.*",
            "docker.*",
            "constraint-label",
            "tags",
            "domain",
        ],
    },
];

/// Valid options of the middlewares that need some.
const MIDDLEWARES: &[(&str, &str)] = &[
    ("basicauth.users", "a:{SHA}qUqP5cyxm6YcTAhz05Hph5gvu9M="),
    ("forwardauth.address", "http://192.0.2.1/"),
    ("ipallowlist.sourcerange", "10.0.0.0/8"),
    ("ipwhitelist.sourcerange", "10.0.0.0/8"),
    ("ratelimit.average", "1"),
    ("inflightreq.amount", "1"),
    ("redirectscheme.scheme", "https"),
    ("redirectregex.regex", "a"),
    ("redirectregex.replacement", "b"),
    ("replacepathregex.regex", "a"),
    ("replacepathregex.replacement", "/b"),
    ("stripprefix.prefixes", "/a"),
];

/// As [`Family::unread`].
const UNREAD_IN_MIDDLEWARES: &[&str] = &[
    "stripprefix.forceslash",
    "basicauth.realm",
    "forwardauth.headerfield",
    "forwardauth.maxbodysize",
    "forwardauth.tls.caoptional",
    "compress.*",
    "ipallowlist.ipstrategy",
    "ipwhitelist.ipstrategy",
    "buffering.memrequestbodybytes",
    "buffering.memresponsebodybytes",
    "buffering.retryexpression",
    "retry.*",
    "contenttype",
    "contenttype.*",
];

/// Checks that a label is reported, and that no request reaches the tasks without it.
fn fails_closed(route: &[(&str, &str)], key: &str) -> bool {
    let key = key.replace('*', "x");
    let reading = read(&[route, &[(&key, UNREADABLE)]].concat());
    !reading.problems.is_empty() && reading.routes.iter().all(Route::refuses)
}

#[test]
fn an_unreadable_value_is_reported_and_its_route_is_not_served() {
    let mut differences = Vec::new();
    for family in FAMILIES {
        assert!(!routes(family.route).is_empty(), "{}", family.prefix);
        let is_unread =
            |key: &&str| !fails_closed(family.route, &format!("{}{key}", family.prefix));
        let unread: Vec<&str> = family.keys.iter().copied().filter(is_unread).collect();
        if unread != family.unread {
            differences.push(format!("{}: {unread:?}", family.prefix));
        }
    }
    assert!(differences.is_empty(), "served or not reported:\n{}", differences.join("\n"));
}

#[test]
fn an_unreadable_option_of_a_middleware_is_reported_and_its_route_is_not_served() {
    let label = |key: &str| format!("traefik.http.middlewares.m.{key}");
    let is_unread = |key: &&str| {
        let same_kind = |other: &str| other.split('.').next() == key.split('.').next();
        let needed = MIDDLEWARES.iter().filter(|(other, _)| same_kind(other));
        let needed: Vec<_> = needed.map(|(key, value)| (label(key), *value)).collect();
        let mut route = vec![RULE, PORT, ("traefik.http.routers.r.middlewares", "m")];
        route.extend(needed.iter().map(|(key, value)| (key.as_str(), *value)));
        assert!(needed.is_empty() || !routes(&route).is_empty(), "{key}");
        !fails_closed(&route, &label(key))
    };
    let unread: Vec<&str> = traefik::ALL_KEYS[2].iter().copied().filter(is_unread).collect();
    assert_eq!(unread, UNREAD_IN_MIDDLEWARES);
}

#[test]
fn an_unreadable_part_of_a_routing_mesh_label_is_reported_and_its_route_is_not_served() {
    for key in routing_mesh::KEYS {
        let route = [("external_route", "http://a.test"), ("internal_port", "80")];
        let parts = route.into_iter().filter(|(other, _)| other != key).chain([(*key, UNREADABLE)]);
        let value: Vec<_> = parts.map(|(key, value)| format!("{key}={value}")).collect();
        let reading = read(&[(routing_mesh::ONLY, &value.join(","))]);
        assert!(!reading.problems.is_empty() && reading.routes.iter().all(Route::refuses), "{key}");
    }
}

#[test]
fn an_unreadable_switch_does_not_leave_a_guarded_path_to_an_open_route() {
    let traefik = "traefik.http.routers.r.rule=Host(`a.test`) && PathPrefix(`/admin`)";
    let first = "traefik.frontend.rule=Host:a.test;PathPrefix:/admin";
    let flow = "com.df.serviceDomain=a.test\ncom.df.servicePath=/admin";
    for (switch, route) in
        [("traefik.enable", traefik), ("traefik.enable", first), ("com.df.notify", flow)]
    {
        let check = |switch: &str, expected| {
            let labels = format!("{switch}\n{route}");
            let cluster = crate::fixture_cluster::Cluster::of(&["weft.http.host=a.test", &labels]);
            cluster.check(&[("a.test/admin", expected), ("a.test/", "0 open")]);
        };
        for value in ["ture", "", "\"true\""] {
            check(&format!("{switch}={value}"), "1 refused");
        }
        check(&format!("{switch}=true\n{}=false", switch.replace('n', "N")), "1 refused");
        check(&format!("{switch}=f"), "0 open");
        check(&format!("{switch}=T"), "1 open");
    }
}
