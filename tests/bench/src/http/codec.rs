//! Encodes the requests of a connection and decodes their responses, in HTTP/1.1 or HTTP/2. Pure.
//!
//! The load generator shares a core with the server. A full client would take as long per request
//! as a proxy does, and the results would only measure its own queue.

use crate::http::site::{BODY, HOST};
use anyhow::{Context, bail, ensure};

/// The protocol of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// HTTP/1.1 without encryption.
    Http1,
    /// HTTP/2 with TLS 1.3.
    Http2Tls,
}

// Types of frames, and flags (RFC 9113, 6).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// `GET`, `https` and `/` in the static table of HPACK (RFC 7541, appendix A).
const GET_ROOT: [u8; 3] = [0x82, 0x87, 0x84];
/// An `:authority` that is added to the dynamic table, and the index of the first entry there.
const NEW_AUTHORITY: u8 = 0x41;
const SAME_AUTHORITY: u8 = 0xbe;
/// Flow control window of a connection: more than any round transfers.
const WINDOW: u32 = 1 << 30;

/// The client side of one connection. `T` is the context that the caller keeps for each request.
#[derive(Debug)]
pub(super) struct Codec<T> {
    protocol: Protocol,
    /// Bytes to send.
    pub(super) unsent: Vec<u8>,
    /// An incomplete response or frame.
    unread: Vec<u8>,
    open: Vec<Open<T>>,
    next_stream: u32,
}

#[derive(Debug)]
struct Open<T> {
    stream: u32,
    /// Bytes of the body received so far.
    body: usize,
    note: T,
}

impl<T> Codec<T> {
    pub(super) fn new(protocol: Protocol) -> Self {
        let mut unsent = Vec::new();
        if protocol == Protocol::Http2Tls {
            unsent.extend(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
            frame(&mut unsent, SETTINGS, 0, 0, &[]);
            frame(&mut unsent, WINDOW_UPDATE, 0, 0, &[&WINDOW.to_be_bytes()]);
        }
        Self { protocol, unsent, unread: Vec::new(), open: Vec::new(), next_stream: 1 }
    }

    /// Queues a request.
    pub(super) fn request(&mut self, note: T) {
        let (stream, out) = (self.next_stream, &mut self.unsent);
        let host = HOST.as_bytes();
        let [.., length] = host.len().to_be_bytes();
        match self.protocol {
            Protocol::Http1 => [b"GET / HTTP/1.1\r\nHost: ", host, b"\r\n\r\n"]
                .iter()
                .for_each(|part| out.extend_from_slice(part)),
            Protocol::Http2Tls => {
                let block: &[&[u8]] = match stream {
                    1 => &[&GET_ROOT, &[NEW_AUTHORITY, length], host],
                    _ => &[&GET_ROOT, &[SAME_AUTHORITY]],
                };
                frame(out, HEADERS, END_HEADERS | END_STREAM, stream, block);
            }
        }
        self.next_stream += 2;
        self.open.push(Open { stream, body: 0, note });
    }

    /// Decodes bytes from the proxy, and appends the requests that have completed. Anything but the
    /// server's own body is an error, since a proxy that rejects requests would look fast.
    pub(super) fn receive(&mut self, bytes: &[u8], completed: &mut Vec<T>) -> anyhow::Result<()> {
        let mut unread = std::mem::take(&mut self.unread);
        unread.extend_from_slice(bytes);
        let mut rest = unread.as_slice();
        while let Some(after) = match self.protocol {
            _ if rest.is_empty() => None,
            Protocol::Http1 => self.read_response(rest, completed)?,
            Protocol::Http2Tls => self.read_frame(rest, completed)?,
        } {
            rest = after;
        }
        unread.drain(..unread.len() - rest.len());
        self.unread = unread;
        Ok(())
    }

    /// Returns the bytes after the first response, if that is complete.
    fn read_response<'a>(
        &mut self,
        bytes: &'a [u8],
        completed: &mut Vec<T>,
    ) -> anyhow::Result<Option<&'a [u8]>> {
        let mut lines = [httparse::EMPTY_HEADER; 16];
        let mut head = httparse::Response::new(&mut lines);
        let httparse::Status::Complete(length) = head.parse(bytes)? else {
            return Ok(None);
        };
        ensure!(head.code == Some(200), "a response has status {:?}", head.code);
        let Some((response, rest)) = bytes.split_at_checked(length + BODY.len()) else {
            return Ok(None);
        };
        ensure!(response.ends_with(BODY.as_bytes()), "unexpected body");
        completed.push(self.open.pop().context("a response without a request")?.note);
        Ok(Some(rest))
    }

    /// Returns the bytes after the first frame, if that is complete.
    fn read_frame<'a>(
        &mut self,
        bytes: &'a [u8],
        completed: &mut Vec<T>,
    ) -> anyhow::Result<Option<&'a [u8]>> {
        let Some((&[a, b, c, kind, flags, stream @ ..], rest)) = bytes.split_first_chunk::<9>()
        else {
            return Ok(None);
        };
        let length = u32::from_be_bytes([0, a, b, c]).try_into()?;
        let Some((payload, rest)) = rest.split_at_checked(length) else {
            return Ok(None);
        };
        match kind {
            DATA | HEADERS => {
                let stream = u32::from_be_bytes(stream);
                let (at, open) = self
                    .open
                    .iter_mut()
                    .enumerate()
                    .find(|(_, open)| open.stream == stream)
                    .context("a response without a request")?;
                let data = if kind == DATA { payload } else { &[] };
                let expected = BODY.as_bytes().get(open.body..open.body + data.len());
                ensure!(expected == Some(data), "unexpected body");
                open.body += data.len();
                if flags & END_STREAM != 0 {
                    ensure!(open.body == BODY.len(), "truncated response");
                    completed.push(self.open.swap_remove(at).note);
                }
            }
            SETTINGS if flags & ACK == 0 => frame(&mut self.unsent, SETTINGS, ACK, 0, &[]),
            PING if flags & ACK == 0 => frame(&mut self.unsent, PING, ACK, 0, &[payload]),
            RST_STREAM | GOAWAY => bail!("the proxy aborted: frame {kind}, {payload:?}"),
            _ => {}
        }
        Ok(Some(rest))
    }
}

fn frame(out: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[&[u8]]) {
    let length: usize = payload.iter().map(|part| part.len()).sum();
    let [.., a, b, c] = length.to_be_bytes();
    out.extend([a, b, c, kind, flags]);
    out.extend(stream.to_be_bytes());
    payload.iter().for_each(|part| out.extend_from_slice(part));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Sends a request for each of `notes`, feeds in `bytes` one at a time, and returns the
    /// completed requests.
    fn completed(protocol: Protocol, notes: &str, bytes: &[u8]) -> anyhow::Result<String> {
        let mut codec = Codec::new(protocol);
        notes.chars().for_each(|note| codec.request(note));
        let mut completed = Vec::new();
        for byte in bytes {
            codec.receive(&[*byte], &mut completed)?;
        }
        Ok(completed.into_iter().collect())
    }

    fn frames(all: &[(u8, u8, u32, &str)]) -> Vec<u8> {
        let mut bytes = Vec::new();
        for (kind, flags, stream, payload) in all {
            frame(&mut bytes, *kind, *flags, *stream, &[payload.as_bytes()]);
        }
        bytes
    }

    #[test]
    fn a_request_completes_with_the_last_byte_of_its_response() {
        let response = b"HTTP/1.1 200 OK\r\ncontent-length: 6\r\n\r\nhello\n";
        assert_eq!(completed(Protocol::Http1, "a", response).unwrap(), "a");
        let most = &response[..response.len() - 1];
        assert_eq!(completed(Protocol::Http1, "a", most).unwrap(), "");
    }

    #[test]
    fn streams_complete_in_any_order() {
        let bytes = frames(&[
            (HEADERS, END_HEADERS, 1, "?"),
            (DATA, 0, 1, "hel"),
            (DATA, END_STREAM, 5, BODY),
            (DATA, 0, 3, BODY),
            (DATA, END_STREAM, 1, "lo\n"),
        ]);
        assert_eq!(completed(Protocol::Http2Tls, "abc", &bytes).unwrap(), "ca");
    }

    #[test]
    fn a_response_that_is_not_from_the_server_is_an_error() {
        for response in ["502 Bad\r\n\r\nhello\n", "200 OK\r\n\r\nsorry\n"] {
            let response = format!("HTTP/1.1 {response}");
            assert!(completed(Protocol::Http1, "a", response.as_bytes()).is_err());
        }
        for bad in [
            (DATA, END_STREAM, 1, "sorry\n"),
            (DATA, END_STREAM, 3, BODY),
            (HEADERS, END_STREAM, 1, "?"),
            (RST_STREAM, 0, 1, "code"),
            (GOAWAY, 0, 0, "lastcode"),
        ] {
            let read = completed(Protocol::Http2Tls, "a", &frames(&[bad]));
            assert!(read.is_err(), "{bad:?}");
        }
    }
}
