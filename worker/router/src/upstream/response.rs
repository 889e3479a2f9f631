//! Reads a task's answer in HTTP/1: its head, and where its body ends (RFC 9112, 6.3).

use super::chunks::{Chunks, Damaged, Part};
use bytes::{Buf, Bytes};
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use std::mem::MaybeUninit;

/// Largest head of an answer, in bytes.
const HEAD_MAX: usize = 128 << 10;
/// Most headers of an answer.
const HEADERS_MAX: usize = 100;

/// The task does not answer in HTTP.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("the answer is not HTTP/1: {0}")]
pub(crate) struct Malformed(&'static str);

/// The head of an answer.
#[derive(Debug)]
pub(crate) struct Head {
    pub(crate) response: Response<()>,
    pub(crate) rest: Rest,
    /// The connection cannot be used for another request.
    pub(crate) last: bool,
}

impl Head {
    /// Takes it out of what was received. `None`: more is needed. `asks_head`: the request was for a head only.
    pub(crate) fn take(received: &mut Bytes, asks_head: bool) -> Result<Option<Self>, Malformed> {
        loop {
            let mut lines = [const { MaybeUninit::uninit() }; HEADERS_MAX];
            let mut head = httparse::Response::new(&mut []);
            let parsed = httparse::ParserConfig::default()
                .parse_response_with_uninit_headers(&mut head, received, &mut lines)
                .map_err(|_| Malformed("its head cannot be read"))?;
            let httparse::Status::Complete(length) = parsed else {
                return match received.len() > HEAD_MAX {
                    true => Err(Malformed("its head is too large")),
                    false => Ok(None),
                };
            };
            let status = head
                .code
                .and_then(|code| StatusCode::from_u16(code).ok())
                .ok_or(Malformed("its status is none"))?;
            let switches = status == StatusCode::SWITCHING_PROTOCOLS;
            if status.is_informational() && !switches {
                // Those that are sent to be read on the way, such as early hints.
                received.advance(length);
                continue;
            }
            let mut response = Response::new(());
            *response.status_mut() = status;
            let framing = read_headers(head.headers, received, response.headers_mut())?;
            let http10 = head.version == Some(0);
            let empty = matches!(status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
            let rest = match asks_head || switches || empty {
                true => Rest::Length(0),
                false => framing.rest(http10)?,
            };
            let closes = framing.close || http10 && !framing.keep_alive;
            received.advance(length);
            return Ok(Some(Self {
                last: closes || switches || matches!(rest, Rest::UntilClosed),
                response,
                rest,
            }));
        }
    }
}

/// What headers say of the end of the body, and of the connection.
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
        let said = text.iter().try_fold(0_u64, |number, digit| {
            let digit = char::from(*digit).to_digit(10)?;
            number.checked_mul(10)?.checked_add(digit.into())
        });
        let differs = self.length.is_some() && self.length != said;
        self.bad_length |= text.is_empty() || said.is_none() || differs;
        self.length = said;
    }

    fn rest(&self, http10: bool) -> Result<Rest, Malformed> {
        match self.chunked {
            Some(_) if http10 => Err(Malformed("HTTP/1.0 has no chunks")),
            Some(true) => Ok(Rest::Chunks(Chunks::default())),
            Some(false) => Ok(Rest::UntilClosed),
            None if self.bad_length => {
                Err(Malformed("it says two lengths, or none that is a number"))
            }
            None => Ok(self.length.map_or(Rest::UntilClosed, Rest::Length)),
        }
    }
}

/// Reads the lines of a head, which are parts of `received`.
fn read_headers(
    lines: &[httparse::Header<'_>],
    received: &Bytes,
    headers: &mut HeaderMap,
) -> Result<Framing, Malformed> {
    let unreadable = Malformed("a header cannot be read");
    let mut framing = Framing::default();
    // With room for the ID of the request.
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
            // Most answers have this line, and it would only have to be removed again.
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

/// What is left of an answer's body.
#[derive(Debug)]
pub(crate) enum Rest {
    Length(u64),
    Chunks(Chunks),
    /// All until the task closes the connection.
    UntilClosed,
}

impl Rest {
    /// Returns true if all was read.
    pub(crate) fn has_ended(&self) -> bool {
        match self {
            Self::Length(left) => *left == 0,
            Self::Chunks(chunks) => chunks.have_ended(),
            Self::UntilClosed => false,
        }
    }

    /// Returns the number of bytes that are left, if the task has said it.
    pub(crate) fn length(&self) -> Option<u64> {
        match self {
            Self::Length(left) => Some(*left),
            Self::Chunks(_) | Self::UntilClosed => None,
        }
    }

    /// Takes the next part out of what was received. `None`: more is needed, or it was the last one.
    pub(crate) fn take(&mut self, received: &mut Bytes) -> Result<Option<Part>, Damaged> {
        let data = match self {
            Self::Chunks(chunks) => return chunks.next(received),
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
