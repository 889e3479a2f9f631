//! Fuzzes header list and cookie parsing: no hop-by-hop or framing header may be forwarded.
#![no_main]

use http::{HeaderMap, HeaderName, HeaderValue};
use libfuzzer_sys::fuzz_target;

// Included by path, because the whole router takes minutes to build.
#[expect(dead_code, reason = "only the parsers are fuzzed")]
#[path = "../../../worker/router/src/balance/cookie.rs"]
mod cookie;
#[path = "../../../worker/router/src/filter/hop_by_hop.rs"]
mod hop_by_hop;

fn parse(bytes: &[u8]) -> Option<HeaderMap> {
    let mut lines = [httparse::EMPTY_HEADER; 100];
    let parsed = httparse::parse_headers(bytes, &mut lines).ok()?;
    let httparse::Status::Complete((_, lines)) = parsed else {
        return None;
    };
    let read = |line: &httparse::Header| {
        let name: HeaderName = line.name.parse().ok()?;
        Some((name, HeaderValue::from_bytes(line.value).ok()?))
    };
    lines.iter().map(read).collect()
}

fuzz_target!(|bytes: &[u8]| {
    let Some(mut response) = parse(bytes) else {
        return;
    };
    let (mut head, ()) = http::Request::new(()).into_parts();
    head.headers = response.clone();
    assert!(hop_by_hop::upgrade(&head).is_none_or(|to| to != "h2c"));
    cookie::pin(&head.headers, "a");
    cookie::sets_cookie(&response, "a");
    let mut request = HeaderMap::new();
    hop_by_hop::end_to_end_headers(&head.headers, |name, value| {
        request.append(name, value.clone());
    });
    hop_by_hop::strip_response(&mut response);
    for name in ["connection", "transfer-encoding", "upgrade", "keep-alive"] {
        assert!(!request.contains_key(name) && !response.contains_key(name));
    }
    assert!(request.get_all("cookie").iter().count() <= 1);
    assert!(response.get_all("content-length").iter().count() <= 1);
});
