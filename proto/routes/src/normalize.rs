//! Normalizes host names and paths, so that each has one spelling: the one that routes are matched by.
//!
//! What two servers could read in two ways is refused: a route that protects `/admin` must see every
//! request that a task would answer from there.

use std::borrow::Cow;
use std::net::Ipv6Addr;

/// Longest host name, in bytes (RFC 1035).
const HOST_MAX: usize = 253;
/// Longest part of a host name between dots, in bytes (RFC 1035).
const LABEL_MAX: usize = 63;

/// Why a host name or a path is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Not a host name.
    #[error(
        "expected a host name of letters, digits, hyphens and dots (others as browsers send them: xn--...)"
    )]
    Host,
    /// Not a port behind the host name.
    #[error("expected a port from 0 to 65535 behind the host name")]
    Port,
    /// Does not begin with a slash.
    #[error("expected a path that begins with /")]
    Start,
    /// A percent sign without two hexadecimal digits, or an encoded zero.
    #[error("expected two hexadecimal digits other than 00 behind %")]
    Percent,
    /// A control character, or the beginning of a query or fragment.
    #[error("expected a path without control characters, ? and #")]
    Character,
    /// Leads above the root.
    #[error("the path leads above /")]
    Above,
    /// Dots beside an encoded slash, a backslash or a semicolon: servers disagree on what they mean.
    #[error("the path has . or .. beside an encoded slash, a backslash or a semicolon")]
    Dots,
}

/// Returns a host name in lower case, without its port and final dot. IPv6 addresses keep their
/// brackets. An empty one stays empty: only routes without a host take it.
///
/// # Errors
/// It is not a host name, or its port is none.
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
    match name.bytes().any(|byte| byte.is_ascii_uppercase()) {
        true => Ok(Cow::Owned(name.to_ascii_lowercase())),
        false => Ok(Cow::Borrowed(name)),
    }
}

/// Recognizes most names that need no change. Looks at all letters without an early end: so the compiler can
/// take many at once.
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

/// Underscores are not for host names, but people have them, and browsers send them.
fn is_label(text: &str) -> bool {
    let known = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_';
    !text.is_empty() && text.len() <= LABEL_MAX && text.bytes().all(known)
}

/// Returns a path without `.`, `..` and double slashes, and with one spelling for each character:
/// plain where that means the same, else encoded in capitals. Encoded slashes stay encoded. Send it to
/// tasks as it is returned, so that they see what was matched.
///
/// # Errors
/// It has no single safe meaning.
pub fn path(text: &str) -> Result<Cow<'_, str>, Refusal> {
    if !text.starts_with('/') {
        return Err(Refusal::Start);
    }
    if is_normal(text) {
        return Ok(Cow::Borrowed(text));
    }
    without_dots(&respell(text)?).map(Cow::Owned)
}

/// Recognizes most paths that need no change.
fn is_normal(text: &str) -> bool {
    let mut before = 0;
    text.bytes().all(|byte| {
        let step = before == b'/' && matches!(byte, b'/' | b'.');
        before = byte;
        !step && (byte == b'/' || is_plain(byte) || matches!(byte, b'+' | b';'))
    })
}

/// Characters that mean the same whether they are encoded or not. Not so `+`, which some servers read as
/// a space, and `;`, which begins parameters.
fn is_plain(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~!$&'()*,:=@".contains(&byte)
}

/// Gives each character its one spelling.
fn respell(text: &str) -> Result<String, Refusal> {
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

/// A server that decodes first, or cuts parameters off, would find `.` or `..` in this segment.
fn hides_dots(segment: &str) -> bool {
    let decoded = decode_separators(segment);
    decoded.split('/').map(without_parameters).any(|name| matches!(name, "." | ".."))
}

/// Decodes what separates segments and their parameters for some servers.
fn decode_separators(text: &str) -> String {
    text.replace("%2F", "/").replace("%5C", "/").replace("%3B", ";")
}

fn without_parameters(segment: &str) -> &str {
    segment.split(';').next().unwrap_or_default()
}

/// Returns what a lenient server makes of a normalized path: one that takes encoded slashes and
/// backslashes for slashes, and cuts parameters off (`/a;x=1/b`). `None`: the same.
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
