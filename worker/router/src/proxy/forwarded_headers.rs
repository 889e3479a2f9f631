//! Sets the `X-Forwarded-*` headers that identify the client, taking trusted proxies into account.

use crate::filter::{join_values, upgrade};
use crate::proxy::client_connection::Client;
use crate::proxy::request_context::RequestContext;
use crate::proxy::validation::is_websocket;
use http::header::FORWARDED;
use http::{HeaderMap, HeaderName, HeaderValue};
use ipnet::IpNet;
use std::net::{IpAddr, SocketAddr};
use weft_routes::{Dialect, Scheme};

static FOR: HeaderName = HeaderName::from_static("x-forwarded-for");
static PROTO: HeaderName = HeaderName::from_static("x-forwarded-proto");
static FORWARDED_HOST: HeaderName = HeaderName::from_static("x-forwarded-host");
static PORT: HeaderName = HeaderName::from_static("x-forwarded-port");
static SERVER: HeaderName = HeaderName::from_static("x-forwarded-server");
static REAL_IP: HeaderName = HeaderName::from_static("x-real-ip");

/// Where a request comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The client's address.
    pub(crate) client: IpAddr,
    /// The scheme that the client used, to this router or to a trusted proxy.
    pub(crate) scheme: Scheme,
    /// True if the request came from a trusted proxy.
    pub(crate) trusted: bool,
    /// True if the headers get the values that Traefik would give them.
    like_traefik: bool,
    /// True if the scheme is written as `ws` or `wss`.
    websocket: bool,
}

impl Origin {
    /// Determines the origin of a request.
    pub(crate) fn of(peer: IpAddr, tls: bool, headers: &HeaderMap, trusted: &[IpNet]) -> Self {
        let is_trusted = |addr: IpAddr| trusted.iter().any(|network| network.contains(&addr));
        let scheme = if tls { Scheme::Https } else { Scheme::Http };
        let direct =
            Self { client: peer, scheme, trusted: false, like_traefik: false, websocket: false };
        if !is_trusted(peer) {
            return direct;
        }
        let names = headers
            .get_all(&FOR)
            .iter()
            .rev()
            .flat_map(|line| line.to_str().unwrap_or_default().rsplit(','));
        let mut client = peer;
        // Use the last address that is not a trusted proxy. Anything before it could be forged.
        for addr in names.map_while(parse) {
            client = addr;
            if !is_trusted(addr) {
                break;
            }
        }
        let scheme = match headers.get(&PROTO).map(HeaderValue::as_bytes) {
            Some(proto) if proto.eq_ignore_ascii_case(b"https") => Scheme::Https,
            Some(proto) if proto.eq_ignore_ascii_case(b"http") => Scheme::Http,
            Some(b"wss") => Scheme::Https,
            Some(b"ws") => Scheme::Http,
            Some(_) | None => scheme,
        };
        Self { client, scheme, trusted: true, ..direct }
    }

    /// Returns the origin as the request's route tells it to the task.
    pub(crate) fn as_told_by(self, context: &RequestContext) -> Self {
        let dialect = context.backend.as_ref().map(|backend| backend.dialect);
        let like_traefik = dialect == Some(Dialect::Traefik);
        let head = &context.head;
        let upgrades =
            || upgrade(head).is_some_and(|to| to.as_bytes().eq_ignore_ascii_case(b"websocket"));
        Self { like_traefik, websocket: like_traefik && (is_websocket(head) || upgrades()), ..self }
    }

    /// Returns true for client headers that are not forwarded unchanged: those that the router
    /// sets, and lookalikes. Only a trusted proxy may send further details about the origin.
    pub(crate) fn strips(&self, name: &HeaderName) -> bool {
        let name = name.as_str();
        match name.strip_prefix("x-forwarded-") {
            Some("for" | "proto" | "host" | "port") => true,
            Some("server") => self.like_traefik || !self.trusted,
            Some("prefix" | "uri" | "method" | "ssl" | "scheme") => !self.trusted,
            Some("tls-client-cert" | "tls-client-cert-info") => !self.trusted,
            _ => matches!(name, "forwarded" | "x-real-ip" | "x-request-id") || is_alias(name),
        }
    }

    /// Writes the forwarding headers. Values from a trusted proxy are kept and extended; all others
    /// are replaced.
    pub(crate) fn write_headers(
        &self,
        original: &HeaderMap,
        host: Option<&HeaderValue>,
        client: &Client,
        mut put: impl FnMut(&HeaderName, &HeaderValue),
    ) {
        static HTTP: HeaderValue = HeaderValue::from_static("http");
        static HTTPS: HeaderValue = HeaderValue::from_static("https");
        static WS: HeaderValue = HeaderValue::from_static("ws");
        static WSS: HeaderValue = HeaderValue::from_static("wss");
        let proto = match (self.scheme, self.websocket) {
            (Scheme::Http, false) => &HTTP,
            (Scheme::Https, false) => &HTTPS,
            (Scheme::Http, true) => &WS,
            (Scheme::Https, true) => &WSS,
        };
        let port = self.port(host, client);
        let mut put = |name: &HeaderName, value: Option<&HeaderValue>| {
            if let Some(value) = value {
                put(name, value);
            }
        };
        let trusted_values = |name: &HeaderName, last: Option<&HeaderValue>| {
            let before = original.get_all(name).iter().filter(|_| self.trusted);
            join_values(before.chain(last), ", ")
        };
        let addr = Some(&client.addr_header);
        if self.trusted {
            let real = match self.like_traefik {
                true => trusted_values(&REAL_IP, None).or_else(|| addr.cloned()),
                false => HeaderValue::try_from(self.client.to_string()).ok(),
            };
            put(&FOR, trusted_values(&FOR, addr).as_ref());
            put(&REAL_IP, real.as_ref());
            for (name, own) in
                [(&PROTO, Some(proto)), (&FORWARDED_HOST, host), (&PORT, Some(&port))]
            {
                put(name, trusted_values(name, None).as_ref().or(own));
            }
        } else {
            put(&FOR, addr);
            put(&REAL_IP, addr);
            put(&PROTO, Some(proto));
            put(&FORWARDED_HOST, host);
            put(&PORT, Some(&port));
        }
        put(&SERVER, client.worker.host_name.as_ref().filter(|_| self.like_traefik));
        if original.contains_key(FORWARDED) {
            let element = HeaderValue::try_from(forwarded(client.addr, proto, host)).ok();
            put(&FORWARDED, trusted_values(&FORWARDED, element.as_ref()).as_ref());
        }
    }

    /// Returns the port that the client addressed: that of the host, or the scheme's default.
    fn port(&self, host: Option<&HeaderValue>, client: &Client) -> HeaderValue {
        let host = host.map_or(&[][..], HeaderValue::as_bytes);
        let digits = host.iter().rev().take_while(|byte| byte.is_ascii_digit()).count();
        let (name, port) = host.split_at(host.len() - digits);
        if port.is_empty() || !name.ends_with(b":") {
            let secure = self.scheme == Scheme::Https || client.tls();
            return HeaderValue::from_static(if secure { "443" } else { "80" });
        }
        let mut last = client.worker.last_port.borrow_mut();
        if last.as_bytes() != port
            && let Ok(port) = HeaderValue::from_bytes(port)
        {
            *last = port;
        }
        last.clone()
    }
}

/// An element of the `Forwarded` header (RFC 7239).
fn forwarded(client: IpAddr, proto: &HeaderValue, host: Option<&HeaderValue>) -> String {
    let client = match client {
        IpAddr::V4(addr) => addr.to_string(),
        IpAddr::V6(addr) => format!("\"[{addr}]\""),
    };
    let proto = proto.to_str().unwrap_or_default();
    let host = host.and_then(|host| host.to_str().ok()).unwrap_or_default();
    format!("for={client};proto={proto};host=\"{host}\"")
}

/// Parses an address as proxies write it. Some include the port.
fn parse(text: &str) -> Option<IpAddr> {
    let text = text.trim();
    let bare = text.trim_start_matches('[').trim_end_matches(']');
    let addr = bare.parse().ok();
    let addr = addr.or_else(|| text.parse().ok().map(|addr: SocketAddr| addr.ip()));
    addr.map(|addr| addr.to_canonical())
}

/// Returns true for names that a client could use to spoof one of these headers. Many applications
/// (CGI, WSGI, PHP) cannot distinguish `X_Real_IP` from `X-Real-IP`.
fn is_alias(name: &str) -> bool {
    name.starts_with('x') && name.contains('_') && {
        let meant = name.replace('_', "-");
        meant.starts_with("x-forwarded-") || meant == "x-real-ip" || meant == "x-request-id"
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn origin(peer: &str, chain: &[&str]) -> Origin {
        let mut headers = HeaderMap::new();
        for line in chain {
            headers.append(&FOR, line.parse().unwrap());
        }
        headers.insert(&PROTO, HeaderValue::from_static("https"));
        let trusted = ["10.0.0.0/8".parse().unwrap()];
        Origin::of(peer.parse().unwrap(), false, &headers, &trusted)
    }

    #[test]
    fn forwarded_headers_are_accepted_only_from_trusted_proxies() {
        let direct = origin("192.0.2.1", &["198.51.100.7"]);
        assert_eq!(direct.client.to_string(), "192.0.2.1");
        assert_eq!(direct.scheme, Scheme::Http);
        let proxied = origin("10.0.0.1", &["198.51.100.7"]);
        assert_eq!(proxied.client.to_string(), "198.51.100.7");
        assert_eq!(proxied.scheme, Scheme::Https);
    }

    #[test]
    fn the_client_is_the_last_address_that_is_not_a_trusted_proxy() {
        let client = |chain: &[&str]| origin("10.0.0.1", chain).client.to_string();
        assert_eq!(client(&["1.1.1.1, 198.51.100.7, 10.0.0.9"]), "198.51.100.7");
        assert_eq!(client(&["1.1.1.1", "198.51.100.7:4711"]), "198.51.100.7");
        assert_eq!(client(&["[2001:db8::1]:80"]), "2001:db8::1");
        assert_eq!(client(&["10.0.0.2, 10.0.0.3"]), "10.0.0.2");
        assert_eq!(client(&["1.1.1.1, unknown, 10.0.0.3"]), "10.0.0.3");
        assert_eq!(client(&[]), "10.0.0.1");
    }

    #[test]
    fn names_with_underscores_cannot_spoof_forwarded_headers() {
        let names = ["x_forwarded_for", "x_real-ip", "x_request_id", "my_header"];
        assert_eq!(names.map(is_alias), [true, true, true, false]);
    }
}
