//! Reads how long an HTTP server asks its client to wait.

use chrono::DateTime;
use http::HeaderMap;
use http::header::RETRY_AFTER;
use std::time::Duration;
use weft_proto::time::Timestamp;

/// The longest wait, so that attempts never stop: the longest of Let's Encrypt's limits.
const MAX_WAIT: Duration = Duration::from_secs(7 * 24 * 3600);

/// Parses `Retry-After`, which is seconds or a date (RFC 9110, 10.2.3).
pub fn parse(headers: &HeaderMap, now: Timestamp) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    let until = || {
        let date = DateTime::parse_from_rfc2822(text).ok()?;
        Some(Timestamp::from_millis(date.timestamp_millis()).since(now))
    };
    Some(text.parse().map(Duration::from_secs).ok().or_else(until)?.min(MAX_WAIT))
}
