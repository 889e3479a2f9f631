//! Generates the rules of routers. They draw on few hosts and paths, so that they often overlap.

use super::random::Random;

/// The host that most rules and requests name.
pub(super) const MAIN_HOST: &str = "app.a.test";
pub(super) const HOSTS: &[&str] =
    &[MAIN_HOST, "a.test", "www.a.test", "x.app.a.test", "b.test", "app.b.test"];

const HOST_PATTERNS: &[&str] = &[
    "Host(`*.a.test`)",
    "Host(`*.a.test`)",
    "Host(`*.test`)",
    "Host(`App.A.test`)",
    r"HostRegexp(`^.+\.a\.test$`)",
    r"HostRegexp(`^[a-z]+\.a\.test$`)",
    r"HostRegexp(`^(app|www)\.a\.test$`)",
    r"HostRegexp(`^app\..+$`)",
    r"HostRegexp(`a\.test`)",
    "HostRegexp(`.+`)",
];

const PREFIXES: &[&str] =
    &["/admin", "/admin", "/admin/", "/api", "/api", "/api/v1", "/app", "/", "/@me", "/my files"];
const PATHS: &[&str] = &["/", "/admin", "/admin/", "/metrics", "/api/v1/users", "/app/login.php"];
const PATH_PATTERNS: &[&str] = &[
    "^/admin",
    "^/admin(/|$)",
    "(?i)^/admin",
    "^/api/v[0-9]+/",
    r"\.php$",
    "^/(admin|metrics)$",
    "users",
];

const OTHER_MATCHERS: &[&str] = &[
    "Method(`GET`)",
    "Method(`POST`)",
    "Method(`delete`)",
    "Header(`X-Env`, `prod`)",
    "Header(`x-env`, `dev`)",
    "HeaderRegexp(`X-Env`, `^pro`)",
    "Query(`debug`, `1`)",
    "Query(`debug`)",
    "QueryRegexp(`debug`, `^(1|true)$`)",
    "ClientIP(`127.0.2.0/24`)",
    "ClientIP(`127.0.3.1`)",
    "ClientIP(`198.51.100.0/24`)",
];

/// Rules in the syntax of Traefik 2, for routers that ask for it.
pub(super) const VERSION_2: &[&str] = &[
    "Host(`app.a.test`, `b.test`)",
    "Host(`app.a.test`) && PathPrefix(`/admin`, `/api`)",
    "Host(`app.a.test`) && Method(`POST`, `DELETE`)",
    "Host(`app.a.test`) && Headers(`X-Env`, `prod`)",
    "Host(`app.a.test`) && Path(`/api/{version:v[0-9]+}/users`)",
    "HostRegexp(`{name:[a-z]+}.a.test`)",
    "HostRegexp(`{any:.+}`) && PathPrefix(`/admin`)",
];

/// A rule that takes all of a host, as most applications have one.
pub(super) fn broad(random: &mut Random) -> String {
    if random.percent(10) { "PathPrefix(`/`)".to_owned() } else { hosts(random) }
}

/// A rule that takes some requests.
pub(super) fn narrow(random: &mut Random) -> String {
    match random.below(20) {
        0..=9 => format!("{} && {}", operand(hosts(random)), path(random)),
        10..=14 => format!("{} && {}", operand(hosts(random)), operand(condition(random, 2))),
        15 => format!("{} && {}", operand(condition(random, 1)), operand(hosts(random))),
        // `&&` binds more tightly.
        16 => format!("{} || {} && {}", host(random), host(random), path(random)),
        17 => format!("!{} && {}", host(random), path(random)),
        _ => condition(random, 1),
    }
}

fn hosts(random: &mut Random) -> String {
    if random.percent(15) { format!("{} || {}", host(random), host(random)) } else { host(random) }
}

fn host(random: &mut Random) -> String {
    match random.below(10) {
        0..=6 => format!("Host(`{MAIN_HOST}`)"),
        7 => format!("Host(`{}`)", random.pick(HOSTS)),
        _ => random.pick(HOST_PATTERNS).to_owned(),
    }
}

fn path(random: &mut Random) -> String {
    match random.below(10) {
        0..=6 => format!("PathPrefix(`{}`)", random.pick(PREFIXES)),
        7 | 8 => format!("Path(`{}`)", random.pick(PATHS)),
        _ => format!("PathRegexp(`{}`)", random.pick(PATH_PATTERNS)),
    }
}

fn condition(random: &mut Random, depth: usize) -> String {
    let part = |random: &mut Random| operand(condition(random, depth - 1));
    match random.below(if depth == 0 { 5 } else { 11 }) {
        0 | 1 => path(random),
        2 | 3 => random.pick(OTHER_MATCHERS).to_owned(),
        4 if random.percent(50) => format!("!{}", path(random)),
        4 => format!("!{}", random.pick(OTHER_MATCHERS)),
        5..=7 => format!("{} && {}", part(random), part(random)),
        8 | 9 => format!("{} || {}", part(random), part(random)),
        _ => format!("!({})", condition(random, depth - 1)),
    }
}

fn operand(rule: String) -> String {
    if rule.contains("||") { format!("({rule})") } else { rule }
}
