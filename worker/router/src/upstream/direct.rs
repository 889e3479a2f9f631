//! Asks a task by HTTP/1.1 without anybody in between: the request's own future writes and reads.
//!
//! Most requests have no body, and so need neither a task for the connection nor channels to it. Where both sides
//! may send at once, hyper takes care of that.

use crate::outbox::Batched;
use crate::upstream::chunks::Part;
use crate::upstream::lease::Lost;
use crate::upstream::response::{Head, Rest};
use bytes::{Bytes, BytesMut};
use http::header::CONTENT_LENGTH;
use http::uri::PathAndQuery;
use http::{HeaderName, HeaderValue, Method, Response};
use http_body::Frame;
use std::error::Error;
use std::io;
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::io::poll_read_buf;

/// Bytes that are read at once: most answers fit. Twice as many after each read that was full, up to the second
/// number.
const READ: (usize, usize) = (8 << 10, 128 << 10);

/// A connection to a task that one request uses at a time.
#[derive(Debug)]
pub(crate) struct Direct {
    io: Batched,
    /// Room for the next read, and how much it needs.
    room: BytesMut,
    size: usize,
    /// What was read, and not used yet.
    received: Bytes,
    /// The head of the request, and how much of it was sent.
    head: Vec<u8>,
    sent: usize,
    /// It asks for a head only.
    asks_head: bool,
    rest: Rest,
    /// It cannot be used for another request.
    last: bool,
    /// A part of a body was passed on, and may not have left yet.
    passed_on: bool,
    /// Why the body breaks off, for the next poll.
    broken: Option<BodyError>,
}

/// Why a body breaks off.
type BodyError = Box<dyn Error + Send + Sync>;

impl Direct {
    pub(crate) fn new(io: Batched) -> Self {
        Self {
            io,
            room: BytesMut::new(),
            size: READ.0,
            received: Bytes::new(),
            head: Vec::new(),
            sent: 0,
            asks_head: false,
            rest: Rest::Length(0),
            last: false,
            passed_on: false,
            broken: None,
        }
    }

    /// Returns the connection, on which no request is open.
    pub(crate) fn into_io(self) -> Batched {
        self.io
    }

    /// Returns true if another request can be sent: the task has not closed the connection, and has said
    /// nothing that it was not asked. Without a system call, unless something has happened.
    pub(crate) fn is_ready(&self) -> bool {
        !self.last && self.received.is_empty() && self.io.is_quiet()
    }

    /// Begins a request without a body. `poll_answer` sends it.
    pub(crate) fn ask<T>(
        &mut self,
        method: &Method,
        target: &PathAndQuery,
        headers: impl FnOnce(&mut Lines<'_>) -> T,
    ) -> T {
        self.sent = 0;
        self.asks_head = method == Method::HEAD;
        self.head.clear();
        for part in [method.as_str(), " ", target.as_str(), " HTTP/1.1\r\n"] {
            self.head.extend_from_slice(part.as_bytes());
        }
        let written = headers(&mut Lines(&mut self.head));
        self.head.extend_from_slice(b"\r\n");
        written
    }

    /// Sends what is left of the request, and reads the head of its answer. Its state is here and not in a
    /// future: a request's future is moved several times, as a whole.
    pub(crate) fn poll_answer(&mut self, cx: &mut Context<'_>) -> Poll<Result<Response<()>, Lost>> {
        loop {
            if !self.received.is_empty() {
                let head = Head::take(&mut self.received, self.asks_head);
                if let Some(head) = head.map_err(Lost::malformed)? {
                    self.last |= head.last || self.sent < self.head.len();
                    self.rest = head.rest;
                    return Poll::Ready(Ok(head.response));
                }
                // It came in parts, which is rare.
                self.room = BytesMut::from(&*std::mem::take(&mut self.received));
            }
            // Reading comes first: a request that meets a closed connection stays unsent, so another task may get it.
            let Poll::Ready(read) = self.poll_read(cx) else {
                ready!(self.poll_send(cx))?;
                return Poll::Pending;
            };
            let error = match read {
                Ok(0) => io::ErrorKind::UnexpectedEof.into(),
                Ok(_) => continue,
                Err(error) => error,
            };
            return Poll::Ready(Err(self.lost(error)));
        }
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Lost>> {
        while let Some(left) = self.head.get(self.sent..).filter(|left| !left.is_empty()) {
            let error = match ready!(Pin::new(&mut self.io).poll_write(cx, left)) {
                Ok(0) => io::ErrorKind::WriteZero.into(),
                Ok(count) => {
                    self.sent += count;
                    continue;
                }
                Err(error) => error,
            };
            return Poll::Ready(Err(self.lost(error)));
        }
        Poll::Ready(Ok(()))
    }

    fn lost(&mut self, error: io::Error) -> Lost {
        Lost::broken(error, self.io.take_back() == self.sent)
    }

    /// What is left of the answer's body.
    pub(crate) fn rest(&self) -> &Rest {
        &self.rest
    }

    /// Receives more. Nothing must be left of what was received before.
    fn poll_read(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<usize>> {
        let io = Pin::new(&mut self.io);
        let count = if self.size == READ.0 {
            // The stack is in the processor's cache, and a connection that waits needs no room of its own.
            let mut stack = [MaybeUninit::uninit(); READ.0];
            let mut read = ReadBuf::uninit(&mut stack);
            ready!(io.poll_read(cx, &mut read))?;
            self.room.extend_from_slice(read.filled());
            read.filled().len()
        } else {
            self.room.reserve(self.size);
            ready!(poll_read_buf(io, cx, &mut self.room))?
        };
        self.size = match count >= self.size {
            true => READ.1.min(self.size * 2),
            false => READ.0,
        };
        self.received = self.room.split().freeze();
        Poll::Ready(Ok(count))
    }

    /// Reads the next part of a body. An error comes a poll later than the part before it: whoever sends the
    /// answer drops what it still has when it hears of one.
    pub(crate) fn poll_body(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        if let Some(error) = self.broken.take() {
            return Poll::Ready(Some(Err(error)));
        }
        let part = ready!(self.poll_part(cx));
        let passed_on = std::mem::replace(&mut self.passed_on, matches!(part, Some(Ok(_))));
        match part {
            Some(Err(error)) if passed_on => {
                self.broken = Some(error);
                cx.waker().wake_by_ref();
                Poll::Pending
            }
            part => Poll::Ready(part),
        }
    }

    fn poll_part(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, BodyError>>> {
        loop {
            if self.rest.has_ended() {
                return Poll::Ready(None);
            }
            match self.rest.take(&mut self.received) {
                Ok(Some(Part::Data(data))) => return Poll::Ready(Some(Ok(Frame::data(data)))),
                Ok(Some(Part::Trailers(all))) => {
                    return Poll::Ready(Some(Ok(Frame::trailers(all))));
                }
                Err(damaged) => return Poll::Ready(Some(Err(damaged.into()))),
                Ok(None) if self.rest.has_ended() => return Poll::Ready(None),
                Ok(None) => {}
            }
            match ready!(self.poll_read(cx)) {
                Ok(0) if matches!(self.rest, Rest::UntilClosed) => self.rest = Rest::Length(0),
                Ok(0) => {
                    let error = io::Error::from(io::ErrorKind::UnexpectedEof);
                    return Poll::Ready(Some(Err(error.into())));
                }
                Ok(_) => {}
                Err(error) => return Poll::Ready(Some(Err(error.into()))),
            }
        }
    }
}

/// The headers of a request that is being written.
#[derive(Debug)]
pub(crate) struct Lines<'a>(&'a mut Vec<u8>);

impl Lines<'_> {
    pub(crate) fn add(&mut self, name: &HeaderName, value: &HeaderValue) {
        self.0.extend_from_slice(name.as_str().as_bytes());
        self.0.extend_from_slice(b": ");
        match name == CONTENT_LENGTH {
            // There is no body, whatever a client says of its length.
            true => self.0.push(b'0'),
            false => self.0.extend_from_slice(value.as_bytes()),
        }
        self.0.extend_from_slice(b"\r\n");
    }
}

#[cfg(test)]
#[path = "direct_tests.rs"]
mod tests;
