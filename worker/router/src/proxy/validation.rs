//! Extracts the host and path of a request, and rejects requests that two servers could interpret
//! differently.

use crate::proxy::error::ProxyError;
use crate::repair::Refusal;
use http::header::{HOST, TRANSFER_ENCODING};
use http::request::Parts;
use http::uri::Scheme;
use http::{Method, Uri, Version};
use hyper::ext::Protocol;
use std::borrow::Cow;
use weft_routes::normalize;

/// The normalized host name and path of a request.
#[derive(Debug)]
pub(crate) struct Address<'a> {
    pub(crate) host: Cow<'a, str>,
    pub(crate) path: Cow<'a, str>,
}

impl<'a> Address<'a> {
    /// Validates a request. `server_name` is the SNI of the connection, if it uses TLS.
    pub(crate) fn read(head: &'a Parts, server_name: Option<&str>) -> Result<Self, ProxyError> {
        match head.extensions.get() {
            Some(Refusal::Malformed(why)) => return Err(ProxyError::Malformed(why)),
            Some(Refusal::TooLarge) => return Err(ProxyError::HeadersTooLarge),
            None => {}
        }
        if head.method == Method::TRACE || head.method == Method::CONNECT && !is_websocket(head) {
            return Err(ProxyError::Method);
        }
        check_encoding(head)?;
        let host = normalize::host(host(head)?).map_err(|_| {
            ProxyError::Malformed("The Host header has an invalid host name or port.")
        })?;
        let misdirected = |name: &&str| !name.is_empty() && !name.eq_ignore_ascii_case(&host);
        if server_name.filter(misdirected).is_some() {
            return Err(ProxyError::Misdirected);
        }
        let path = normalize::path(head.uri.path()).map_err(|_| {
            ProxyError::Malformed("The path has an invalid escape, or points outside the root.")
        })?;
        Ok(Self { host, path })
    }
}

/// Returns true for a WebSocket request over HTTP/2 (RFC 8441).
pub(crate) fn is_websocket(head: &Parts) -> bool {
    let protocol = head.extensions.get::<Protocol>();
    head.method == Method::CONNECT && protocol.is_some_and(|name| name.as_str() == "websocket")
}

/// Encodings other than `chunked` would be lost in forwarding, and enable request smuggling.
fn check_encoding(head: &Parts) -> Result<(), ProxyError> {
    let mut encodings = head.headers.get_all(TRANSFER_ENCODING).iter();
    let chunked = encodings
        .next()
        .is_none_or(|encoding| encoding.as_bytes().eq_ignore_ascii_case(b"chunked"));
    if chunked && encodings.next().is_none() {
        Ok(())
    } else {
        Err(ProxyError::Malformed("The only supported Transfer-Encoding is a single chunked."))
    }
}

/// Returns the host as sent by the client.
fn host(head: &Parts) -> Result<&str, ProxyError> {
    let mut headers = head.headers.get_all(HOST).iter();
    let header = headers.next();
    if headers.next().is_some() {
        return Err(ProxyError::Malformed("There is more than one Host header."));
    }
    let header = header
        .map(|host| host.to_str())
        .transpose()
        .map_err(|_| ProxyError::Malformed("The Host header is not a valid host name."))?;
    match (head.uri.authority(), header) {
        (Some(target), Some(header)) if !is_same_host(target.as_str(), header, &head.uri) => {
            Err(ProxyError::Malformed(
                "The request target and the Host header specify different hosts.",
            ))
        }
        (Some(target), _) => Ok(target.as_str()),
        (None, Some(header)) => Ok(header),
        // Sent by old clients and by load balancer health checks.
        (None, None) if head.version == Version::HTTP_10 => Ok(""),
        (None, None) => Err(ProxyError::Malformed("There is no Host header.")),
    }
}

/// Checks whether two texts mean the same name and port (RFC 9110, 4.2.3).
fn is_same_host(target: &str, header: &str, uri: &Uri) -> bool {
    if target.eq_ignore_ascii_case(header) {
        return true;
    }
    let default_port = if uri.scheme() == Some(&Scheme::HTTPS) { 443 } else { 80 };
    let port = |host: &str| {
        // The last colon of `[::1]` is not followed by a number.
        let stated = host.rsplit_once(':').and_then(|(_, port)| port.parse::<u16>().ok());
        stated.unwrap_or(default_port)
    };
    let name = normalize::host(target);
    name.is_ok() && name == normalize::host(header) && port(target) == port(header)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn read(request: http::request::Builder, name: Option<&str>) -> Result<String, ProxyError> {
        let (head, ()) = request.body(()).unwrap().into_parts();
        let address = Address::read(&head, name)?;
        Ok(format!("{}{}", address.host, address.path))
    }

    fn get(uri: &str) -> http::request::Builder {
        Request::get(uri)
    }

    #[test]
    fn host_and_path_are_normalized() {
        let request = get("/a/../b%41").header(HOST, "Shop.Example.COM.:80");
        assert_eq!(read(request, None).unwrap(), "shop.example.com/bA");
        let request = get("http://shop.example.com/x").header(HOST, "shop.example.com");
        assert_eq!(read(request, None).unwrap(), "shop.example.com/x");
        let request = get("/x").version(Version::HTTP_10);
        assert_eq!(read(request, None).unwrap(), "/x");
    }

    #[test]
    fn target_and_host_header_may_spell_one_host_differently() {
        for (target, header, host) in [
            ("http://app.test:80/", "app.test", "app.test/"),
            ("http://app.test/", "app.test:80", "app.test/"),
            ("https://app.test:443/", "App.test.", "app.test/"),
            ("http://app.test/", "app.test:", "app.test/"),
            ("http://app.test:8080/", "app.test:08080", "app.test/"),
            ("http://[::1]:80/", "[0::1]", "[::1]/"),
        ] {
            let read = read(get(target).header(HOST, header), None);
            assert_eq!(read.as_deref(), Ok(host), "{target} with {header}");
        }
    }

    #[test]
    fn a_request_with_two_hosts_or_none_is_rejected() {
        let refused = [
            get("/"),
            get("/").header(HOST, "a").header(HOST, "a"),
            get("/").header(HOST, "a, b"),
            get("/").header(HOST, "a@b"),
            get("http://a/").header(HOST, "b"),
            get("http://a:80/").header(HOST, "b:80"),
            get("http://a:8080/").header(HOST, "a"),
            get("http://a:443/").header(HOST, "a"),
            get("https://a/").header(HOST, "a:80"),
            get("http://a/").header(HOST, "a:x"),
            get("http://a/").header(HOST, "user@a"),
            get("http://user@a/"),
        ];
        for request in refused {
            let shown = format!("{request:?}");
            let read = read(request, None);
            assert!(matches!(read, Err(ProxyError::Malformed(_))), "{shown}");
        }
    }

    #[test]
    fn a_host_that_differs_from_the_sni_is_misdirected() {
        let request = || get("/").header(HOST, "a.example.com:443");
        assert!(read(request(), Some("A.example.com")).is_ok());
        assert!(read(request(), Some("")).is_ok(), "the client named none");
        let other = read(request(), Some("b.example.com"));
        assert!(matches!(other, Err(ProxyError::Misdirected)));
    }

    #[test]
    fn only_chunked_transfer_encoding_is_accepted() {
        for (encoding, taken) in [
            ("chunked", true),
            ("Chunked", true),
            ("gzip, chunked", false),
            ("xchunked", false),
            ("chunked, identity", false),
        ] {
            let request = get("/").header(HOST, "a").header(TRANSFER_ENCODING, encoding);
            assert_eq!(read(request, None).is_ok(), taken, "{encoding}");
        }
    }

    #[test]
    fn the_router_is_not_a_forward_proxy() {
        let connect = Request::connect("example.com:443");
        assert!(matches!(read(connect, None), Err(ProxyError::Method)));
        let trace = Request::builder().method("TRACE").header(HOST, "a");
        assert!(matches!(read(trace, None), Err(ProxyError::Method)));
    }
}
