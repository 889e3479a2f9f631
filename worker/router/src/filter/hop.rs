//! Removes headers that are for the next connection only (RFC 9110, 7.6.1).

use http::header::{CONNECTION, CONTENT_LENGTH, COOKIE, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, HeaderName, HeaderValue, Version};

/// Returns what a request wants its connection to become, as in `websocket`. HTTP/2 is no such thing: who
/// lets a task change to it, lets requests pass that nobody has looked at.
pub(crate) fn upgrade(head: &Parts) -> Option<&HeaderValue> {
    let wanted = head.headers.get(UPGRADE)?;
    let http2 = wanted.as_bytes().to_ascii_lowercase().starts_with(b"h2");
    let allowed = head.version == Version::HTTP_11 && !http2;
    (allowed && names(&head.headers).any(|name| name.eq_ignore_ascii_case("upgrade")))
        .then_some(wanted)
}

/// Names that the connection headers list.
fn names(headers: &HeaderMap) -> impl Iterator<Item = &str> {
    headers
        .get_all(CONNECTION)
        .iter()
        .flat_map(|line| line.to_str().unwrap_or_default().split(','))
        .map(str::trim)
}

/// Returns true for what connection headers list besides names of headers. Those of these names are removed
/// in any case.
fn is_option(name: &str) -> bool {
    let options = ["keep-alive", "close", "upgrade", "te"];
    options.iter().any(|option| name.eq_ignore_ascii_case(option))
}

/// Returns true for headers that no connection passes on.
fn is_of_connection(name: &str) -> bool {
    matches!(
        name,
        "connection" | "transfer-encoding" | "upgrade" | "keep-alive" | "proxy-connection"
    )
}

/// Passes on the headers of a request that are for its task. `Host` is not among them: HTTP/2 has it elsewhere.
pub(crate) fn for_task(given: &HeaderMap, mut put: impl FnMut(&HeaderName, &HeaderValue)) {
    let mut listed = Vec::new();
    if given.contains_key(CONNECTION) {
        listed.extend(names(given).filter(|name| !is_option(name)));
    }
    let is_listed = |name| listed.iter().any(|one| one.eq_ignore_ascii_case(name));
    let mut cookies = false;
    for (name, value) in given {
        match name.as_str() {
            // gRPC servers insist on it.
            "te" if value.as_bytes().eq_ignore_ascii_case(b"trailers") => {
                put(name, &HeaderValue::from_static("trailers"));
            }
            // The router itself asks the client to go on, as soon as a task reads the body.
            "expect" => {}
            "host" | "te" | "proxy-authorization" | "http2-settings" => {}
            name if is_of_connection(name) || is_listed(name) => {}
            "cookie" => cookies = true,
            _ => put(name, value),
        }
    }
    // HTTP/2 clients may send each cookie in a line of its own; HTTP/1 servers expect one line (RFC 9113, 8.2.3).
    if cookies && let Some(line) = one_line(given.get_all(COOKIE), "; ") {
        put(&COOKIE, &line);
    }
}

/// Joins the lines of a header that are not empty. `None`: there is none.
pub(crate) fn one_line<'a>(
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

/// Removes them from a response, and leaves it one length at most.
pub(crate) fn strip_response(headers: &mut HeaderMap) {
    // Few answers need a change, and one look at all headers takes less time than a search for each.
    let mut unwanted = Vec::new();
    let mut lengths = 0;
    for (name, value) in &*headers {
        match name.as_str() {
            "content-length" => lengths += list(value).count(),
            text if is_of_connection(text) || text == "proxy-authenticate" => {
                unwanted.push(name.clone());
            }
            _ => {}
        }
    }
    if lengths > 1 {
        // HTTP/1 lets a task repeat it (RFC 9110, 8.6). Clients of HTTP/2 refuse that.
        let first = headers.get(CONTENT_LENGTH).and_then(|line| list(line).next());
        if let Some(Ok(first)) = first.map(HeaderValue::from_bytes) {
            headers.insert(CONTENT_LENGTH, first);
        }
    }
    if unwanted.contains(&TRANSFER_ENCODING) {
        // The body does not end there (RFC 9112, 6.3).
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
    fn only_what_is_for_the_task_is_left() {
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
        for_task(&headers, |name, value| left.push(line((name, value))));
        assert_eq!(left, ["te: trailers", "accept: */*", "cookie: a=1; b=2"]);
    }

    fn line((name, value): (&HeaderName, &HeaderValue)) -> String {
        format!("{name}: {}", value.to_str().unwrap())
    }

    #[test]
    fn a_response_keeps_one_true_length_and_nothing_of_its_connection() {
        for (given, left) in [
            ("content-length: 2, 2", "content-length: 2"),
            ("content-length: 2|content-length: 2", "content-length: 2"),
            ("content-length: 2|transfer-encoding: chunked", ""),
            ("connection: A|a: 1|b: 2|keep-alive: 5", "b: 2"),
            ("proxy-authenticate: Basic|upgrade: h2", ""),
        ] {
            let mut headers: HeaderMap = given
                .split('|')
                .map(|line| line.split_once(": ").unwrap())
                .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
                .collect();
            strip_response(&mut headers);
            assert_eq!(headers.iter().map(line).collect::<String>(), left);
        }
    }

    #[test]
    fn a_connection_becomes_a_websocket_but_never_http2() {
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
