//! Reads whom a request is for, and refuses requests that two servers could read in two ways.

use crate::proxy::problem::Problem;
use http::header::{HOST, TRANSFER_ENCODING};
use http::request::Parts;
use http::{Method, Version};
use hyper::ext::Protocol;
use std::borrow::Cow;
use weft_routes::normalize;

/// Host name and path of a request, each in its one spelling.
#[derive(Debug)]
pub(crate) struct Address<'a> {
    pub(crate) host: Cow<'a, str>,
    pub(crate) path: Cow<'a, str>,
}

impl<'a> Address<'a> {
    /// Reads a request. `server_name`: that of the TLS handshake, unless there was none.
    pub(crate) fn read(head: &'a Parts, server_name: Option<&str>) -> Result<Self, Problem> {
        if head.method == Method::TRACE || head.method == Method::CONNECT && !is_websocket(head) {
            return Err(Problem::Method);
        }
        check_encoding(head)?;
        let host = normalize::host(host(head)?).map_err(|_| {
            Problem::Malformed("The Host header is no host name, or its port is no port.")
        })?;
        let misdirected = |name: &&str| !name.is_empty() && !name.eq_ignore_ascii_case(&host);
        if server_name.filter(misdirected).is_some() {
            return Err(Problem::Misdirected);
        }
        let path = normalize::path(head.uri.path()).map_err(|_| {
            Problem::Malformed("The path can be read in more than one way, or leads above /.")
        })?;
        Ok(Self { host, path })
    }
}

/// A websocket over HTTP/2 (RFC 8441).
pub(crate) fn is_websocket(head: &Parts) -> bool {
    let protocol = head.extensions.get::<Protocol>();
    head.method == Method::CONNECT && protocol.is_some_and(|name| name.as_str() == "websocket")
}

/// Other encodings than `chunked` would be lost on the way, and are how requests are smuggled.
fn check_encoding(head: &Parts) -> Result<(), Problem> {
    let mut encodings = head.headers.get_all(TRANSFER_ENCODING).iter();
    let chunked = encodings
        .next()
        .is_none_or(|encoding| encoding.as_bytes().eq_ignore_ascii_case(b"chunked"));
    match chunked && encodings.next().is_none() {
        true => Ok(()),
        false => {
            Err(Problem::Malformed("The only Transfer-Encoding that is taken is chunked, once."))
        }
    }
}

/// Returns the host as the client wrote it.
fn host(head: &Parts) -> Result<&str, Problem> {
    let mut headers = head.headers.get_all(HOST).iter();
    let header = headers.next();
    if headers.next().is_some() {
        return Err(Problem::Malformed("There is more than one Host header."));
    }
    let header = header
        .map(|host| host.to_str())
        .transpose()
        .map_err(|_| Problem::Malformed("The Host header is no host name."))?;
    match (head.uri.authority(), header) {
        (Some(target), Some(header)) if !target.as_str().eq_ignore_ascii_case(header) => {
            Err(Problem::Malformed("The address and the Host header name different hosts."))
        }
        (Some(target), _) => Ok(target.as_str()),
        (None, Some(header)) => Ok(header),
        // Old clients, and probes of load balancers.
        (None, None) if head.version == Version::HTTP_10 => Ok(""),
        (None, None) => Err(Problem::Malformed("There is no Host header.")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    fn read(request: http::request::Builder, name: Option<&str>) -> Result<String, Problem> {
        let (head, ()) = request.body(()).unwrap().into_parts();
        let address = Address::read(&head, name)?;
        Ok(format!("{}{}", address.host, address.path))
    }

    fn get(uri: &str) -> http::request::Builder {
        Request::get(uri)
    }

    #[test]
    fn host_and_path_have_one_spelling() {
        let request = get("/a/../b%41").header(HOST, "Shop.Example.COM.:80");
        assert_eq!(read(request, None).unwrap(), "shop.example.com/bA");
        let request = get("http://shop.example.com/x").header(HOST, "shop.example.com");
        assert_eq!(read(request, None).unwrap(), "shop.example.com/x");
        let request = get("/x").version(Version::HTTP_10);
        assert_eq!(read(request, None).unwrap(), "/x");
    }

    #[test]
    fn a_request_for_two_hosts_or_none_is_refused() {
        let refused = [
            get("/"),
            get("/").header(HOST, "a").header(HOST, "a"),
            get("/").header(HOST, "a, b"),
            get("/").header(HOST, "a@b"),
            get("http://a/").header(HOST, "b"),
            get("http://user@a/"),
        ];
        for request in refused {
            let shown = format!("{request:?}");
            let read = read(request, None);
            assert!(matches!(read, Err(Problem::Malformed(_))), "{shown}");
        }
    }

    #[test]
    fn a_host_other_than_that_of_the_handshake_is_misdirected() {
        let request = || get("/").header(HOST, "a.example.com:443");
        assert!(read(request(), Some("A.example.com")).is_ok());
        assert!(read(request(), Some("")).is_ok(), "the client named none");
        let other = read(request(), Some("b.example.com"));
        assert!(matches!(other, Err(Problem::Misdirected)));
    }

    #[test]
    fn only_a_chunked_body_is_taken() {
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
    fn the_router_is_no_proxy_for_other_places() {
        let connect = Request::connect("example.com:443");
        assert!(matches!(read(connect, None), Err(Problem::Method)));
        let trace = Request::builder().method("TRACE").header(HOST, "a");
        assert!(matches!(read(trace, None), Err(Problem::Method)));
    }
}
