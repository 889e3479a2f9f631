//! Parses a task's HTTP/1 response: the headers and the framing of the body (RFC 9112, 6.3).

use super::chunked::{Chunked, InvalidChunk, Part};
use crate::repair::{HEADERS_MAX, Repair, is_identity, repair_response};
use bytes::{Buf, Bytes};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use std::mem::MaybeUninit;

/// Maximum size of the status line and headers, in bytes.
const HEAD_MAX: usize = 128 << 10;

/// The task's response is not valid HTTP.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the response is not valid HTTP/1: {0}")]
pub(crate) struct Malformed(&'static str);

/// Checks whether another response follows one with this status.
pub(crate) fn is_interim(status: StatusCode) -> bool {
    status.is_informational() && status != StatusCode::SWITCHING_PROTOCOLS
}

/// The status and headers of a response.
#[derive(Debug)]
pub(crate) struct Head {
    pub(crate) response: Response<()>,
    pub(crate) rest: BodyDecoder,
    /// True if the connection cannot be reused.
    pub(crate) last: bool,
}

impl Head {
    /// Consumes the headers from `received`. Returns `None` if more input is needed. `is_head` is
    /// true for a response to a `HEAD` request.
    pub(crate) fn take(received: &mut Bytes, is_head: bool) -> Result<Option<Self>, Malformed> {
        // The headers that the parser has no room for, if the response has been repaired.
        let mut repaired: Option<HeaderMap> = None;
        loop {
            let mut lines = [const { MaybeUninit::uninit() }; HEADERS_MAX];
            let mut head = httparse::Response::new(&mut []);
            let parsed = httparse::ParserConfig::default()
                .parse_response_with_uninit_headers(&mut head, received, &mut lines);
            let identity = || head.headers.iter().any(|line| is_identity(line.name, line.value));
            let length = match parsed {
                Ok(httparse::Status::Complete(length)) if !identity() => length,
                Ok(httparse::Status::Partial) => return incomplete(received),
                Ok(_) | Err(_) => match repair_response(received) {
                    Repair::Done(strict) if repaired.is_none() => {
                        received.advance(strict.replaces);
                        *received = [&strict.head, &**received].concat().into();
                        repaired = Some(strict.more);
                        continue;
                    }
                    Repair::Incomplete => return incomplete(received),
                    Repair::Done(_) | Repair::Invalid => {
                        return Err(Malformed("the headers cannot be parsed"));
                    }
                },
            };
            let more = repaired.take();
            let status = head
                .code
                .and_then(|code| StatusCode::from_u16(code).ok())
                .ok_or(Malformed("the status code is invalid"))?;
            let switches = status == StatusCode::SWITCHING_PROTOCOLS;
            let mut response = Response::new(());
            *response.status_mut() = status;
            let framing = read_headers(head.headers, received, response.headers_mut())?;
            if let Some(more) = more {
                response.headers_mut().extend(more);
            }
            let http10 = head.version == Some(0);
            let empty = matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
            let rest = if is_head || status.is_informational() || empty {
                BodyDecoder::Length(0)
            } else {
                framing.rest(http10)?
            };
            let closes = framing.close || http10 && !framing.keep_alive;
            received.advance(length);
            return Ok(Some(Self {
                last: closes || switches || matches!(rest, BodyDecoder::UntilClosed),
                response,
                rest,
            }));
        }
    }
}

fn incomplete(received: &Bytes) -> Result<Option<Head>, Malformed> {
    if received.len() > HEAD_MAX { Err(Malformed("the headers are too large")) } else { Ok(None) }
}

/// The body framing and connection options that the headers specify.
#[derive(Debug, Default)]
struct Framing {
    length: Option<u64>,
    bad_length: bool,
    /// Whether the last encoding is `chunked`, if there is one.
    chunked: Option<bool>,
    close: bool,
    keep_alive: bool,
}

impl Framing {
    fn add_length(&mut self, text: &[u8]) {
        let length = text.iter().try_fold(0_u64, |number, digit| {
            let digit = char::from(*digit).to_digit(10)?;
            number.checked_mul(10)?.checked_add(digit.into())
        });
        let differs = self.length.is_some() && self.length != length;
        self.bad_length |= text.is_empty() || length.is_none() || differs;
        self.length = length;
    }

    fn rest(&self, http10: bool) -> Result<BodyDecoder, Malformed> {
        match self.chunked {
            Some(_) if http10 => Err(Malformed("HTTP/1.0 does not support chunked encoding")),
            Some(true) => Ok(BodyDecoder::Chunked(Chunked::default())),
            Some(false) => Ok(BodyDecoder::UntilClosed),
            None if self.bad_length => {
                Err(Malformed("the content length is invalid or inconsistent"))
            }
            None => Ok(self.length.map_or(BodyDecoder::UntilClosed, BodyDecoder::Length)),
        }
    }
}

/// Converts the parsed headers, which are slices of `received`.
fn read_headers(
    lines: &[httparse::Header<'_>],
    received: &Bytes,
    headers: &mut HeaderMap,
) -> Result<Framing, Malformed> {
    let unreadable = Malformed("a header is invalid");
    let mut framing = Framing::default();
    // One more for the request ID.
    headers.reserve(lines.len() + 1);
    for line in lines {
        let name = HeaderName::from_bytes(line.name.as_bytes()).map_err(|_| unreadable)?;
        let mut items = line.value.split(|byte| *byte == b',').map(<[u8]>::trim_ascii);
        match name.as_str() {
            "content-length" => items.for_each(|text| framing.add_length(text)),
            "transfer-encoding" => {
                let last = items.next_back();
                framing.chunked = last.map(|last| last.eq_ignore_ascii_case(b"chunked"));
            }
            // Most responses have this header, and it would only be stripped again.
            "connection" if line.value == b"keep-alive" => {
                framing.keep_alive = true;
                continue;
            }
            "connection" => items.for_each(|option| {
                framing.close |= option.eq_ignore_ascii_case(b"close");
                framing.keep_alive |= option.eq_ignore_ascii_case(b"keep-alive");
            }),
            _ => {}
        }
        let value = HeaderValue::from_maybe_shared(received.slice_ref(line.value));
        headers.append(name, value.map_err(|_| unreadable)?);
    }
    Ok(framing)
}

/// Decodes the remainder of a response body.
#[derive(Debug)]
pub(crate) enum BodyDecoder {
    Length(u64),
    Chunked(Chunked),
    /// Everything until the task closes the connection.
    UntilClosed,
}

impl BodyDecoder {
    /// Returns true once the whole body has been read.
    pub(crate) fn has_ended(&self) -> bool {
        match self {
            Self::Length(left) => *left == 0,
            Self::Chunked(chunks) => chunks.is_complete(),
            Self::UntilClosed => false,
        }
    }

    /// Returns the number of remaining bytes, if the task sent a length.
    pub(crate) fn length(&self) -> Option<u64> {
        match self {
            Self::Length(left) => Some(*left),
            Self::Chunked(_) | Self::UntilClosed => None,
        }
    }

    /// Consumes the next frame from `received`. Returns `None` if more input is needed or the body
    /// is complete.
    pub(crate) fn take(&mut self, received: &mut Bytes) -> Result<Option<Part>, InvalidChunk> {
        let data = match self {
            Self::Chunked(chunks) => return chunks.next(received),
            Self::UntilClosed => std::mem::take(received),
            Self::Length(left) => {
                let here = usize::try_from(*left).unwrap_or(usize::MAX);
                let data = received.split_to(received.len().min(here));
                *left -= data.len() as u64;
                data
            }
        };
        Ok((!data.is_empty()).then_some(Part::Data(data)))
    }
}
