//! Normalizes host names and paths to the canonical form in which routes match them.
//!
//! A route that protects `/admin` must see every request that a task would serve from there, so the
//! table also checks the other ways in which servers read a path.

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
/// decoded unless it is a separator or unsafe, otherwise percent-encoded in uppercase. Routes match
/// this form; tasks get that of [`forwarded_path`].
///
/// # Errors
/// The path is invalid.
pub fn path(text: &str) -> Result<Cow<'_, str>, Refusal> {
    if !text.starts_with('/') {
        return Err(Refusal::Start);
    }
    if is_normal(text) {
        return Ok(Cow::Borrowed(text));
    }
    without_dots(&canonical_encoding(text, is_plain, is_plain)?).map(Cow::Owned)
}

/// Returns a path as Traefik forwards it: like [`path`], but reserved characters stay as they were
/// sent, since they do not equal their escapes (RFC 3986, 2.2).
///
/// # Errors
/// The path is invalid.
pub fn forwarded_path(text: &str) -> Result<String, Refusal> {
    let unreserved = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let bare = |byte| is_plain(byte) || matches!(byte, b'[' | b']');
    without_dots(&canonical_encoding(text, unreserved, bare)?)
}

/// Returns a path with its dots and slashes, as a server reads it that decodes nothing, and as one
/// does that decodes.
pub(crate) fn spellings(text: &str) -> Result<[String; 2], Refusal> {
    let undecoded = canonical_encoding(text, |_| false, is_plain)?;
    Ok([undecoded, canonical_encoding(text, is_plain, is_plain)?])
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

/// Characters that match whether or not they are encoded. Excludes `+`, which some servers
/// read as a space, and `;`, which starts parameters.
fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~!$&'()*,:=@".contains(&byte)
}

/// Decodes the escapes of `decoded` characters, and encodes the characters that may not be `bare`.
fn canonical_encoding(
    text: &str,
    decoded: fn(u8) -> bool,
    bare: fn(u8) -> bool,
) -> Result<String, Refusal> {
    let mut out = String::with_capacity(text.len());
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match byte {
            b'%' => {
                let mut digit = || bytes.next().and_then(|digit| char::from(digit).to_digit(16));
                let code = digit().zip(digit()).map(|(high, low)| high * 16 + low);
                match code.and_then(|code| u8::try_from(code).ok()) {
                    None | Some(0) => return Err(Refusal::Percent),
                    Some(byte) if decoded(byte) => out.push(char::from(byte)),
                    Some(byte) => encode(byte, &mut out),
                }
            }
            b'?' | b'#' => return Err(Refusal::Character),
            byte if byte.is_ascii_control() => return Err(Refusal::Character),
            b'/' | b'+' | b';' => out.push(char::from(byte)),
            byte if bare(byte) => out.push(char::from(byte)),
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
    for segment in text.split('/') {
        match segment {
            "" | "." => {}
            ".." => {
                let parent = out.rfind('/').ok_or(Refusal::Above)?;
                out.truncate(parent);
            }
            _ => {
                out.push('/');
                out.push_str(segment);
            }
        }
    }
    if out.is_empty() || text.ends_with('/') {
        out.push('/');
    }
    Ok(out)
}

#[cfg(test)]
#[path = "normalize_tests.rs"]
mod tests;
