//! Takes the start line and the headers of a message apart, and writes them in strict syntax.

use http::{HeaderMap, HeaderName, HeaderValue};

/// Maximum number of headers that a parser gets. A higher limit would cost hyper an allocation for
/// each message, so those of a longer message are handed over separately.
pub(crate) const HEADERS_MAX: usize = 100;
/// Maximum number of headers of a message.
pub(super) const ALL_HEADERS_MAX: usize = 1000;
/// The headers that determine where a message ends, and what becomes of its connection.
const FRAMING: [&str; 8] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// A start line and headers in strict syntax.
#[derive(Debug)]
pub(crate) struct Strict {
    /// The number of received bytes that it replaces.
    pub(crate) replaces: usize,
    pub(crate) head: Vec<u8>,
    /// The headers that `head` has no room for.
    pub(crate) more: HeaderMap,
}

/// The outcome of a repair.
#[derive(Debug)]
pub(crate) enum Repair {
    Done(Strict),
    /// The end of the headers has not arrived.
    Incomplete,
    /// It is not HTTP.
    Invalid,
}

/// The lines of a message up to the first empty one.
#[derive(Debug)]
pub(super) struct Lines<'a> {
    /// Their size in bytes, with the empty line.
    pub(super) length: usize,
    pub(super) start: &'a [u8],
    pub(super) headers: Vec<&'a [u8]>,
}

impl<'a> Lines<'a> {
    /// Returns `None` if there is no empty line yet.
    pub(super) fn split(bytes: &'a [u8]) -> Option<Self> {
        let mut length = 0;
        let mut lines = Vec::new();
        for line in bytes.split_inclusive(|byte| *byte == b'\n') {
            length += line.len();
            let line = line.strip_suffix(b"\n")?;
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            if line.is_empty() {
                let (start, headers) = lines.split_first()?;
                return Some(Self { length, start: *start, headers: headers.to_vec() });
            }
            lines.push(line);
        }
        None
    }

    /// Returns the headers, with folded lines joined by a space (RFC 9112, 5.2).
    pub(super) fn unfolded(&self) -> Vec<Vec<u8>> {
        let mut headers: Vec<Vec<u8>> = Vec::new();
        for line in &self.headers {
            match headers.last_mut().filter(|_| is_folded(line)) {
                Some(last) => last.extend(b" ".iter().chain(line.trim_ascii())),
                None => headers.push(line.trim_ascii_end().to_vec()),
            }
        }
        headers
    }

    /// Writes a message with this start line and these headers in place of the lines.
    pub(super) fn replace(&self, start: &[u8], headers: Vec<(HeaderName, HeaderValue)>) -> Strict {
        let fit = headers.len() <= HEADERS_MAX;
        let mut head = [start, b"\r\n"].concat();
        let mut more = HeaderMap::new();
        for (name, value) in headers {
            if fit || is_framing(name.as_ref()) {
                head.extend([name.as_ref(), &b": "[..], value.as_bytes(), b"\r\n"].concat());
            } else {
                more.append(name, value);
            }
        }
        head.extend(b"\r\n");
        Strict { replaces: self.length, head, more }
    }
}

/// Returns true for a line that continues the previous one.
pub(super) fn is_folded(line: &[u8]) -> bool {
    matches!(line.first(), Some(b' ' | b'\t'))
}

/// Returns true if a line, or a name alone, is one of the [`FRAMING`] headers.
pub(super) fn is_framing(line: &[u8]) -> bool {
    let name = line.split(|byte| *byte == b':').next().unwrap_or_default().trim_ascii();
    FRAMING.iter().any(|known| name.eq_ignore_ascii_case(known.as_bytes()))
}

/// Splits a header into its name, as it was written, and its value.
pub(super) fn name_and_value(line: &[u8]) -> Option<(&[u8], HeaderValue)> {
    let (name, value) = line.split_at(line.iter().position(|byte| *byte == b':')?);
    Some((name, HeaderValue::from_bytes(value.get(1..)?.trim_ascii()).ok()?))
}

/// Returns true for `Transfer-Encoding: identity`, which RFC 2616 defined to mean no encoding.
pub(crate) fn is_identity(name: &str, value: &[u8]) -> bool {
    value.eq_ignore_ascii_case(b"identity") && name.eq_ignore_ascii_case("transfer-encoding")
}

/// Repairs the status line and the headers at the start of `bytes`.
pub(crate) fn repair_response(bytes: &[u8]) -> Repair {
    if !bytes.iter().zip(b"HTTP/").all(|(byte, expected)| byte == expected) {
        return Repair::Invalid;
    }
    match Lines::split(bytes) {
        Some(lines) => response(&lines).map_or(Repair::Invalid, Repair::Done),
        None => Repair::Incomplete,
    }
}

fn response(lines: &Lines<'_>) -> Option<Strict> {
    let mut words = lines.start.split(u8::is_ascii_whitespace).filter(|word| !word.is_empty());
    let version: &[u8] = match words.next()? {
        b"HTTP/1.0" => b"HTTP/1.0 ",
        [.., b'/', b'1'..=b'9', b'.', b'0'..=b'9'] => b"HTTP/1.1 ",
        _ => return None,
    };
    let status = words.next()?;
    if lines.headers.len() > ALL_HEADERS_MAX {
        return None;
    }
    let mut headers = Vec::new();
    for line in lines.unfolded() {
        let (name, value) = name_and_value(&line)?;
        // Blanks before the colon are removed (RFC 9112, 5.1). Other invalid names cannot be sent.
        if let Ok(name) = HeaderName::from_bytes(name.trim_ascii_end())
            && !is_identity(name.as_str(), value.as_bytes())
        {
            headers.push((name, value));
        }
    }
    if !status.starts_with(b"1") {
        // If the task meant its response to end elsewhere, the rest must not reach another client.
        headers.push((http::header::CONNECTION, HeaderValue::from_static("close")));
    }
    Some(lines.replace(&[version, status, b" "].concat(), headers))
}
