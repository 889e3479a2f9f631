//! Formats an access log line as a JSON object.
//!
//! Written by hand, because a derived serializer accounted for a tenth of the instructions per
//! request.

use crate::completed_request::Exchange;
use serde::Serialize;
use std::time::Duration;
use weft_routes::normalize;

/// Appends a line. `time` is already formatted.
pub(super) fn write(exchange: &Exchange<'_>, time: &str, to: &mut Vec<u8>) {
    plain(to, "{\"time\":\"", time);
    value(to, ",\"client\":", exchange.client);
    plain(to, ",\"method\":\"", exchange.method);
    let scheme = if exchange.tls { "https" } else { "http" };
    plain(to, ",\"scheme\":\"", scheme);
    let host = normalize::host(exchange.host).unwrap_or_default();
    plain(to, ",\"host\":\"", &host);
    text(to, ",\"target\":\"", exchange.target);
    plain(to, ",\"version\":\"", exchange.version);
    value(to, ",\"status\":", exchange.status);
    value(to, ",\"sent\":", exchange.sent);
    milliseconds(to, ",\"duration_ms\":", exchange.duration);
    if let Some(duration) = exchange.task_duration {
        milliseconds(to, ",\"task_duration_ms\":", duration);
    }
    if let Some(service) = exchange.service {
        text(to, ",\"service\":\"", service);
    }
    if let Some(task) = exchange.task {
        text(to, ",\"task\":\"", task);
    }
    plain(to, ",\"request_id\":\"", exchange.request_id);
    if !exchange.error.is_empty() {
        plain(to, ",\"error\":\"", exchange.error);
    }
    to.extend_from_slice(b"}\n");
}

/// Appends a string that cannot need escaping: requests with unusual methods or hosts are rejected,
/// and unusual request IDs are replaced. `before` ends with the opening quote.
fn plain(to: &mut Vec<u8>, before: &str, content: &str) {
    debug_assert!(content.bytes().all(is_plain), "{content:?} needs escapes");
    to.extend_from_slice(before.as_bytes());
    to.extend_from_slice(content.as_bytes());
    to.push(b'"');
}

/// Appends an arbitrary string.
fn text(to: &mut Vec<u8>, before: &str, content: &str) {
    // No short-circuiting, so that the compiler can vectorize the loop.
    if content.bytes().fold(true, |plain, byte| plain & is_plain(byte)) {
        plain(to, before, content);
    } else {
        value(to, before.trim_end_matches('"'), content);
    }
}

/// Returns true if the byte needs no escaping in a JSON string.
fn is_plain(byte: u8) -> bool {
    (byte >= b' ') & (byte != b'"') & (byte != b'\\')
}

/// Appends any serializable value.
fn value(to: &mut Vec<u8>, name: &str, content: impl Serialize) {
    to.extend_from_slice(name.as_bytes());
    // Serializing numbers and strings cannot fail.
    let _ = serde_json::to_writer(to, &content);
}

/// Appends a duration in milliseconds with three decimals. Formatting a float would be several
/// times slower.
fn milliseconds(to: &mut Vec<u8>, name: &str, duration: Duration) {
    let micros = u32::try_from(duration.as_micros()).unwrap_or(u32::MAX);
    value(to, name, micros / 1000);
    let point = to.len();
    // The extra leading digit preserves leading zeros, and is then overwritten with the decimal
    // point.
    value(to, "", 1000 + micros % 1000);
    if let Some(point) = to.get_mut(point) {
        *point = b'.';
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    #[test]
    fn keys_are_in_order_and_absent_values_are_omitted() {
        let exchange = Exchange {
            client: Ipv4Addr::LOCALHOST.into(),
            tls: false,
            version: "HTTP/1.1",
            method: "GET",
            host: "A.test:8080",
            target: "/\"\\\u{7}ü",
            status: 200,
            sent: 5,
            duration: Duration::from_micros(1_500),
            response_time: Duration::ZERO,
            task_duration: None,
            task_id: None,
            service: None,
            task: None,
            request_id: "r1",
            error: "",
            logged: true,
            is_probe: false,
        };
        let line = |exchange| {
            let mut line = Vec::new();
            write(exchange, "now", &mut line);
            String::from_utf8(line).unwrap()
        };
        let begin =
            r#"{"time":"now","client":"127.0.0.1","method":"GET","scheme":"http","host":"a.test","#;
        let rest = r#""target":"/\"\\\u0007ü","version":"HTTP/1.1","status":200,"sent":5,"duration_ms":1.500"#;
        assert_eq!(line(&exchange), format!("{begin}{rest},\"request_id\":\"r1\"}}\n"));
        let more = Exchange {
            task_duration: Some(Duration::from_micros(12_034)),
            service: Some("web"),
            task: Some("web.1"),
            error: "timeout",
            ..exchange
        };
        let more = line(&more);
        assert!(more.contains(r#","task_duration_ms":12.034,"service":"web","task":"web.1","#));
        assert!(more.ends_with(",\"error\":\"timeout\"}\n"));
    }
}
