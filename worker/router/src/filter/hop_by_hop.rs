//! Strips hop-by-hop headers (RFC 9110, 7.6.1).

use http::header::{CONNECTION, CONTENT_LENGTH, COOKIE, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Version};

/// Returns the protocol that a request wants to upgrade to, such as `websocket`. Never HTTP/2: an
/// h2c upgrade would let later requests reach the task uninspected.
pub(crate) fn upgrade(head: &Parts) -> Option<&HeaderValue> {
    let wanted = head.headers.get(UPGRADE)?;
    let http2 = wanted.as_bytes().to_ascii_lowercase().starts_with(b"h2");
    let allowed = head.version == Version::HTTP_11 && !http2;
    (allowed && names(&head.headers).any(|name| name.eq_ignore_ascii_case("upgrade")))
        .then_some(wanted)
}

/// Returns the tokens of the `Connection` headers.
fn names(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    headers
        .get_all(CONNECTION)
        .iter()
        .flat_map(|line| line.to_str().unwrap_or_default().split(','))
        .map(str::trim)
}

/// Returns true for `Connection` tokens that are connection options. Headers with these names are
/// always removed.
fn is_option(name: &str) -> bool {
    let options = ["keep-alive", "close", "upgrade", "te"];
    options.iter().any(|option| name.eq_ignore_ascii_case(option))
}

/// Returns true for headers that are always hop-by-hop.
fn is_hop_by_hop(name: &str) -> bool {
    matches!(
        name,
        "connection" | "transfer-encoding" | "upgrade" | "keep-alive" | "proxy-connection"
    )
}

/// Calls `put` for each end-to-end request header. Excludes `Host`, which is a pseudo-header in
/// HTTP/2.
pub(crate) fn end_to_end_headers(
    original: &HeaderMap,
    mut put: impl FnMut(&HeaderName, &HeaderValue),
) {
    let mut listed = Vec::new();
    if original.contains_key(CONNECTION) {
        listed.extend(names(original).filter(|name| !is_option(name)));
    }
    let is_listed = |name| listed.iter().any(|one| one.eq_ignore_ascii_case(name));
    let mut cookies = false;
    for (name, value) in original {
        match name.as_str() {
            // gRPC servers require it.
            "te" if list(value).any(|coding| coding.eq_ignore_ascii_case(b"trailers")) => {
                put(name, &HeaderValue::from_static("trailers"));
            }
            // It is added again for a task whose answer the router can pass on.
            "expect" => {}
            "host" | "te" | "proxy-authorization" | "http2-settings" => {}
            name if is_hop_by_hop(name) || is_listed(name) => {}
            "cookie" => cookies = true,
            _ => put(name, value),
        }
    }
    // HTTP/2 clients may send each cookie as a separate field, but HTTP/1 servers expect a single
    // line (RFC 9113, 8.2.3).
    if cookies && let Some(line) = join_values(original.get_all(COOKIE), "; ") {
        put(&COOKIE, &line);
    }
}

/// Joins the non-empty values of a header; `None` if there are none.
pub(crate) fn join_values<'a>(
    lines: impl IntoIterator<Item = &'a HeaderValue>,
    between: &str,
) -> Option<HeaderValue> {
    let mut lines = lines.into_iter().filter(|line| !line.is_empty()).peekable();
    let first = lines.next()?;
    if lines.peek().is_none() {
        return Some(first.clone());
    }
    let mut text = first.as_bytes().to_vec();
    for line in lines {
        text.extend_from_slice(between.as_bytes());
        text.extend_from_slice(line.as_bytes());
    }
    HeaderValue::try_from(text).ok()
}

/// Strips hop-by-hop headers from a response, and leaves at most one `Content-Length`.
pub(crate) fn strip_response(headers: &mut HeaderMap) {
    // Few responses need changes, and one pass over the headers is faster than a lookup per name.
    let mut unwanted = Vec::new();
    let mut lengths = 0;
    for (name, value) in &*headers {
        match name.as_str() {
            "content-length" => lengths += list(value).count(),
            text if is_hop_by_hop(text) || text == "proxy-authenticate" => {
                unwanted.push(name.clone());
            }
            _ => {}
        }
    }
    if lengths > 1 {
        // HTTP/1 allows a repeated length (RFC 9110, 8.6), but HTTP/2 clients reject it.
        let first = headers.get(CONTENT_LENGTH).and_then(|line| list(line).next());
        if let Some(Ok(first)) = first.map(HeaderValue::from_bytes) {
            headers.insert(CONTENT_LENGTH, first);
        }
    }
    if unwanted.contains(&TRANSFER_ENCODING) {
        // `Transfer-Encoding` overrides `Content-Length` (RFC 9112, 6.3).
        unwanted.push(CONTENT_LENGTH);
    }
    if unwanted.contains(&CONNECTION) {
        let listed = names(headers).filter(|name| !is_option(name));
        unwanted.extend(listed.filter_map(|name| name.parse().ok()));
    }
    for name in unwanted {
        headers.remove(name);
    }
}

fn list(line: &HeaderValue) -> impl Iterator<Item = &[u8]> {
    line.as_bytes().split(|byte| *byte == b',').map(<[u8]>::trim_ascii)
}

#[cfg(test)]
mod tests {
    use super::*;
    use http::Request;

    #[test]
    fn only_end_to_end_request_headers_are_forwarded() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("host", "a"),
            ("connection", "close, X-Mine, Host"),
            ("keep-alive", "5"),
            ("x-mine", "1"),
            ("te", "trailers"),
            ("upgrade", "h2c"),
            ("http2-settings", "x"),
            ("cookie", "a=1"),
            ("cookie", "b=2"),
            ("accept", "*/*"),
        ] {
            headers.append(HeaderName::from_static(name), value.parse().unwrap());
        }
        let mut left = Vec::new();
        end_to_end_headers(&headers, |name, value| left.push(line(name, value)));
        assert_eq!(left, ["te: trailers", "accept: */*", "cookie: a=1; b=2"]);
    }

    fn line(name: &HeaderName, value: &HeaderValue) -> String {
        format!("{name}: {}", value.to_str().unwrap())
    }

    #[test]
    fn a_response_keeps_one_valid_length_and_no_hop_by_hop_headers() {
        for (original, left) in [
            ("content-length: 2, 2", "content-length: 2"),
            ("content-length: 2|content-length: 2", "content-length: 2"),
            ("content-length: 2|transfer-encoding: chunked", ""),
            ("connection: A|a: 1|b: 2|keep-alive: 5", "b: 2"),
            ("proxy-authenticate: Basic|upgrade: h2", ""),
        ] {
            let mut headers: HeaderMap = original
                .split('|')
                .map(|line| line.split_once(": ").unwrap())
                .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
                .collect();
            strip_response(&mut headers);
            assert_eq!(
                headers.iter().map(|(name, value)| line(name, value)).collect::<String>(),
                left
            );
        }
    }

    #[test]
    fn a_connection_can_upgrade_to_websocket_but_not_to_http2() {
        let wants = |upgrade: &str, connection: &str, version| {
            let request = Request::get("/")
                .version(version)
                .header(UPGRADE, upgrade)
                .header(CONNECTION, connection);
            let (head, ()) = request.body(()).unwrap().into_parts();
            super::upgrade(&head).is_some()
        };
        assert!(wants("websocket", "keep-alive, Upgrade", Version::HTTP_11));
        assert!(!wants("websocket", "keep-alive", Version::HTTP_11));
        assert!(!wants("websocket", "upgrade", Version::HTTP_10));
        assert!(!wants("h2c", "Upgrade, HTTP2-Settings", Version::HTTP_11));
    }
}
