//! Parses label values. Each error states the expected format.

use super::limits;
use crate::normalize;
use crate::route::{HeaderChange, HeaderPattern, HostPattern, PathPattern, RateLimit};
use http::{HeaderName, HeaderValue};
use ipnet::IpNet;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

/// A value, or a message that states the expected format.
pub(crate) type Parsed<T> = Result<T, String>;

/// Quotes and truncates a value for an error message.
pub(crate) fn quote(text: &str) -> String {
    const MAX_SHOWN: usize = 60;
    match text.char_indices().nth(MAX_SHOWN) {
        Some((end, _)) => format!("{:?}...", text.get(..end).unwrap_or_default()),
        None => format!("{text:?}"),
    }
}

/// Splits a comma-separated list.
pub(crate) fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|item| !item.is_empty())
}

pub(crate) fn flag(text: &str) -> Parsed<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Ok(true),
        "false" | "no" | "off" | "0" => Ok(false),
        _ => Err("expected true or false".to_owned()),
    }
}

pub(crate) fn port(text: &str) -> Parsed<u16> {
    text.parse()
        .ok()
        .filter(|port| *port > 0)
        .ok_or_else(|| "expected a port from 1 to 65535".to_owned())
}

pub(crate) fn number<T: std::str::FromStr>(text: &str) -> Parsed<T> {
    text.parse().map_err(|_| "expected an integer".to_owned())
}

/// Status of a redirect.
pub(crate) fn status(text: &str) -> Parsed<u16> {
    let status = text.parse().ok();
    status
        .filter(|status| [301, 302, 303, 307, 308].contains(status))
        .ok_or_else(|| "expected 301, 302, 303, 307 or 308".to_owned())
}

/// Host names with wildcards: `app.example.com,*.example.com,shop.*`. Empty: all (`*`).
pub(crate) fn hosts(text: &str) -> Parsed<Vec<HostPattern>> {
    let hosts: Vec<&str> = list(text).collect();
    if hosts.is_empty() {
        return Err("expected host names, as in app.example.com,*.example.com".to_owned());
    }
    if hosts.len() > limits::MAX_HOSTS {
        return Err(format!("expected at most {} host names", limits::MAX_HOSTS));
    }
    if hosts.contains(&"*") {
        return Ok(Vec::new());
    }
    hosts.into_iter().map(host).collect()
}

/// Parses a host name, which may have a wildcard.
pub(crate) fn host(text: &str) -> Parsed<HostPattern> {
    if text.contains("//") || text.contains('/') {
        let text = "expected a host name without http:// and path, as in app.example.com";
        return Err(text.to_owned());
    }
    if text.contains(':') && !text.starts_with('[') {
        return Err("expected a host name without a port".to_owned());
    }
    let name = |text: &str| match normalize::host(text) {
        Ok(name) if !name.is_empty() => Ok(name.into_owned()),
        Ok(_) => Err("expected a host name".to_owned()),
        Err(refusal) => Err(refusal.to_string()),
    };
    if let Some(end) = text.strip_prefix("*.") {
        return Ok(HostPattern::Suffix(format!(".{}", name(end)?)));
    }
    match text.strip_suffix(".*") {
        Some(begin) => Ok(HostPattern::Prefix(format!("{}.", name(begin)?))),
        None => name(text).map(HostPattern::Exact),
    }
}

/// Parses paths: `/app` matches everything below it too, `=/app` only itself.
pub(crate) fn paths(text: &str) -> Parsed<Vec<PathPattern>> {
    let read = |text: &str| match text.strip_prefix('=') {
        Some(exact) => path(exact.trim()).map(PathPattern::Exact),
        None => path(text.strip_suffix("/*").unwrap_or(text)).map(PathPattern::Prefix),
    };
    let paths = list(text).map(read).collect::<Parsed<Vec<_>>>()?;
    if paths.is_empty() || paths.len() > limits::MAX_PATHS {
        return Err(format!("expected 1 to {} paths, as in /app,/api", limits::MAX_PATHS));
    }
    Ok(paths)
}

/// A path, normalized as those of requests are. An empty one is the root.
pub(crate) fn path(text: &str) -> Parsed<String> {
    if text.len() > limits::MAX_PATH_LENGTH {
        return Err(format!("expected a path of at most {} bytes", limits::MAX_PATH_LENGTH));
    }
    if text.is_empty() {
        return Ok("/".to_owned());
    }
    let path = normalize::path(text).map_err(|refusal| refusal.to_string())?;
    if path.contains('*') {
        return Err("expected a path without *: it already matches everything below it".to_owned());
    }
    // Requests for such paths are rejected if a lenient server could mistake them for another
    // route's.
    if crate::path_ambiguity::has_others(&path) {
        return Err("expected a path without ; and encoded slashes".to_owned());
    }
    Ok(path.into_owned())
}

pub(crate) fn methods(text: &str) -> Parsed<BTreeSet<String>> {
    let read = |text: &str| match http::Method::from_bytes(text.to_ascii_uppercase().as_bytes()) {
        Ok(method) => Ok(method.to_string()),
        Err(_) => Err("expected methods, as in GET,POST".to_owned()),
    };
    list(text).map(read).collect()
}

/// Networks or single addresses: `10.0.0.0/8,192.0.2.7`.
pub(crate) fn networks(text: &str) -> Parsed<Vec<IpNet>> {
    let read = |text: &str| {
        let addr = || text.parse::<IpAddr>().ok().map(IpNet::from);
        text.parse().ok().or_else(addr)
    };
    let networks: Option<Vec<IpNet>> = list(text).map(read).collect();
    networks
        .filter(|networks| !networks.is_empty())
        .ok_or_else(|| "expected networks, as in 10.0.0.0/8,2001:db8::/32".to_owned())
}

/// Parses the name of a secret, by the cluster's naming rules.
pub(crate) fn secret(text: &str) -> Parsed<String> {
    let inner = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let fits = !text.is_empty() && text.len() <= 64 && text.bytes().all(inner);
    if fits {
        Ok(text.to_owned())
    } else {
        Err("expected the name of a secret (weft secret ls)".to_owned())
    }
}

/// Name of a cookie.
pub(crate) fn cookie_name(text: &str) -> Parsed<String> {
    let fits = |byte: u8| byte.is_ascii_graphic() && !b"()<>@,;:\\\"/[]?={}".contains(&byte);
    if !text.is_empty() && text.bytes().all(fits) {
        Ok(text.to_owned())
    } else {
        Err("expected the name of a cookie".to_owned())
    }
}

/// `name=value`, or `name: value`.
pub(crate) fn pair(text: &str) -> Option<(&str, &str)> {
    let (name, value) = text.split_once(['=', ':'])?;
    Some((name.trim(), value.trim()))
}

/// Name of a header, in lower case.
pub(crate) fn header_name(text: &str) -> Parsed<String> {
    let name = HeaderName::from_bytes(text.as_bytes());
    name.map(|name| name.as_str().to_owned())
        .map_err(|_| "expected the name of a header".to_owned())
}

/// A condition for a header: `X-Version=2`, or `X-Version` alone for any value.
pub(crate) fn header_pattern(text: &str) -> Parsed<HeaderPattern> {
    let (name, value) = match pair(text) {
        Some((name, value)) => (name, Some(value.to_owned())),
        None => (text, None),
    };
    Ok(HeaderPattern { name: header_name(name)?, value, part: false })
}

/// Parses the name of a header that routes may change. Framing and hop-by-hop headers are reserved
/// for the router.
pub(crate) fn changed_header(text: &str) -> Parsed<String> {
    const KEPT: [&str; 9] = [
        "connection",
        "content-length",
        "keep-alive",
        "proxy-connection",
        "te",
        "trailer",
        "transfer-encoding",
        "upgrade",
        "http2-settings",
    ];
    let name = header_name(text)?;
    if KEPT.contains(&name.as_str()) {
        Err(format!("expected another header: the router itself sets {name}"))
    } else {
        Ok(name)
    }
}

/// Names of headers.
pub(crate) fn header_names(text: &str) -> Parsed<Vec<HeaderName>> {
    let read = |name: &str| name.parse().map_err(|_| "expected names of headers".to_owned());
    list(text).map(read).collect()
}

/// Names of headers that routes may change.
pub(crate) fn changed_headers(text: &str) -> Parsed<Vec<HeaderName>> {
    list(text).try_for_each(|name| changed_header(name).map(drop))?;
    header_names(text)
}

/// The value of a header; `None` if it is empty.
pub(crate) fn optional_header_value(text: &str) -> Parsed<Option<HeaderValue>> {
    Ok(header_value(text)?.parse().ok().filter(|_| !text.is_empty()))
}

/// The value of a header.
pub(crate) fn header_value(text: &str) -> Parsed<String> {
    match HeaderValue::from_str(text) {
        Ok(_) if text.len() <= limits::MAX_HEADER_LENGTH => Ok(text.to_owned()),
        _ => Err("expected a value without line breaks".to_owned()),
    }
}

/// A header to set or, without a value, to remove.
pub(crate) fn header_change(name: &str, value: &str) -> Parsed<HeaderChange> {
    let name = changed_header(name)?;
    Ok(if value.is_empty() {
        HeaderChange::Remove(name)
    } else {
        HeaderChange::Set(name, header_value(value)?)
    })
}

/// Parses a duration, as in `90s`, `1m30s` or `500ms`; a bare number means seconds.
pub(crate) fn duration(text: &str) -> Parsed<Duration> {
    match text.parse() {
        Ok(seconds) => Ok(Duration::from_secs(seconds)),
        Err(_) => Ok(weft_units::duration(text)?),
    }
}

/// Parses a timeout, which must be above zero and at most a day.
pub(crate) fn timeout_value(text: &str) -> Parsed<Duration> {
    let limit = duration(text)?;
    if limit < Duration::from_millis(1) || limit > Duration::from_secs(24 * 3600) {
        Err("expected a timeout from 1ms to 24h".to_owned())
    } else {
        Ok(limit)
    }
}

/// A size in bytes, as in `10M`; units are powers of 1024, as for memory.
pub(crate) fn size(text: &str) -> Parsed<u64> {
    weft_units::bytes(text).ok().filter(|size| *size > 0).ok_or_else(|| {
        "expected a size above 0 with a unit such as k, M or GiB, as in 10M".to_owned()
    })
}

/// Parses a request rate, as in `100/s`.
pub(crate) fn rate(text: &str) -> Parsed<RateLimit> {
    let (number, period) = text.split_once('/').unwrap_or((text, "s"));
    let period = match period.trim() {
        "s" | "sec" | "second" => Some(1),
        "m" | "min" | "minute" => Some(60),
        "h" | "hour" => Some(3600),
        _ => None,
    };
    let average = number.trim().parse().ok().filter(|average| *average > 0);
    period
        .zip(average)
        .map(|(period, average)| RateLimit {
            average,
            period: Duration::from_secs(period),
            burst: average,
        })
        .ok_or_else(|| "expected a request rate, as in 100/s or 600/m".to_owned())
}

#[cfg(test)]
#[path = "values_tests.rs"]
mod tests;
