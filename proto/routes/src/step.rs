//! Defines the steps that a request passes between its route and a task: Traefik's middlewares.

use crate::forward_auth::ForwardAuth;
use crate::regexes::Expression;
use crate::route::{Action, HeaderChange, RateLimit, Redirect, Route, Scheme, Users};
use crate::substitution::Substitution;
use http::{HeaderName, HeaderValue, StatusCode};
use ipnet::IpNet;

/// Changes a request, or answers it. A step sees the changes of the steps before it, and its
/// changes to the response also apply to the answers of the steps after it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Changes the path.
    Path(PathChange),
    /// Changes headers.
    Headers {
        /// Changes to the request, in order.
        request: Vec<HeaderChange>,
        /// Changes to the response, in order.
        response: Vec<HeaderChange>,
    },
    /// Answers preflight requests, and adds CORS headers to other responses.
    Cors(Box<Cors>),
    /// Redirects a request if that changes its URL.
    Redirect(UrlRedirect),
    /// Refuses clients outside these networks.
    AllowClients(AllowList),
    /// Refuses requests for other hosts.
    AllowHosts {
        /// Host names, with the port if requests have one.
        hosts: Vec<String>,
        /// Headers that take precedence over `Host`.
        headers: Vec<HeaderName>,
    },
    /// Requires a password.
    BasicAuth(BasicAuth),
    /// Asks another server whether the request may pass.
    ForwardAuth(Box<ForwardAuth>),
    /// Limits the request rate of each source.
    RateLimit(RateLimit, Source),
    /// Limits the concurrent requests of each source.
    InFlightLimit(u32, Source),
    /// Limits the size of response bodies, in bytes.
    MaxResponseBody(u64),
    /// Compresses responses for clients that accept it.
    Compress(Compression),
    /// Refuses all requests.
    Deny(StatusCode),
}

/// A change to the path. Prefixes are compared as text, without regard to segments and escapes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PathChange {
    /// Removes the first of these prefixes that matches, and names it in `X-Forwarded-Prefix`.
    StripPrefix(Vec<String>),
    /// The same with regular expressions.
    StripPattern(Vec<Expression>),
    /// Prepends a prefix.
    AddPrefix(String),
    /// Replaces the whole path, and names the old one in `X-Replaced-Path`.
    Replace(String),
    /// The same for the parts that a regular expression matches.
    Substitute(Substitution),
}

/// Settings of cross-origin resource sharing (CORS).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cors {
    /// Allowed origins, or `*`.
    pub origins: Vec<HeaderValue>,
    /// Further allowed origins.
    pub origin_patterns: Vec<Expression>,
    /// Allows requests with credentials.
    pub credentials: bool,
    /// Value of `Access-Control-Allow-Headers`.
    pub headers: Option<HeaderValue>,
    /// Value of `Access-Control-Allow-Methods`.
    pub methods: Option<HeaderValue>,
    /// Value of `Access-Control-Expose-Headers`.
    pub exposed: Option<HeaderValue>,
    /// How long browsers may cache the answer to a preflight request, in seconds.
    pub max_age: i64,
    /// Adds `Origin` to `Vary`.
    pub vary: bool,
}

/// A redirect that is computed from the URL of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlRedirect {
    /// How the URL changes.
    pub change: UrlChange,
    /// Status for GET requests.
    pub get_status: StatusCode,
    /// Status for other requests, which preserves their method.
    pub status: StatusCode,
}

/// A change to a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UrlChange {
    /// Replaces scheme and port; `None`: the scheme's default port.
    Scheme(Scheme, Option<u16>),
    /// Replaces plain HTTP by HTTPS on its default port, and leaves HTTPS on any port.
    Secure,
    /// Replaces the parts that a regular expression matches.
    Substitute(Substitution),
}

/// The clients that may use a route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AllowList {
    /// Their networks.
    pub networks: Vec<IpNet>,
    /// Where their address is found.
    pub address: ClientAddress,
    /// Status for all other clients.
    pub status: StatusCode,
}

/// Where the address of a client is found. Only a trusted proxy can send `X-Forwarded-For`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientAddress {
    /// The connection's peer, or the client that a trusted proxy reports.
    Origin,
    /// The connection's peer, even if that is a trusted proxy.
    Peer,
    /// This entry of `X-Forwarded-For`, counted from 1 at its end.
    Depth(usize),
    /// The last entry of `X-Forwarded-For` outside these networks.
    Excluding(Vec<IpNet>),
}

/// What requests have in common that count against the same limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// The client's address.
    Client(ClientAddress),
    /// The value of a header.
    Header(HeaderName),
    /// The host name.
    Host,
}

/// Settings of basic authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BasicAuth {
    /// Allowed users.
    pub users: Users,
    /// The header that passes the user's name on.
    pub user_header: Option<HeaderName>,
    /// Removes the `Authorization` header.
    pub remove_header: bool,
}

/// Which responses are compressed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Compression {
    /// Media types to compress, in lowercase; empty: all kinds of text.
    pub included: Vec<String>,
    /// Media types not to compress, in lowercase.
    pub excluded: Vec<String>,
    /// Minimum size of a body, in bytes; `None`: the router's default.
    pub min_size: Option<u64>,
}

impl UrlRedirect {
    /// Creates a redirect with the statuses that Traefik uses.
    pub(crate) fn new(change: UrlChange, permanent: bool) -> Self {
        let (get_status, status) = match permanent {
            true => (StatusCode::MOVED_PERMANENTLY, StatusCode::PERMANENT_REDIRECT),
            false => (StatusCode::FOUND, StatusCode::TEMPORARY_REDIRECT),
        };
        Self { change, get_status, status }
    }
}

impl Route {
    /// Returns the port of the tasks; `None` if the route answers all requests itself.
    pub fn port(&self) -> Option<u16> {
        match &self.action {
            Action::Forward(_) if self.scheme_redirect().is_some() => None,
            Action::Forward(forward) => Some(forward.port).filter(|port| *port != 0),
            Action::Passthrough(passthrough) => Some(passthrough.port),
            Action::Redirect(_) | Action::Deny(_) | Action::Refuse(_) => None,
        }
    }

    /// Returns the redirect of a route whose first step leads to a scheme that it does not serve.
    /// Only requests from a trusted proxy that reports this scheme get past it.
    pub(crate) fn scheme_redirect(&self) -> Option<Redirect> {
        let Action::Forward(forward) = &self.action else {
            return None;
        };
        let Some(Step::Redirect(UrlRedirect { change: UrlChange::Scheme(to, _), status, .. })) =
            forward.steps.first()
        else {
            return None;
        };
        let status = status.as_u16();
        (!self.serves(*to)).then_some(Redirect {
            status,
            scheme: Some(*to),
            host: None,
            path: None,
        })
    }
}

impl Step {
    /// Checks whether it admits only some clients.
    pub fn checks_clients(&self) -> bool {
        matches!(
            self,
            Self::AllowClients(_)
                | Self::AllowHosts { .. }
                | Self::BasicAuth(_)
                | Self::ForwardAuth(_)
        )
    }

    /// Describes the step in a route's line; `None` if it is not worth a mention.
    pub(crate) fn note(&self) -> Option<String> {
        Some(match self {
            Self::Path(_) => "path rewritten".to_owned(),
            Self::BasicAuth(_) => "with password".to_owned(),
            Self::RateLimit(..) => "rate limited".to_owned(),
            Self::ForwardAuth(auth) => format!("authenticated by {}", auth.address.host),
            // It repeats a list for the client.
            Self::AllowClients(AllowList { address: ClientAddress::Peer, .. }) => return None,
            Self::AllowClients(list) => {
                let networks: Vec<String> = list.networks.iter().map(IpNet::to_string).collect();
                format!("only from {}", networks.join(" or "))
            }
            Self::Redirect(redirect) => match &redirect.change {
                UrlChange::Scheme(Scheme::Https, _) | UrlChange::Secure => {
                    "only by HTTPS".to_owned()
                }
                UrlChange::Scheme(Scheme::Http, _) => "only by HTTP".to_owned(),
                UrlChange::Substitute(change) => format!("redirect of {change}"),
            },
            Self::Deny(status) => format!("otherwise refused with status {}", status.as_u16()),
            Self::Headers { .. }
            | Self::Cors(_)
            | Self::AllowHosts { .. }
            | Self::InFlightLimit(..)
            | Self::MaxResponseBody(_)
            | Self::Compress(_) => return None,
        })
    }
}
