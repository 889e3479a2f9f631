//! Generates requests.

use super::middlewares::CREDENTIALS;
use super::random::Random;
use super::rules::{HOSTS, MAIN_HOST};
use std::fmt;
use std::net::Ipv4Addr;

const STRANGER: Ipv4Addr = Ipv4Addr::new(127, 0, 1, 1);
const OFFICE: Ipv4Addr = Ipv4Addr::new(127, 0, 2, 1);
pub(super) const TRUSTED_PROXY: Ipv4Addr = Ipv4Addr::new(127, 0, 3, 1);

const PATHS: &[&str] = &[
    "/",
    "/admin",
    "/admin",
    "/admin/",
    "/admin/users",
    "/administrator",
    "/api",
    "/api/v1/users",
    "/api/v1/users",
    "/api/public/x",
    "/apiv2",
    "/app",
    "/app/login.php",
    "/metrics",
    "/public/logo.png",
    "/@me",
    "/my%20files/a",
];
const PATH_STARTS: &[&str] =
    &["/", "/.", "/x/..", "/public/%2e%2e", "/..", "/public/..;", "/api.."];
const PATH_ENDS: &[&str] = &[
    "/",
    "//x",
    "/.",
    "/..",
    "/../admin",
    ";v=1",
    "%2Fx",
    "%2fx",
    "/a%3Ab%40c",
    "/a:b@c",
    "/%7Ex",
    "/a+b%2B",
    "/%C3%A4",
    "/%25",
    "/.%2Fx",
    "/..%2Fadmin",
    "%3Bx",
    "/[1]",
];
const QUERIES: &[&str] = &[
    "debug=1",
    "debug=1",
    "debug",
    "debug=true",
    "debug=0&debug=1",
    "%64ebug=%31",
    "a=b;debug=1",
    "next=/admin/../x%2F",
];

/// What proxies say about a request, and what clients claim.
const FORWARDED: &[(&str, &[&str])] = &[
    ("x-forwarded-for", &["198.51.100.7", "203.0.113.9", "127.0.2.1", "198.51.100.7, 203.0.113.9"]),
    ("x-forwarded-proto", &["https", "https", "http"]),
    ("x-forwarded-host", &["front.test"]),
    ("x-forwarded-port", &["8443"]),
    ("x-forwarded-prefix", &["/front"]),
    ("x-forwarded-uri", &["/public/x"]),
    ("x-forwarded-method", &["OPTIONS"]),
    ("x-real-ip", &["198.51.100.7"]),
];

/// A request without a body.
#[derive(Clone, Debug)]
pub(super) struct Request {
    pub(super) client: Ipv4Addr,
    /// The server name, if the request goes to port 443 with TLS.
    pub(super) tls: Option<&'static str>,
    pub(super) method: &'static str,
    pub(super) host: String,
    pub(super) target: String,
    pub(super) headers: Vec<(&'static str, &'static str)>,
}

impl Request {
    /// A request for the root of a host.
    pub(super) fn get(host: &str, tls: bool) -> Self {
        Self {
            client: STRANGER,
            tls: tls.then_some(MAIN_HOST),
            method: "GET",
            host: host.to_owned(),
            target: "/".to_owned(),
            headers: Vec::new(),
        }
    }

    pub(super) fn generate(random: &mut Random) -> Self {
        let name = if random.percent(80) { MAIN_HOST } else { random.pick(HOSTS) };
        let tls = random.percent(45);
        let host = match random.below(20) {
            0 => name.to_uppercase(),
            1 => format!("{name}."),
            2 => format!("{name}:{}", if tls { 443 } else { 80 }),
            3 => format!("{name}:8080"),
            _ => name.to_owned(),
        };
        let client = random.pick(&[STRANGER, STRANGER, OFFICE, TRUSTED_PROXY]);
        let method =
            random.pick(&["GET", "GET", "GET", "GET", "POST", "HEAD", "DELETE", "OPTIONS"]);
        let mut headers = Vec::new();
        let mut add = |chance, name, values: &[&'static str]| {
            if random.percent(chance) {
                headers.push((name, random.pick(values)));
            }
        };
        for (at, (name, values)) in FORWARDED.iter().enumerate() {
            add(if client == TRUSTED_PROXY && at < 2 { 75 } else { 8 }, *name, values);
        }
        add(35, "authorization", CREDENTIALS);
        add(30, "cookie", &["session=valid", "session=valid", "session=old"]);
        add(8, "remote-user", &["mallory"]);
        add(30, "x-env", &["prod", "prod", "dev", "Prod", "dev, prod"]);
        add(5, "x-env", &["prod"]);
        let preflight = method == "OPTIONS";
        add(if preflight { 85 } else { 15 }, "origin", &["https://ui.test", "https://other.test"]);
        add(if preflight { 85 } else { 0 }, "access-control-request-method", &["POST"]);
        Self { client, tls: tls.then_some(name), method, host, target: target(random), headers }
    }

    /// Returns a header that a trusted proxy has sent.
    pub(super) fn reported(&self, header: &str) -> Option<&str> {
        let found = self.headers.iter().find(|(name, _)| *name == header);
        found.filter(|_| self.client == TRUSTED_PROXY).map(|(_, value)| *value)
    }

    pub(super) fn path(&self) -> &str {
        self.target.split('?').next().unwrap()
    }

    /// Returns the request as it is sent.
    pub(super) fn head(&self) -> String {
        let lines = self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n"));
        let Self { method, target, host, .. } = self;
        format!("{method} {target} HTTP/1.1\r\nhost: {host}\r\n{}\r\n", lines.collect::<String>())
    }
}

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let to = self.tls.map_or("port 80".to_owned(), |name| format!("port 443 of {name}"));
        write!(f, "from {} to {to}: {}", self.client, self.head().trim_end().replace("\r\n", " | "))
    }
}

fn target(random: &mut Random) -> String {
    let path = random.pick(PATHS);
    let path = match random.below(20) {
        0 => format!("{}{path}", random.pick(PATH_STARTS)),
        1..=3 => format!("{path}{}", random.pick(PATH_ENDS)),
        4 => path.to_uppercase(),
        5 => {
            let (from, to) = random.pick(&[("a", "%61"), ("i", "%69"), ("@", "%40"), (".", "%2e")]);
            path.replacen(from, to, 1)
        }
        _ => path.to_owned(),
    };
    if random.percent(25) { format!("{path}?{}", random.pick(QUERIES)) } else { path }
}
