//! Repairs the requests of a client. One that is beyond repair is replaced by a stand-in, so that
//! it gets an error page and a line in the access log like any other.

use super::head::{
    ALL_HEADERS_MAX, HEADERS_MAX, Lines, Strict, is_folded, is_framing, name_and_value,
};
use super::io::Messages;
use crate::upstream::Chunked;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, Method, Request, Uri};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::mem::MaybeUninit;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};

/// Maximum size in bytes of the target and of the host that a stand-in repeats for the log.
const LOGGED_MAX: usize = 2048;

const BAD_LINE: Refusal = Refusal::Malformed("The request line is not valid HTTP/1.");
const BAD_HEADER: Refusal = Refusal::Malformed("A header has an invalid name or value.");
const BAD_FOLD: Refusal =
    Refusal::Malformed("A header that frames the request is folded over several lines.");
const BAD_LENGTH: Refusal = Refusal::Malformed("The Content-Length is invalid or inconsistent.");
const BAD_ENCODING: Refusal =
    Refusal::Malformed("The only supported Transfer-Encoding is a single chunked, in HTTP/1.1.");

/// Why a request was replaced. It is among the extensions of the stand-in.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    Malformed(&'static str),
    /// The headers are too many or too large.
    TooLarge,
}

/// What belongs to the requests of a connection, but cannot pass through hyper. Only one thread
/// uses it, but hyper requires connections to be `Send`.
#[derive(Debug, Default)]
pub(crate) struct RequestNotes {
    any: AtomicBool,
    /// The number of requests that hyper has delivered.
    delivered: AtomicU64,
    /// By the number of the request.
    notes: Mutex<BTreeMap<u64, Result<HeaderMap, Refusal>>>,
}

impl RequestNotes {
    /// Adds to a request what belongs to it. Must be called once for each, in order.
    pub(crate) fn complete<B>(&self, request: &mut Request<B>) {
        let number = self.delivered.load(Relaxed);
        self.delivered.store(number + 1, Relaxed);
        if !self.any.load(Relaxed) {
            return;
        }
        match self.notes.lock().remove(&number) {
            Some(Ok(more)) => request.headers_mut().extend(more),
            Some(Err(refusal)) => drop(request.extensions_mut().insert(refusal)),
            None => {}
        }
    }

    fn add(&self, number: u64, note: Result<HeaderMap, Refusal>) {
        self.notes.lock().insert(number, note);
        self.any.store(true, Relaxed);
    }
}

/// What the next bytes of the connection are.
#[derive(Debug)]
enum Next {
    Head,
    /// This many bytes of a body.
    Body(u64),
    Chunks(Chunked),
    /// Possibly another protocol. All further bytes pass unchanged.
    Unknown,
    /// What follows a refused request, which nobody must take for a request.
    Discarded,
}

/// The requests on a connection from a client.
#[derive(Debug)]
pub(crate) struct Requests {
    next: Next,
    /// The number of requests so far.
    count: u64,
    /// Maximum size of the request line and headers, in bytes.
    head_max: usize,
    notes: Arc<RequestNotes>,
}

impl Requests {
    pub(crate) fn new(head_max: usize, notes: Arc<RequestNotes>) -> Self {
        Self { next: Next::Head, count: 0, head_max, notes }
    }

    /// Consumes one head or part of a body, and returns its size.
    fn step(&mut self, bytes: &[u8]) -> usize {
        match &mut self.next {
            // Some clients send an empty line after a body (RFC 9112, 2.2).
            Next::Head if matches!(bytes.first(), Some(b'\r' | b'\n')) => 1,
            Next::Head => match parse(bytes, self.head_max) {
                Ok(Some(head)) if is_regular(head.target) => self.begin(head.next, head.length),
                Ok(_) | Err(_) => 0,
            },
            Next::Body(left) => {
                let here = bytes.len().min(usize::try_from(*left).unwrap_or(usize::MAX));
                *left -= here as u64;
                if *left == 0 {
                    self.next = Next::Head;
                }
                here
            }
            Next::Chunks(chunks) => {
                let mut rest = Bytes::copy_from_slice(bytes);
                let mut part = chunks.next(&mut rest);
                while let Ok(Some(_)) = part {
                    part = chunks.next(&mut rest);
                }
                if part.is_err() {
                    self.next = Next::Unknown;
                    return bytes.len();
                }
                if chunks.is_complete() {
                    self.next = Next::Head;
                }
                bytes.len() - rest.len()
            }
            Next::Unknown => bytes.len(),
            Next::Discarded => 0,
        }
    }

    fn begin(&mut self, next: Next, length: usize) -> usize {
        self.next = next;
        self.count += 1;
        length
    }

    /// Returns the strict form of a request and what follows it; `None` if it is incomplete.
    fn strict(&self, bytes: &[u8]) -> Result<Option<(Strict, Next)>, Refusal> {
        let lines = Lines::split(bytes);
        if lines.as_ref().map_or(bytes.len(), |lines| lines.length) > self.head_max {
            return Err(Refusal::TooLarge);
        }
        let Some(lines) = lines else {
            // Another protocol, such as TLS, would never send an empty line.
            let method = bytes.split(|byte| *byte == b' ').next().unwrap_or_default();
            return Method::from_bytes(method).map(|_| None).map_err(|_| BAD_LINE);
        };
        let strict = rewrite(&lines)?;
        let next = parse(&strict.head, self.head_max)?.ok_or(BAD_LINE)?.next;
        Ok(Some((strict, next)))
    }
}

impl Messages for Requests {
    fn pass(&mut self, bytes: &[u8]) -> usize {
        let mut passed = 0;
        while let Some(rest) = bytes.get(passed..).filter(|rest| !rest.is_empty()) {
            match self.step(rest) {
                0 => break,
                length => passed += length,
            }
        }
        passed
    }

    fn repair(&mut self, bytes: &[u8]) -> Option<(usize, Vec<u8>)> {
        if matches!(self.next, Next::Discarded) {
            return Some((bytes.len(), Vec::new()));
        }
        match self.strict(bytes).transpose()? {
            Ok((strict, next)) => {
                if !strict.more.is_empty() {
                    self.notes.add(self.count, Ok(strict.more));
                }
                Some((self.begin(next, strict.replaces), strict.head))
            }
            Err(refusal) => {
                self.notes.add(self.count, Err(refusal));
                Some((self.begin(Next::Discarded, bytes.len()), stand_in(bytes)))
            }
        }
    }
}

/// A request line and headers in strict syntax.
struct Head<'a> {
    length: usize,
    target: &'a str,
    next: Next,
}

/// Parses a request with the parser that hyper uses; `None` if it is incomplete.
fn parse(bytes: &[u8], head_max: usize) -> Result<Option<Head<'_>>, Refusal> {
    let mut lines = [const { MaybeUninit::uninit() }; HEADERS_MAX];
    let mut head = httparse::Request::new(&mut []);
    let length = match head.parse_with_uninit_headers(bytes, &mut lines) {
        Ok(httparse::Status::Complete(length)) if length <= head_max => length,
        Ok(httparse::Status::Partial) => return Ok(None),
        Ok(_) | Err(httparse::Error::TooManyHeaders) => return Err(Refusal::TooLarge),
        Err(_) => return Err(BAD_LINE),
    };
    Ok(Some(Head { length, target: head.path.unwrap_or_default(), next: body(&head)? }))
}

/// Determines what follows the headers (RFC 9112, 6.3).
fn body(head: &httparse::Request<'_, '_>) -> Result<Next, Refusal> {
    let (mut length, mut chunked) = (None, false);
    let mut upgrades = head.method == Some("CONNECT");
    for line in &*head.headers {
        if line.name.eq_ignore_ascii_case("content-length") {
            let digits = line.value.iter().all(u8::is_ascii_digit);
            let number = str::from_utf8(line.value).ok().and_then(|text| text.parse::<u64>().ok());
            let number = number.filter(|number| digits && length.is_none_or(|old| old == *number));
            length = Some(number.ok_or(BAD_LENGTH)?);
        } else if line.name.eq_ignore_ascii_case("transfer-encoding") {
            if chunked || head.version != Some(1) || !line.value.eq_ignore_ascii_case(b"chunked") {
                return Err(BAD_ENCODING);
            }
            chunked = true;
        } else {
            upgrades |= line.name.eq_ignore_ascii_case("upgrade");
        }
    }
    Ok(match (chunked, length) {
        _ if upgrades => Next::Unknown,
        // hyper closes the connection after such a request.
        (true, Some(_)) => Next::Unknown,
        (true, None) => Next::Chunks(Chunked::default()),
        (false, None | Some(0)) => Next::Head,
        (false, Some(length)) => Next::Body(length),
    })
}

/// Fast path for most targets, which hyper accepts. Has no early exit, so that it can be vectorized.
fn is_regular(target: &str) -> bool {
    let odd = |byte| matches!(byte, b'"' | b'<' | b'>' | b'`');
    target.starts_with('/') && !target.bytes().fold(false, |any, byte| any | odd(byte))
}

fn rewrite(lines: &Lines<'_>) -> Result<Strict, Refusal> {
    let words: Vec<&[u8]> = lines.start.split(|byte| *byte == b' ').collect();
    let &[method, target, version] = words.as_slice() else {
        return Err(BAD_LINE);
    };
    let target = encoded(target).ok_or(BAD_LINE)?;
    if lines.headers.len() > ALL_HEADERS_MAX {
        return Err(Refusal::TooLarge);
    }
    // A proxy before this one may have read such a line as a header of its own, or not at all.
    let frames = |pair: &[&[u8]]| {
        pair.last().is_some_and(|line| is_folded(line)) && pair.iter().any(|line| is_framing(line))
    };
    if lines.headers.windows(2).any(frames) {
        return Err(BAD_FOLD);
    }
    // Nor may trimming make sense of a line that such a proxy has read differently.
    let control = |byte: &u8| byte.is_ascii_control() && *byte != b'\t';
    if lines.headers.iter().any(|line| line.trim_ascii().is_empty() || line.iter().any(control)) {
        return Err(BAD_HEADER);
    }
    let header = |line: &Vec<u8>| {
        let (name, value) = name_and_value(line)?;
        Some((HeaderName::from_bytes(name).ok()?, value))
    };
    let headers = lines.unfolded().iter().map(header).collect::<Option<_>>().ok_or(BAD_HEADER)?;
    Ok(lines.replace(&[method, &target, version].join(&b' '), headers))
}

/// Percent-encodes the characters that clients send, but that a [`Uri`] cannot hold. `None` if the
/// target is invalid even then.
fn encoded(target: &[u8]) -> Option<Vec<u8>> {
    let is_text = str::from_utf8(target).is_ok();
    let mut out = Vec::with_capacity(target.len());
    let mut in_query = false;
    for &byte in target {
        in_query |= byte == b'?';
        match byte {
            b'`' if in_query => out.push(byte),
            0x80.. if is_text => out.push(byte),
            b'"' | b'<' | b'>' | b'`' | 0x80.. => out.extend(format!("%{byte:02X}").bytes()),
            _ => out.push(byte),
        }
    }
    Uri::try_from(out.as_slice()).is_ok().then_some(out)
}

/// Returns a request without a body that closes the connection, with as much of the method, the
/// target and the host of a refused one as is valid.
fn stand_in(bytes: &[u8]) -> Vec<u8> {
    let mut lines = bytes.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii);
    let mut words = lines.next().unwrap_or_default().split(|byte| *byte == b' ');
    let short = |text: &&[u8]| text.len() <= LOGGED_MAX;
    let method = words.next().filter(short).and_then(|word| Method::from_bytes(word).ok());
    let method = method.unwrap_or_default();
    let target = words.next().filter(short).filter(|word| word.starts_with(b"/"));
    let target = target.and_then(encoded).unwrap_or_else(|| b"/".to_vec());
    let mut head = [method.as_str().as_bytes(), &target, b"HTTP/1.1\r\n"].join(&b' ');
    let headers = lines.take_while(|line| !line.is_empty()).filter(short);
    let mut headers = headers.filter_map(name_and_value);
    if let Some((_, host)) = headers.find(|(name, _)| name.eq_ignore_ascii_case(b"host")) {
        head.extend([b"host: ", host.as_bytes(), b"\r\n"].concat());
    }
    head.extend(b"connection: close\r\n\r\n");
    head
}
