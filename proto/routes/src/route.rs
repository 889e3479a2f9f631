//! Defines a route: which requests it matches, and how it handles them.

use crate::condition::Condition;
use crate::context::Owner;
use crate::https::DefaultCertificate;
use crate::step::Step;
use crate::traefik_priority::Rank;
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::time::Duration;

/// Matches requests, and forwards them to its service's tasks or responds to them directly.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// Its name among the routes of its service; empty for the only one.
    pub name: String,
    /// The label dialect that it was defined in.
    pub dialect: Dialect,
    /// The service cluster that serves it; `None`: the nodes without one.
    pub service_cluster: Option<String>,
    /// Whose route it is.
    pub owner: Owner,
    /// The requests that it matches.
    pub matches: Matches,
    /// HTTPS settings; `None`: plain HTTP only.
    pub tls: Option<Tls>,
    /// What happens to the requests.
    pub action: Action,
}

/// A family of labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Dialect {
    /// `weft.http.*`.
    Weft,
    /// `com.docker.lb.*` of Interlock.
    Interlock,
    /// `com.docker.ucp.mesh.http*` of the HTTP routing mesh (HRM).
    RoutingMesh,
    /// `com.df.*` of Docker Flow Proxy.
    DockerFlow,
    /// `traefik.*`.
    Traefik,
}

impl Dialect {
    /// Returns the prefix of its label keys.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Weft => "weft.http.",
            Self::Interlock => "com.docker.lb.",
            Self::RoutingMesh => "com.docker.ucp.mesh.http.",
            Self::DockerFlow => "com.df.",
            Self::Traefik => "traefik.",
        }
    }

    /// Whether a service with an unsupported label is rejected. False for proxies that may
    /// themselves run in the cluster.
    pub fn is_strict(self) -> bool {
        match self {
            Self::Weft | Self::Interlock | Self::RoutingMesh => true,
            Self::DockerFlow | Self::Traefik => false,
        }
    }
}

/// Match conditions for a request. Every non-empty field must match; for most lists, one matching
/// entry is enough.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matches {
    /// Host names; empty: those that no other route names (default backend).
    pub hosts: Vec<HostPattern>,
    /// Paths; empty: all.
    pub paths: Vec<PathPattern>,
    /// Paths that are excluded.
    pub except_paths: Vec<PathPattern>,
    /// Methods, in uppercase; empty: all.
    pub methods: BTreeSet<String>,
    /// Headers that must all be present.
    pub headers: Vec<HeaderPattern>,
    /// Cookies that must all be present, with their values.
    pub cookies: Vec<(String, String)>,
    /// Networks that the client must be in; empty: all.
    pub clients: Vec<IpNet>,
    /// The scheme that the request must use; `None`: both.
    pub scheme: Option<Scheme>,
    /// Takes precedence over the length of the path; the highest wins.
    pub priority: i32,
    /// Further conditions that must all be met.
    pub conditions: Vec<Condition>,
    /// Its place among Traefik's routers; `None` for other kinds of routes.
    pub rank: Option<Rank>,
}

/// The scheme of a request, which is given by the port it arrives on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// Plain HTTP.
    Http,
    /// HTTPS.
    Https,
}

impl Scheme {
    /// Returns the other scheme.
    pub fn other(self) -> Self {
        match self {
            Self::Http => Self::Https,
            Self::Https => Self::Http,
        }
    }
}

/// A pattern for host names, in lowercase, without port or trailing dot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostPattern {
    /// One name.
    Exact(String),
    /// All names with this suffix, which starts with a dot: `.example.com` for `*.example.com`.
    Suffix(String),
    /// All names with this prefix, which ends with a dot: `shop.` for `shop.*`.
    Prefix(String),
}

impl HostPattern {
    /// The text of the pattern, without its kind.
    pub fn text(&self) -> &str {
        match self {
            Self::Exact(text) | Self::Suffix(text) | Self::Prefix(text) => text,
        }
    }
}

/// A pattern for paths, normalized like request paths.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PathPattern {
    /// One path.
    Exact(String),
    /// This path and those below it: `/app` matches `/app` and `/app/x`, but not `/apple`.
    Prefix(String),
    /// All paths that start with this string, regardless of segment boundaries, as in some proxies.
    Text(String),
    /// All paths that end with this string.
    Suffix(String),
}

/// A condition for one header.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HeaderPattern {
    /// Name, in lower case.
    pub name: String,
    /// Value or substring; `None`: any.
    pub value: Option<String>,
    /// Matches `value` as a case-insensitive substring.
    pub part: bool,
}

/// HTTPS settings of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    /// Where its certificate comes from.
    pub certificate: Certificate,
    /// Redirects plain HTTP to HTTPS, with this status.
    pub redirect: Option<u16>,
    /// Its labels ask for plain HTTP, even where the host has a certificate.
    pub keeps_http: bool,
}

/// The certificate of a route's host names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Certificate {
    /// In secrets, by name.
    Secret {
        /// Certificate chain in PEM, including the key unless that has its own secret.
        certificate: String,
        /// Private key, PEM.
        key: Option<String>,
    },
    /// Obtained by the cluster through ACME.
    Automatic,
    /// Like `Automatic`, with one certificate for each of these sets of names (`tls.domains`).
    Domains(Vec<BTreeSet<String>>),
    /// The cluster's default, which yields to the certificate of another route of the host.
    Default(DefaultCertificate),
    /// The certificate of another route that fits the host name.
    OfHost,
}

/// What happens to the requests of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Forward them to the service's tasks.
    Forward(Box<Forward>),
    /// Respond with a redirect.
    Redirect(Redirect),
    /// Pass TLS connections through to the tasks, by server name (SNI). If the route has `tls`, the
    /// router decrypts them. Paths, headers and other request conditions do not apply.
    Passthrough(Passthrough),
    /// Deny them with this status.
    Deny(u16),
    /// Refuse them, because the route's labels cannot be honored.
    Refuse(Refusal),
}

/// Stands in for a route that cannot be served, so that no weaker route gets its requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// What is wrong with the labels. For the cluster's users, not for clients.
    pub reason: String,
    /// It stands in for TLS passthrough, and refuses connections rather than requests.
    pub connections: bool,
}

impl Refusal {
    /// The status of its responses.
    pub const STATUS: u16 = 503;
}

/// A redirect to another URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// Status: 301, 302, 303, 307 or 308.
    pub status: u16,
    /// Scheme of the target; `None`: unchanged.
    pub scheme: Option<Scheme>,
    /// Host of the target, with an optional port; `None`: unchanged.
    pub host: Option<String>,
    /// Path of the target; `None`: the request's path and query.
    pub path: Option<String>,
}

/// Settings of TLS passthrough.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passthrough {
    /// Port of the tasks.
    pub port: u16,
    /// Load balancing algorithm.
    pub balance: Balance,
    /// Starts connections with a PROXY protocol header of this version.
    pub proxy_protocol: Option<ProxyVersion>,
    /// Timeout for inactivity in both directions.
    pub idle: Duration,
}

/// Version of the PROXY protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyVersion {
    /// Text.
    V1,
    /// Binary.
    V2,
}

/// How requests are forwarded to the tasks, and how they are modified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forward {
    /// Port of the tasks.
    pub port: u16,
    /// Protocol of the tasks.
    pub protocol: Protocol,
    /// Load balancing algorithm.
    pub balance: Balance,
    /// Share of the requests among services with the same conditions (canary). `None`: the
    /// service's number of tasks.
    pub weight: Option<u32>,
    /// One share for each service instead of one for each task (VIP mode).
    pub per_service: bool,
    /// Paths where a connection may be upgraded (websockets); `None`: all.
    pub upgrades: Option<Vec<PathPattern>>,
    /// Steps, in order. They come after `rate_limit`, and before all other settings.
    pub steps: Vec<Step>,
    /// Path rewrites, in order.
    pub rewrites: Vec<Rewrite>,
    /// Host header for the tasks; `None`: the client's.
    pub host: Option<String>,
    /// Makes the task's address and port the Host header.
    pub task_as_host: bool,
    /// Sends the path exactly as the client did, with its dots and double slashes.
    pub keep_path: bool,
    /// Changes to the request headers, in order.
    pub request_headers: Vec<HeaderChange>,
    /// Changes to the response headers, in order.
    pub response_headers: Vec<HeaderChange>,
    /// Allowed users; `None`: no authentication.
    pub users: Option<Users>,
    /// Rate limit per client; `None`: unlimited.
    pub rate_limit: Option<RateLimit>,
    /// Compresses responses for clients that accept it.
    pub compress: bool,
    /// Maximum size of a request body, in bytes; `None`: unlimited.
    pub max_body: Option<u64>,
    /// Timeouts.
    pub timeouts: Timeouts,
    /// Starts connections with a PROXY protocol header of this version.
    pub proxy_protocol: Option<ProxyVersion>,
}

impl Forward {
    /// Forwards requests unmodified to a port of the tasks.
    pub fn to(port: u16) -> Self {
        Self {
            port,
            protocol: Protocol::Http,
            balance: Balance::LeastRequests,
            weight: None,
            per_service: false,
            upgrades: None,
            steps: Vec::new(),
            rewrites: Vec::new(),
            host: None,
            task_as_host: false,
            keep_path: false,
            request_headers: Vec::new(),
            response_headers: Vec::new(),
            users: None,
            rate_limit: None,
            compress: false,
            max_body: None,
            timeouts: Timeouts::default(),
            proxy_protocol: None,
        }
    }
}

/// Protocol that tasks speak.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// HTTP/1.1.
    Http,
    /// HTTP/2 without TLS, as gRPC servers do.
    Http2,
    /// HTTPS, HTTP/2 if the task offers it.
    Https {
        /// Verifies the tasks' certificates against the system's root CAs.
        verify: bool,
    },
}

/// How a task is chosen for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Balance {
    /// The less busy of two random tasks (power of two choices).
    LeastRequests,
    /// Round robin.
    RoundRobin,
    /// By the client's address.
    ClientAddress,
    /// By the value of a cookie that the application sets: equal values go to the same task.
    ApplicationCookie(String),
    /// By a cookie that the router sets.
    RouterCookie(StickyCookie),
}

/// The cookie that pins a client to a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StickyCookie {
    /// Name.
    pub name: String,
    /// Only for HTTPS.
    pub secure: bool,
    /// Hidden from scripts.
    pub http_only: bool,
    /// `Lax`, `Strict` or `None`.
    pub same_site: Option<String>,
}

/// A path rewrite.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rewrite {
    /// Removes the first of these prefixes that matches; the result starts with `/`.
    StripPrefix(Vec<String>),
    /// Prepends a prefix.
    AddPrefix(String),
    /// Replaces the whole path.
    Replace(String),
    /// Replaces the first occurrence of a string.
    ReplaceText {
        /// The string to find.
        from: String,
        /// Its replacement.
        to: String,
    },
}

/// A change to a header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeaderChange {
    /// Replaces it, or adds it.
    Set(String, String),
    /// Adds a value, keeping existing ones.
    Add(String, String),
    /// Removes it.
    Remove(String),
}

/// The users allowed by basic authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Users {
    /// The realm that browsers show.
    pub realm: String,
    /// Entries in `htpasswd` format: `name:hash`, or `name:password` if `plain`.
    pub entries: Vec<String>,
    /// A secret with further entries, separated by newlines or commas.
    pub secret: Option<String>,
    /// Passwords are not hashed.
    pub plain: bool,
}

/// A request rate limit per client address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimit {
    /// Requests in one period, on average.
    pub average: u32,
    /// The period.
    pub period: Duration,
    /// Maximum burst of requests.
    pub burst: u32,
}

/// Timeouts of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// For connecting to a task.
    pub connect: Duration,
    /// From the end of the request to the headers of the response.
    pub response: Duration,
    /// For inactivity in both directions, on upgraded connections and during bodies.
    pub idle: Duration,
    /// For the client to send more of a request body; `None`: the router's default.
    pub upload: Option<Duration>,
    /// For the client to read more of a response; `None`: the router's default.
    pub download: Option<Duration>,
}

impl Timeouts {
    /// A timeout that is turned off: ten years, which no clock overflows on. TCP keepalive still
    /// closes the connections of peers that are gone.
    pub const OFF: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

    /// Returns those of Traefik's routers. Traefik has no such limits, but a peer that is alive and
    /// silent for a day has forgotten its connection.
    pub fn of_traefik() -> Self {
        let day = Duration::from_secs(24 * 3600);
        Self { response: day, idle: day, download: Some(day), ..Self::default() }
    }
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(3),
            response: Duration::from_secs(60),
            idle: Duration::from_secs(3600),
            upload: None,
            download: None,
        }
    }
}
