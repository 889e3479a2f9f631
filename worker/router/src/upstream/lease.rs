//! Sends a request by a connection that it has for itself, or shares, and reads the answer.

use crate::upstream::connect::begin_http1;
use crate::upstream::direct::Direct;
use crate::upstream::response::{Malformed, Rest};
use crate::upstream::target::{Free, Target, Unreachable};
use crate::upstream::upload::Upload;
use bytes::Bytes;
use http::{Request, Response};
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use hyper::client::conn::{TrySendError, http1, http2};
use std::cell::Cell;
use std::error::Error;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use std::{fmt, io};

/// A connection to a task, for one request.
pub(crate) struct Lease {
    pub(crate) target: Rc<Target>,
    pub(crate) sender: Sender,
    /// Others had it before.
    pub(crate) reused: bool,
    /// The client that alone may use it.
    pub(crate) owner: Option<SocketAddr>,
}

/// An answer that hyper waits for.
type Driven =
    Pin<Box<dyn Future<Output = Result<Response<Incoming>, TrySendError<Request<Upload>>>>>>;

/// A request, in the form that its connection needs.
pub(crate) trait Question {
    /// Why it cannot be passed on.
    type Error;

    /// Writes it into a connection. Only for those without a body.
    fn write(&self, to: &mut Direct) -> Result<(), Self::Error>;

    /// Makes it for hyper to send. `http2`: the task speaks it.
    fn request(&self, http2: bool) -> Result<Request<Upload>, Self::Error>;
}

/// Sends requests by a connection.
pub(crate) enum Sender {
    /// One at a time, without a body.
    Direct(Box<Direct>),
    /// One at a time.
    Http1(http1::SendRequest<Upload>),
    /// Many at once.
    Http2(
        http2::SendRequest<Upload>,
        #[expect(dead_code, reason = "counts until it is dropped")] Stream,
    ),
}

/// Counts a stream of a shared connection until it is dropped.
#[derive(Debug)]
pub(crate) struct Stream(Rc<Cell<usize>>);

impl Stream {
    /// Opens one.
    pub(crate) fn open(streams: &Rc<Cell<usize>>) -> Self {
        streams.set(streams.get() + 1);
        Self(streams.clone())
    }
}

impl Drop for Stream {
    fn drop(&mut self) {
        self.0.set(self.0.get().saturating_sub(1));
    }
}

/// A request that was not answered.
#[derive(Debug)]
pub(crate) struct Lost {
    pub(crate) error: Box<dyn Error + Send + Sync>,
    /// Not a byte of it was sent.
    pub(crate) unsent: bool,
    /// The task does not speak HTTP.
    pub(crate) malformed: bool,
}

impl Lost {
    /// The connection has ended.
    pub(crate) fn broken(error: io::Error, unsent: bool) -> Self {
        Self { error: error.into(), unsent, malformed: false }
    }

    /// What came is no answer.
    pub(crate) fn malformed(error: Malformed) -> Self {
        Self { error: error.into(), unsent: false, malformed: true }
    }

    fn of(mut lost: TrySendError<Request<Upload>>) -> Self {
        // Drops the request, whose body goes back to its transfer.
        let unsent = lost.take_message().is_some();
        let error = lost.into_error();
        Self { unsent, malformed: error.is_parse(), error: error.into() }
    }
}

impl Lease {
    /// Makes the connection fit for bodies and upgrades.
    pub(crate) async fn prepare(mut self) -> Result<Self, Unreachable> {
        self.sender = match self.sender {
            Sender::Direct(connection) => {
                let driven = begin_http1(connection.into_io()).await;
                Sender::Http1(driven.map_err(|_| Unreachable)?)
            }
            driven @ (Sender::Http1(_) | Sender::Http2(..)) => driven,
        };
        Ok(self)
    }

    /// Begins to send a request.
    pub(crate) fn send<Q: Question>(mut self, question: &Q) -> Result<Box<Reply>, Q::Error> {
        let source = match &mut self.sender {
            Sender::Direct(connection) => {
                question.write(connection)?;
                Source::Direct
            }
            Sender::Http1(sender) => {
                Source::Awaited(Box::pin(sender.try_send_request(question.request(false)?)))
            }
            Sender::Http2(sender, _) => {
                Source::Awaited(Box::pin(sender.try_send_request(question.request(true)?)))
            }
        };
        let lease = Some(self);
        // Boxed, since it is moved many times on its way to the client.
        Ok(Box::new(Reply { source, lease }))
    }

    /// Leaves the connection to the next request. Only after the answer was read to its end.
    fn give_back(self) {
        let free = match self.sender {
            Sender::Direct(connection) if connection.is_ready() => Free::Direct(connection),
            Sender::Http1(sender) if !sender.is_closed() => Free::Driven(sender),
            Sender::Direct(_) | Sender::Http1(_) | Sender::Http2(..) => return,
        };
        self.target.keep(free, self.owner);
    }
}

/// A task's answer, with the connection that it comes by: first its head, then the body.
pub(crate) struct Reply {
    source: Source,
    lease: Option<Lease>,
}

enum Source {
    /// The connection itself knows how far the answer is.
    Direct,
    Awaited(Driven),
    Driven(Incoming),
}

impl fmt::Debug for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Reply").finish_non_exhaustive()
    }
}

impl Reply {
    /// Waits for the head. It comes once.
    pub(crate) fn poll_head(&mut self, cx: &mut Context<'_>) -> Poll<Result<Response<()>, Lost>> {
        if let Source::Awaited(answer) = &mut self.source {
            let response = ready!(answer.as_mut().poll(cx)).map_err(Lost::of)?;
            return Poll::Ready(Ok(response.map(|body| self.source = Source::Driven(body))));
        }
        match self.direct() {
            Some(connection) => connection.poll_answer(cx),
            None => Poll::Pending,
        }
    }

    fn direct(&mut self) -> Option<&mut Direct> {
        match &mut self.lease.as_mut()?.sender {
            Sender::Direct(connection) => Some(connection),
            Sender::Http1(_) | Sender::Http2(..) => None,
        }
    }

    fn rest(&self) -> Option<&Rest> {
        match &self.lease.as_ref()?.sender {
            Sender::Direct(connection) => Some(connection.rest()),
            Sender::Http1(_) | Sender::Http2(..) => None,
        }
    }

    /// Leaves the connection to the next request, after all was read.
    pub(crate) fn give_back(&mut self) {
        if let Some(lease) = self.lease.take() {
            lease.give_back();
        }
    }
}

impl Body for Reply {
    type Data = Bytes;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        if let Source::Driven(body) = &mut self.source {
            return Pin::new(body).poll_frame(cx).map_err(Into::into);
        }
        match self.direct() {
            Some(connection) => connection.poll_body(cx),
            None => Poll::Ready(None),
        }
    }

    fn is_end_stream(&self) -> bool {
        if let Source::Driven(body) = &self.source {
            return body.is_end_stream();
        }
        self.rest().is_none_or(Rest::has_ended)
    }

    fn size_hint(&self) -> SizeHint {
        if let Source::Driven(body) = &self.source {
            return body.size_hint();
        }
        self.rest().and_then(Rest::length).map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
