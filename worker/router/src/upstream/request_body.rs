//! Streams a request body to its task without buffering it.

use crate::proxy::Timers;
use bytes::Bytes;
use http_body::{Body, Frame, SizeHint};
use hyper::body::Incoming;
use std::cell::{Cell, RefCell};
use std::error::Error;
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// How long an unwanted request body is read and discarded (lingering close, as in nginx). A client
/// that is disconnected while sending would never read its response.
const LINGER: Duration = Duration::from_secs(30);

/// Request bodies that are no longer needed, but that their clients are still sending.
#[derive(Debug, Default)]
pub(crate) struct LingeringBodies(RefCell<Vec<Incoming>>);

impl LingeringBodies {
    /// Reads and discards them in the background.
    pub(crate) fn drain(&self, timers: &Timers) {
        for mut body in self.0.take() {
            let timers = timers.clone();
            tokio::task::spawn_local(async move {
                let end = poll_fn(|cx| {
                    while let Poll::Ready(frame) = Pin::new(&mut body).poll_frame(cx) {
                        if !matches!(frame, Some(Ok(_))) {
                            return Poll::Ready(());
                        }
                    }
                    Poll::Pending
                });
                // Give up after the timeout, whether or not the body is complete.
                let _ended = timers.timeout(LINGER, end).await;
            });
        }
    }
}

/// The side that is stalling a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Side {
    Client,
    Task,
}

/// The progress of a request body, shared across attempts.
#[derive(Debug)]
pub(crate) struct Transfer {
    /// The body, while no connection is reading it.
    rest: RefCell<Option<Incoming>>,
    /// True once any of it has been read.
    started: Cell<bool>,
    ended: Cell<bool>,
    /// True if the last poll found no data from the client.
    awaiting_client: Cell<bool>,
    /// When it last made progress, in milliseconds of the thread's clock.
    last_progress: Cell<u64>,
    /// Remaining bytes before the size limit is exceeded.
    allowed: Cell<u64>,
    too_large: Cell<bool>,
    /// True while the task has not agreed to take it. Reading it would send the client `100 Continue`.
    held: Cell<bool>,
    /// The connection that waits for that.
    reader: RefCell<Option<Waker>>,
    timers: Timers,
    lingering: Option<Rc<LingeringBodies>>,
}

impl Transfer {
    /// Wraps a request body; `None` if it is empty. An unread remainder is passed to `lingering`.
    pub(crate) fn new(
        body: Incoming,
        timers: &Timers,
        lingering: Option<&Rc<LingeringBodies>>,
    ) -> Option<Rc<Self>> {
        (!body.is_end_stream()).then(|| {
            Rc::new(Self {
                rest: RefCell::new(Some(body)),
                started: Cell::new(false),
                ended: Cell::new(false),
                awaiting_client: Cell::new(false),
                last_progress: Cell::new(timers.now()),
                allowed: Cell::new(u64::MAX),
                too_large: Cell::new(false),
                held: Cell::new(false),
                reader: RefCell::default(),
                timers: timers.clone(),
                lingering: lingering.cloned(),
            })
        })
    }

    /// Returns the size, if the client declared it.
    pub(crate) fn size(&self) -> Option<u64> {
        let rest = self.rest.borrow();
        rest.as_ref().and_then(|body| body.size_hint().exact())
    }

    /// Sets the size limit, and returns false if the declared size exceeds it. A body of unknown
    /// size fails when it reaches the limit.
    pub(crate) fn limit(&self, bytes: u64) -> bool {
        self.allowed.set(bytes);
        self.size().is_none_or(|size| size <= bytes)
    }

    /// Keeps the body from being read until [`Transfer::release`].
    pub(crate) fn hold(&self) {
        self.held.set(true);
    }

    pub(crate) fn is_held(&self) -> bool {
        self.held.get()
    }

    /// Lets the body be read. Returns true if it was held.
    pub(crate) fn release(&self) -> bool {
        self.reader.take().into_iter().for_each(Waker::wake);
        self.held.replace(false)
    }

    /// Returns true if the body exceeded the size limit.
    pub(crate) fn is_too_large(&self) -> bool {
        self.too_large.get()
    }

    /// Returns true once any of it has been read.
    pub(crate) fn has_started(&self) -> bool {
        self.started.get()
    }

    /// Returns true if nothing has been read, so that the body can be sent to another task.
    pub(crate) fn is_untouched(&self) -> bool {
        !self.started.get() && self.rest.borrow().is_some()
    }

    /// Returns the side that is stalling, and for how long.
    pub(crate) fn stalled_side(&self) -> (Side, Duration) {
        let client = self.awaiting_client.get() && !self.ended.get();
        let side = if client { Side::Client } else { Side::Task };
        (side, self.idle_time())
    }

    /// Returns the time since the last progress.
    pub(crate) fn idle_time(&self) -> Duration {
        Duration::from_millis(self.timers.now().saturating_sub(self.last_progress.get()))
    }

    fn read(&self, frame: &Frame<Bytes>) -> Result<(), TooLarge> {
        self.started.set(true);
        self.last_progress.set(self.timers.now());
        let bytes = frame.data_ref().map_or(0, |data| data.len() as u64);
        match self.allowed.get().checked_sub(bytes) {
            Some(left) => {
                self.allowed.set(left);
                Ok(())
            }
            None => {
                self.too_large.set(true);
                Err(TooLarge)
            }
        }
    }

    fn end(&self) {
        self.ended.set(true);
        self.last_progress.set(self.timers.now());
    }
}

impl Drop for Transfer {
    fn drop(&mut self) {
        if let (Some(rest), Some(lingering)) = (self.rest.take(), &self.lingering) {
            lingering.0.borrow_mut().push(rest);
        }
    }
}

/// The body exceeded the size limit.
#[derive(Debug, thiserror::Error)]
#[error("the request body exceeds the size limit")]
struct TooLarge;

/// A request body as an upstream connection reads it.
#[derive(Debug, Default)]
pub(crate) struct Upload {
    body: Option<Incoming>,
    transfer: Option<Rc<Transfer>>,
}

impl Upload {
    /// Takes the body out of a transfer.
    pub(crate) fn of(transfer: Option<&Rc<Transfer>>) -> Self {
        Self {
            body: transfer.and_then(|transfer| transfer.rest.take()),
            transfer: transfer.cloned(),
        }
    }
}

impl Body for Upload {
    type Data = Bytes;
    type Error = Box<dyn Error + Send + Sync>;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let this = &mut *self;
        let (Some(body), Some(transfer)) = (&mut this.body, &this.transfer) else {
            return Poll::Ready(None);
        };
        if transfer.is_held() {
            transfer.reader.replace(Some(cx.waker().clone()));
            return Poll::Pending;
        }
        let polled = Pin::new(&mut *body).poll_frame(cx);
        transfer.awaiting_client.set(polled.is_pending());
        match polled {
            Poll::Pending => Poll::Pending,
            Poll::Ready(Some(Ok(frame))) => {
                let read = transfer.read(&frame);
                Poll::Ready(Some(read.map(|()| frame).map_err(Into::into)))
            }
            Poll::Ready(Some(Err(error))) => {
                // The client aborted, so there is nothing left to read.
                this.body = None;
                Poll::Ready(Some(Err(error.into())))
            }
            Poll::Ready(None) => {
                transfer.end();
                this.body = None;
                Poll::Ready(None)
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map(Body::size_hint).unwrap_or_else(|| SizeHint::with_exact(0))
    }
}

impl Drop for Upload {
    fn drop(&mut self) {
        if let (Some(body), Some(transfer)) = (self.body.take(), &self.transfer) {
            if body.is_end_stream() {
                transfer.end();
            } else {
                transfer.rest.replace(Some(body));
            }
        }
    }
}
