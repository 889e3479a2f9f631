//! Defines a route: which requests it takes, and what happens to them.

use ipnet::IpNet;
use std::collections::BTreeSet;
use std::time::Duration;

/// A rule that takes requests, and sends them to the tasks of its service or answers them itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// Its name among the routes of its service; empty for the only one.
    pub name: String,
    /// The labels that it was written in.
    pub dialect: Dialect,
    /// The service cluster that serves it; `None`: the nodes without one.
    pub service_cluster: Option<String>,
    /// The requests that it takes.
    pub matches: Matches,
    /// Takes part in HTTPS; `None`: plain HTTP only.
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
    /// What the keys of its labels begin with.
    pub fn prefix(self) -> &'static str {
        match self {
            Self::Weft => "weft.http.",
            Self::Interlock => "com.docker.lb.",
            Self::RoutingMesh => "com.docker.ucp.mesh.http.",
            Self::DockerFlow => "com.df.",
            Self::Traefik => "traefik.",
        }
    }

    /// A label that cannot be honoured refuses the service. Not so where the proxy that the labels are
    /// meant for may run in the cluster itself.
    pub fn refuses(self) -> bool {
        match self {
            Self::Weft | Self::Interlock | Self::RoutingMesh => true,
            Self::DockerFlow | Self::Traefik => false,
        }
    }
}

/// Conditions for a request. All kinds that are given must hold, and one entry of each.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Matches {
    /// Host names; empty: those that no other route names (default backend).
    pub hosts: Vec<HostPattern>,
    /// Paths; empty: all.
    pub paths: Vec<PathPattern>,
    /// Paths that it leaves to others.
    pub except_paths: Vec<PathPattern>,
    /// Methods, in capitals; empty: all.
    pub methods: BTreeSet<String>,
    /// Headers that must all be there.
    pub headers: Vec<HeaderPattern>,
    /// Cookies that must all be there, with their values.
    pub cookies: Vec<(String, String)>,
    /// Networks that the client must be in; empty: all.
    pub clients: Vec<IpNet>,
    /// The port that the request must have come to; `None`: both.
    pub scheme: Option<Scheme>,
    /// Decides before the length of the path does; the highest wins.
    pub priority: i32,
}

/// The port that a request comes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scheme {
    /// Plain HTTP.
    Http,
    /// HTTPS.
    Https,
}

impl Scheme {
    /// The other one.
    pub fn other(self) -> Self {
        match self {
            Self::Http => Self::Https,
            Self::Https => Self::Http,
        }
    }
}

/// A pattern for host names, in lower case, without a port or a final dot.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum HostPattern {
    /// One name.
    Exact(String),
    /// All names that end with this, which begins with a dot: `.example.com` for `*.example.com`.
    Suffix(String),
    /// All names that begin with this, which ends with a dot: `shop.` for `shop.*`.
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

/// A pattern for paths, normalized as those of requests are.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PathPattern {
    /// One path.
    Exact(String),
    /// This path and those below it: `/app` takes `/app` and `/app/x`, and not `/apple`.
    Prefix(String),
    /// All paths that begin with this text, as proxies without a sense of segments take it.
    Text(String),
    /// All paths that end with this text.
    Suffix(String),
}

/// A condition for one header.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HeaderPattern {
    /// Name, in lower case.
    pub name: String,
    /// Value, or a part of it; `None`: any.
    pub value: Option<String>,
    /// The value is a part of the header's, without regard to case.
    pub part: bool,
}

/// HTTPS of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tls {
    /// Where its certificate comes from.
    pub certificate: Certificate,
    /// Redirects plain HTTP to HTTPS, with this status.
    pub redirect: Option<u16>,
}

/// The certificate of a route's host names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Certificate {
    /// In secrets, by name.
    Secret {
        /// Certificate chain, with the key if that has no secret of its own. PEM.
        certificate: String,
        /// Private key, PEM.
        key: Option<String>,
    },
    /// Ordered by the cluster (ACME).
    Automatic,
    /// That of another route with the same host name.
    OfHost,
}

/// What happens to the requests of a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// They go to the service's tasks.
    Forward(Box<Forward>),
    /// The router answers with another address.
    Redirect(Redirect),
    /// Whole TLS connections go to the tasks, chosen by the server name in their first message. Paths,
    /// headers and the like do not count.
    Passthrough(Passthrough),
    /// The router refuses them with this status.
    Deny(u16),
}

/// A redirect to another address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Redirect {
    /// Status: 301, 302, 303, 307 or 308.
    pub status: u16,
    /// Scheme of the new address; `None`: the same.
    pub scheme: Option<Scheme>,
    /// Host of the new address, with a port if it has one; `None`: the same.
    pub host: Option<String>,
    /// Path of the new address; `None`: the same path and query.
    pub path: Option<String>,
}

/// How TLS connections reach the tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Passthrough {
    /// Port of the tasks.
    pub port: u16,
    /// How tasks are chosen.
    pub balance: Balance,
    /// Begins with a PROXY protocol header of this version.
    pub proxy_protocol: Option<ProxyVersion>,
}

/// Version of the PROXY protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProxyVersion {
    /// Text.
    V1,
    /// Binary.
    V2,
}

/// How requests reach the tasks, and what is changed on the way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forward {
    /// Port of the tasks.
    pub port: u16,
    /// Protocol of the tasks.
    pub protocol: Protocol,
    /// How tasks are chosen.
    pub balance: Balance,
    /// Share of the requests among services with the same conditions (canary). `None`: as many as the
    /// service has tasks.
    pub weight: Option<u32>,
    /// One share for each service instead of one for each task (VIP mode).
    pub per_service: bool,
    /// Paths where a connection may be upgraded (websockets); `None`: all.
    pub upgrades: Option<Vec<PathPattern>>,
    /// Changes of the path, in order.
    pub rewrites: Vec<Rewrite>,
    /// Host header for the tasks; `None`: that of the client.
    pub host: Option<String>,
    /// Changes of the request's headers, in order.
    pub request_headers: Vec<HeaderChange>,
    /// Changes of the response's headers, in order.
    pub response_headers: Vec<HeaderChange>,
    /// Users who may call; `None`: everybody.
    pub users: Option<Users>,
    /// Limit for each client; `None`: none.
    pub rate_limit: Option<RateLimit>,
    /// Compresses responses for clients that ask for it.
    pub compress: bool,
    /// Largest body of a request, in bytes; `None`: any.
    pub max_body: Option<u64>,
    /// Time limits.
    pub timeouts: Timeouts,
    /// Begins connections with a PROXY protocol header of this version.
    pub proxy_protocol: Option<ProxyVersion>,
}

impl Forward {
    /// Sends requests to a port of the tasks, and changes nothing.
    pub fn to(port: u16) -> Self {
        Self {
            port,
            protocol: Protocol::Http,
            balance: Balance::LeastRequests,
            weight: None,
            per_service: false,
            upgrades: None,
            rewrites: Vec::new(),
            host: None,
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
        /// Checks the certificate of the tasks against the system's roots.
        verify: bool,
    },
}

/// How a task is chosen for a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Balance {
    /// The one with fewer open requests, of two by chance.
    LeastRequests,
    /// In turn.
    RoundRobin,
    /// By the client's address.
    ClientAddress,
    /// By the value of a cookie that the application sets: equal values, the same task.
    ApplicationCookie(String),
    /// By a cookie that the router sets.
    RouterCookie(StickyCookie),
}

/// The cookie that keeps a client with its task.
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

/// A change of the path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rewrite {
    /// Removes the first of these prefixes that is there; what is left begins with `/`.
    StripPrefix(Vec<String>),
    /// Puts a prefix before it.
    AddPrefix(String),
    /// Replaces it.
    Replace(String),
    /// Replaces the first occurrence of a text.
    ReplaceText {
        /// The text.
        from: String,
        /// Its replacement.
        to: String,
    },
}

/// A change of a header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeaderChange {
    /// Replaces it, or adds it.
    Set(String, String),
    /// Adds a line.
    Add(String, String),
    /// Removes it.
    Remove(String),
}

/// Users who may call (basic authentication).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Users {
    /// Name that browsers show.
    pub realm: String,
    /// Names with their passwords, as in files of `htpasswd`: `name:hash`, or `name:password` if
    /// `plain`.
    pub entries: Vec<String>,
    /// Secret with further entries, one a line or with commas between them; `None`: none.
    pub secret: Option<String>,
    /// Passwords are not hashed.
    pub plain: bool,
}

/// Limit of requests for each client address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RateLimit {
    /// Requests in one period, on average.
    pub average: u32,
    /// The period.
    pub period: Duration,
    /// Requests that may come at once.
    pub burst: u32,
}

/// Time limits of a route.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// For the connection to a task.
    pub connect: Duration,
    /// From the end of the request to the headers of the response.
    pub response: Duration,
    /// Without a byte in either direction, on upgraded connections and in bodies.
    pub idle: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(3),
            response: Duration::from_secs(60),
            idle: Duration::from_secs(3600),
        }
    }
}
