//! Writes a line of the access log: an object of JSON.
//!
//! By hand, because a derived serializer took a tenth of the instructions of a whole request.

use crate::exchange::Exchange;
use serde::Serialize;
use std::time::Duration;
use weft_routes::normalize;

/// Adds a line. `time` as text.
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

/// Adds a text whose alphabet needs no escapes: requests with other methods and hosts are refused, and other
/// request IDs replaced. `before` ends with its first quote.
fn plain(to: &mut Vec<u8>, before: &str, given: &str) {
    debug_assert!(given.bytes().all(is_plain), "{given:?} needs escapes");
    to.extend_from_slice(before.as_bytes());
    to.extend_from_slice(given.as_bytes());
    to.push(b'"');
}

/// Adds any text.
fn text(to: &mut Vec<u8>, before: &str, given: &str) {
    // No early end: so the compiler looks at many letters at once.
    if given.bytes().fold(true, |plain, byte| plain & is_plain(byte)) {
        plain(to, before, given);
    } else {
        value(to, before.trim_end_matches('"'), given);
    }
}

/// Returns true for what JSON strings have as it is.
fn is_plain(byte: u8) -> bool {
    (byte >= b' ') & (byte != b'"') & (byte != b'\\')
}

/// Adds a value of any kind.
fn value(to: &mut Vec<u8>, name: &str, given: impl Serialize) {
    to.extend_from_slice(name.as_bytes());
    // Numbers and texts always have a form in JSON.
    let _ = serde_json::to_writer(to, &given);
}

/// Adds a time with three decimals. As a fraction it would cost several times as much.
fn milliseconds(to: &mut Vec<u8>, name: &str, duration: Duration) {
    let micros = u32::try_from(duration.as_micros()).unwrap_or(u32::MAX);
    value(to, name, micros / 1000);
    let point = to.len();
    // The first of these four digits makes room for the point, and keeps the zeros behind it.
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
    fn a_line_has_its_keys_in_their_order_and_only_those_that_apply() {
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
            task_duration: None,
            service: None,
            task: None,
            request_id: "r1",
            error: "",
            logged: true,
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
