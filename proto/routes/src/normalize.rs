//! Normalizes host names and paths to the canonical form in which routes match them.
//!
//! Input that servers could interpret differently is rejected: a route that protects `/admin` must
//! see every request that a task would serve from there.

use std::borrow::Cow;
use std::net::Ipv6Addr;

/// Longest host name, in bytes (RFC 1035).
const HOST_MAX: usize = 253;
/// Longest DNS label, in bytes (RFC 1035).
const LABEL_MAX: usize = 63;

/// Why a host name or path is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Not a host name.
    #[error(
        "expected a host name of letters, digits, hyphens and dots (international names in \
         Punycode: xn--...)"
    )]
    Host,
    /// Invalid port after the host name.
    #[error("expected a port from 0 to 65535 after the host name")]
    Port,
    /// The path does not start with a slash.
    #[error("expected a path that starts with /")]
    Start,
    /// A percent sign without two hexadecimal digits, or an encoded NUL.
    #[error("expected two hexadecimal digits other than 00 after %")]
    Percent,
    /// A control character, or the start of a query or fragment.
    #[error("expected a path without control characters, ? and #")]
    Character,
    /// The path escapes the root.
    #[error("the path leads above /")]
    Above,
    /// Dots next to an encoded slash, a backslash or a semicolon, which servers interpret
    /// differently.
    #[error("the path has . or .. next to an encoded slash, a backslash or a semicolon")]
    Dots,
}

/// Returns a host name in lowercase, without port and trailing dot. IPv6 addresses keep their
/// brackets. An empty name stays empty, and matches only routes without a host.
///
/// # Errors
/// The host name or its port is invalid.
pub fn host(text: &str) -> Result<Cow<'_, str>, Refusal> {
    if let Some(literal) = text.strip_prefix('[') {
        let (addr, rest) = literal.split_once(']').ok_or(Refusal::Host)?;
        if !rest.is_empty() && !rest.strip_prefix(':').is_some_and(is_port) {
            return Err(Refusal::Port);
        }
        let addr: Ipv6Addr = addr.parse().map_err(|_| Refusal::Host)?;
        return Ok(Cow::Owned(format!("[{addr}]")));
    }
    let name = match text.split_once(':') {
        Some((name, port)) if is_port(port) => name,
        Some(_) => return Err(Refusal::Port),
        None => text,
    };
    if text.is_empty() || is_plain_name(name) {
        return Ok(Cow::Borrowed(name));
    }
    let name = name.strip_suffix('.').unwrap_or(name);
    if name.len() > HOST_MAX || !name.split('.').all(is_label) {
        return Err(Refusal::Host);
    }
    if name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        Ok(Cow::Owned(name.to_ascii_lowercase()))
    } else {
        Ok(Cow::Borrowed(name))
    }
}

/// Fast path for most names that are already normalized. Has no early exit, so that the compiler
/// can vectorize it.
fn is_plain_name(name: &str) -> bool {
    let known = |byte: u8| {
        byte.is_ascii_lowercase() | byte.is_ascii_digit() | matches!(byte, b'.' | b'-' | b'_')
    };
    let bytes = name.as_bytes();
    let after = bytes.get(1..).unwrap_or_default();
    let gap = |(one, next): (&u8, &u8)| (*one == b'.') & (*next == b'.');
    // No label can be too long.
    (1..=LABEL_MAX).contains(&name.len())
        && bytes.iter().fold(true, |all, byte| all & known(*byte))
        && !bytes.iter().zip(after).fold(false, |any, pair| any | gap(pair))
        && !name.starts_with('.')
        && !name.ends_with('.')
}

/// Digits of a port, or none: `example.com:` is allowed (RFC 3986).
fn is_port(text: &str) -> bool {
    let digits = text.bytes().all(|byte| byte.is_ascii_digit());
    digits && (text.is_empty() || text.parse::<u16>().is_ok())
}

/// Underscores are invalid in host names, but they are in use and browsers send them.
fn is_label(text: &str) -> bool {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    !text.is_empty() && text.len() <= LABEL_MAX && text.bytes().all(known)
}

/// Returns a path without `.`, `..` and double slashes, and with each character in canonical form:
/// decoded if that keeps its meaning, otherwise percent-encoded in uppercase. Encoded slashes stay
/// encoded. Forward the result unchanged, so that tasks see the path that was matched.
///
/// # Errors
/// The path is invalid or ambiguous.
pub fn path(text: &str) -> Result<Cow<'_, str>, Refusal> {
    if !text.starts_with('/') {
        return Err(Refusal::Start);
    }
    if is_normal(text) {
        return Ok(Cow::Borrowed(text));
    }
    without_dots(&canonical_encoding(text)?).map(Cow::Owned)
}

/// Fast path for most paths that are already normalized.
fn is_normal(text: &str) -> bool {
    let mut before = 0;
    text.bytes().all(|byte| {
        let step = before == b'/' && matches!(byte, b'/' | b'.');
        before = byte;
        !step && (byte == b'/' || is_plain(byte) || matches!(byte, b'+' | b';'))
    })
}

/// Characters that mean the same whether or not they are encoded. Excludes `+`, which some servers
/// read as a space, and `;`, which starts parameters.
fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~!$&'()*,:=@".contains(&byte)
}

/// Converts each character to its canonical encoding.
fn canonical_encoding(text: &str) -> Result<String, Refusal> {
    let mut out = String::with_capacity(text.len());
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'%' => {
                let mut digit = || bytes.next().and_then(|digit| char::from(digit).to_digit(16));
                let code = digit().zip(digit()).map(|(high, low)| high * 16 + low);
                match code.and_then(|code| u8::try_from(code).ok()) {
                    None | Some(0) => return Err(Refusal::Percent),
                    Some(byte) if is_plain(byte) => out.push(char::from(byte)),
                    Some(byte) => encode(byte, &mut out),
                }
            }
            b'?' | b'#' => return Err(Refusal::Character),
            byte if byte.is_ascii_control() => return Err(Refusal::Character),
            b'/' | b'+' | b';' => out.push(char::from(byte)),
            byte if is_plain(byte) => out.push(char::from(byte)),
            byte => encode(byte, &mut out),
        }
    }
    Ok(out)
}

fn encode(byte: u8, out: &mut String) {
    const DIGITS: &[u8; 16] = b"0123456789ABCDEF";
    let digit = |value: u8| DIGITS.get(usize::from(value)).map_or('0', |d| char::from(*d));
    out.push('%');
    out.push(digit(byte >> 4));
    out.push(digit(byte & 15));
}

/// Resolves `.` and `..`, and merges slashes.
fn without_dots(text: &str) -> Result<String, Refusal> {
    let mut out = String::with_capacity(text.len());
    let mut open = true;
    for segment in text.split('/').skip(1) {
        open = matches!(segment, "" | "." | "..");
        match segment {
            "" | "." => {}
            ".." => {
                let parent = out.rfind('/').ok_or(Refusal::Above)?;
                out.truncate(parent);
            }
            _ if hides_dots(segment) => return Err(Refusal::Dots),
            _ => {
                out.push('/');
                out.push_str(segment);
            }
        }
    }
    if open {
        out.push('/');
    }
    Ok(out)
}

/// Whether a server that decodes first, or strips parameters, would find `.` or `..` in this
/// segment.
fn hides_dots(segment: &str) -> bool {
    let decoded = decode_separators(segment);
    decoded.split('/').map(without_parameters).any(|name| matches!(name, "." | ".."))
}

/// Decodes the characters that some servers treat as separators of segments and parameters.
fn decode_separators(text: &str) -> String {
    text.replace("%2F", "/").replace("%5C", "/").replace("%3B", ";")
}

fn without_parameters(segment: &str) -> &str {
    segment.split(';').next().unwrap_or_default()
}

/// Returns a normalized path as a lenient server reads it: with encoded slashes and backslashes as
/// slashes, and without parameters (`/a;x=1/b`). Returns `None` if that changes nothing.
pub(crate) fn lenient(path: &str) -> Option<String> {
    const TELLING: [&str; 5] = [";", "%2F", "%5C", "%3B", "%2B"];
    let simple = !path.bytes().any(|byte| matches!(byte, b'%' | b';'));
    if simple || !TELLING.iter().any(|text| path.contains(text)) {
        return None;
    }
    let decoded = decode_separators(path).replace("%2B", "+");
    let mut out = String::with_capacity(decoded.len());
    for name in decoded.split('/').map(without_parameters) {
        if !name.is_empty() {
            out.push('/');
            out.push_str(name);
        }
    }
    if out.is_empty() || decoded.ends_with('/') {
        out.push('/');
    }
    (out != path).then_some(out)
}

#[cfg(test)]
#[path = "normalize_tests.rs"]
mod tests;
