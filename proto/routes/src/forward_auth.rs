//! Defines forward authentication: another server decides whether a request may pass.

use crate::context::Context;
use crate::normalize;
use crate::regexes::Expression;
use crate::route::Scheme;
use http::uri::PathAndQuery;
use http::{HeaderName, HeaderValue, StatusCode, Uri};
use std::ops::RangeInclusive;

/// Settings of forward authentication. A request passes if the server answers with a 2xx status.
/// Any other answer goes to the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardAuth {
    /// The server.
    pub address: AuthAddress,
    /// Verifies the server's certificate against the system's root CAs.
    pub verify: bool,
    /// What the server is told about the request.
    pub forwarded: Forwarded,
    /// The client's headers that the server gets; empty: all.
    pub request_headers: Vec<HeaderName>,
    /// Headers of the answer that replace those of the request.
    pub response_headers: Vec<HeaderName>,
    /// Further such headers, by their names as Go writes them: `X-Auth-User`.
    pub response_header_pattern: Option<Expression>,
    /// Cookies of the answer that are added to the task's response.
    pub cookies: Vec<String>,
    /// Maximum size of the answer's body, in bytes.
    pub max_body: u64,
    /// Leaves a relative `Location` as it is, instead of resolving it against the address.
    pub preserve_location: bool,
    /// Uses the request's method instead of GET.
    pub preserve_method: bool,
    /// Where a client is redirected to if the answer has status 401.
    pub sign_in: Option<HeaderValue>,
    /// A page of the same server that replaces some of its refusals.
    pub sign_in_page: Option<SignInPage>,
}

/// A page that replaces the refusal of an authentication server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SignInPage {
    /// The statuses of the refusals that it replaces.
    pub statuses: Vec<RangeInclusive<StatusCode>>,
    /// Its path and query, in which `{url}`, `{status}` and `{originalStatus}` are replaced.
    pub query: String,
    /// The status that the client gets instead of that of the refusal.
    pub rewrites: Vec<(RangeInclusive<StatusCode>, StatusCode)>,
}

/// Where the `X-Forwarded-*` headers for an authentication server come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Forwarded {
    /// Client and scheme are those that a trusted proxy reports. The rest is from the request.
    Origin,
    /// Client and scheme are those of the connection: no `trustForwardHeader`.
    Connection,
    /// The same, and all other such headers are removed: `trustForwardHeader=false`.
    ConnectionOnly,
    /// Those of a trusted proxy and of earlier steps are kept: `trustForwardHeader=true`.
    Trusted,
}

/// The URL of an authentication server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AuthAddress {
    /// HTTP or HTTPS.
    pub scheme: Scheme,
    /// Host name or address, in lowercase and without brackets.
    pub host: String,
    /// Port.
    pub port: u16,
    /// Host and port as written, for the `Host` header.
    pub authority: HeaderValue,
    /// Path and query.
    pub target: PathAndQuery,
    /// The ID of the service that the host name stands for; `None`: the node resolves the name.
    pub service: Option<String>,
}

impl ForwardAuth {
    /// Default size limit for the body of an answer, in bytes: what authentik's manual sets.
    pub(crate) const DEFAULT_MAX_BODY: u64 = 4 << 20;
    /// Highest size limit, in bytes. The router holds the whole body in memory.
    pub(crate) const MAX_BODY: u64 = 16 << 20;

    /// Asks a server, and passes on nothing of its answer.
    pub(crate) fn at(address: AuthAddress) -> Self {
        Self {
            address,
            verify: true,
            forwarded: Forwarded::Origin,
            request_headers: Vec::new(),
            response_headers: Vec::new(),
            response_header_pattern: None,
            cookies: Vec::new(),
            max_body: Self::DEFAULT_MAX_BODY,
            preserve_location: false,
            preserve_method: false,
            sign_in: None,
            sign_in_page: None,
        }
    }
}

impl AuthAddress {
    /// Parses a URL. The error states what is expected.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let expected = || "expected a URL, as in http://auth:9091/verify".to_owned();
        let uri: Uri = text.parse().map_err(|_| expected())?;
        let (scheme, default_port) = match uri.scheme_str() {
            Some("http") => (Scheme::Http, 80),
            Some("https") => (Scheme::Https, 443),
            Some(_) | None => return Err(expected()),
        };
        let authority = uri.authority().ok_or_else(expected)?.as_str();
        if authority.contains('@') {
            return Err("expected a URL without user and password".to_owned());
        }
        let host = normalize::host(authority).map_err(|refusal| refusal.to_string())?;
        let port = uri.port_u16().unwrap_or(default_port);
        if host.is_empty() || port == 0 {
            return Err(expected());
        }
        let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
        Ok(Self {
            scheme,
            host: host.trim_matches(['[', ']']).to_owned(),
            port,
            authority: authority.parse().map_err(|_| expected())?,
            target: format!("{}{query}", uri.path()).parse().map_err(|_| expected())?,
            service: None,
        })
    }

    /// Finds the service that the address names, or checks that a node may call the address.
    pub(crate) fn resolve(self, context: &Context) -> Result<Self, String> {
        let host = &self.host;
        let service = context.services.get(host).cloned();
        let is_bare = !host.contains(['.', ':']) && host != "localhost";
        match service {
            Some(_) => Ok(Self { service, ..self }),
            None if is_bare => Err(format!(
                "there is no service {host} that this one may call: deploy it, or write the \
                 server's full host name"
            )),
            // The call would come from the node, and reach what tasks cannot.
            None if context.owner.confined => Err(format!(
                "{host} is no service, and a user who is limited to a stack cannot make nodes \
                 call other addresses: name a service"
            )),
            None => Ok(self),
        }
    }
}
