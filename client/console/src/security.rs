//! Rejects cross-site requests and DNS rebinding, and sets the security headers.

use crate::error::{ApiError, Result};
use axum::http::{HeaderMap, HeaderValue, Method, header};
use weft_proto::object::UserSession;

/// Content security policy: only the page's own files, with no inline code, other origins or
/// frames.
pub(crate) const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
     connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
     require-trusted-types-for 'script'; trusted-types 'none'";

/// Headers of every response.
const HEADERS: [(&str, &str); 8] = [
    ("content-security-policy", POLICY),
    ("x-frame-options", "DENY"),
    ("x-content-type-options", "nosniff"),
    ("referrer-policy", "no-referrer"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("cache-control", "no-store"),
    ("x-robots-tag", "noindex"),
];

/// Address at which the page is served.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// Accepted values of the `Host` header; `None` behind the router, which has matched it.
    hosts: Option<[String; 2]>,
    cookie: String,
}

impl Site {
    /// A site on the loopback address of the user's machine. The host name is checked, because
    /// another site could rebind its own name to this address and read the responses.
    pub fn loopback(port: u16) -> Self {
        Site {
            hosts: Some(["127.0.0.1", "localhost"].map(|host| format!("{host}:{port}"))),
            // Browsers share cookies between ports.
            cookie: format!("weft-console-{port}"),
        }
    }

    /// A site behind an HTTPS route.
    pub(crate) fn routed() -> Self {
        // The prefix keeps the sites of other subdomains from setting it.
        Site { hosts: None, cookie: "__Host-weft-console".to_owned() }
    }

    /// Checks the address of a request, and its origin if it changes something or opens a WebSocket.
    pub(crate) fn check(&self, method: &Method, headers: &HeaderMap) -> Result<()> {
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let host = text("host").unwrap_or_default();
        let scheme = match &self.hosts {
            Some(hosts) if hosts.iter().any(|known| known == host) => "http",
            Some(hosts) => {
                return Err(ApiError::foreign(format!(
                    "this page is not served as {host:?}: open http://{}, as \"weft console\" printed it",
                    hosts.join(" or http://")
                )));
            }
            None if text("x-forwarded-proto") == Some("https") => "https",
            None => return Err(ApiError::foreign("the console is served only over HTTPS")),
        };
        let only_reads =
            [Method::GET, Method::HEAD].contains(method) && !headers.contains_key(header::UPGRADE);
        if only_reads || text("origin") == Some(&format!("{scheme}://{host}")) {
            return Ok(());
        }
        Err(ApiError::foreign(format!(
            "this request does not come from the console's own page: it is from {}, and was sent to \
             {scheme}://{host}; a proxy must pass on the Host header with its port",
            text("origin").unwrap_or("an unknown address")
        )))
    }

    /// Returns the cookie that signs a browser in, or out if the secret is empty.
    pub(crate) fn cookie(&self, secret: &str) -> String {
        let rest = match (&self.hosts, secret) {
            (Some(_), "") => "; Max-Age=0".to_owned(),
            (Some(_), _) => String::new(),
            (None, "") => "; Secure; Max-Age=0".to_owned(),
            // Phones close their browser whenever they need the memory.
            (None, _) => format!("; Secure; Max-Age={}", UserSession::TTL.as_secs()),
        };
        format!("{}={secret}; Path=/; HttpOnly; SameSite=Strict{rest}", self.cookie)
    }

    /// Finds the session secret in the cookies of a request.
    pub(crate) fn secret<'a>(&self, headers: &'a HeaderMap) -> Option<&'a str> {
        find_cookie(headers, &self.cookie)
    }
}

pub(crate) fn find_cookie<'a>(headers: &'a HeaderMap, name: &str) -> Option<&'a str> {
    headers
        .get_all(header::COOKIE)
        .iter()
        .filter_map(|line| line.to_str().ok())
        .flat_map(|line| line.split("; "))
        .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
}

/// Adds the security headers to a response.
pub(crate) fn add_headers(headers: &mut HeaderMap) {
    for (name, value) in HEADERS {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(pairs: &[(&'static str, &'static str)]) -> HeaderMap {
        let pairs = pairs.iter();
        let pair = |(name, value): &(&'static str, &'static str)| {
            let name = header::HeaderName::from_static(name);
            (name, HeaderValue::from_static(value))
        };
        pairs.map(pair).collect()
    }

    #[test]
    fn only_the_page_itself_may_change_anything() {
        let site = Site::loopback(8090);
        let check = |method, pairs: &[_]| site.check(&method, &headers(pairs)).is_ok();
        let host = ("host", "127.0.0.1:8090");
        assert!(check(Method::GET, &[host]));
        assert!(check(Method::GET, &[("host", "localhost:8090")]));
        assert!(!check(Method::GET, &[("host", "weft.invalid:8090")]));
        assert!(!check(Method::GET, &[("host", "127.0.0.1:80")]));
        assert!(!check(Method::GET, &[]));
        let own = ("origin", "http://127.0.0.1:8090");
        assert!(check(Method::POST, &[host, own]));
        assert!(!check(Method::POST, &[host]), "a page says where it is");
        for other in ["null", "http://127.0.0.1:8091", "https://127.0.0.1:8090"] {
            assert!(!check(Method::POST, &[host, ("origin", other)]), "{other}");
        }
    }

    #[test]
    fn a_shared_console_needs_https_and_obeys_no_other_subdomain() {
        let site = Site::routed();
        let check = |method, pairs: &[_]| site.check(&method, &headers(pairs)).is_ok();
        let (host, https) = (("host", "ops.example.com"), ("x-forwarded-proto", "https"));
        assert!(check(Method::GET, &[host, https]));
        assert!(!check(Method::GET, &[host, ("x-forwarded-proto", "http")]));
        assert!(!check(Method::GET, &[host]));
        for (method, extra) in
            [(Method::POST, ("accept", "*/*")), (Method::GET, ("upgrade", "websocket"))]
        {
            let from = |origin| check(method.clone(), &[host, https, extra, ("origin", origin)]);
            assert!(from("https://ops.example.com"));
            for other in ["https://shop.example.com", "http://ops.example.com", "null"] {
                assert!(!from(other), "{other}");
            }
        }
        let proxied = headers(&[host, https, ("origin", "https://ops.example.com:8443")]);
        let error = site.check(&Method::POST, &proxied).unwrap_err().message;
        assert!(error.contains("com:8443, and was sent to https://ops.example.com;"), "{error}");
        let cookie =
            "__Host-weft-console=abc; Path=/; HttpOnly; SameSite=Strict; Secure; Max-Age=43200";
        assert_eq!(site.cookie("abc"), cookie);
    }

    #[test]
    fn the_session_cookie_is_hidden_from_scripts_other_sites_and_other_ports() {
        let site = Site::loopback(8090);
        let cookie = site.cookie("abc");
        assert_eq!(cookie, "weft-console-8090=abc; Path=/; HttpOnly; SameSite=Strict");
        assert!(site.cookie("").ends_with("; Max-Age=0"));
        let sent = headers(&[("cookie", "a=b; weft-console-8090=abc; c=d")]);
        assert_eq!(site.secret(&sent), Some("abc"));
        assert_eq!(Site::loopback(809).secret(&sent), None);
        assert_eq!(site.secret(&headers(&[])), None);
    }
}
