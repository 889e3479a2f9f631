//! Runs the streams of an HTTP/2 connection inside the connection's own tokio task.
//!
//! As separate tasks, they would queue behind all other connections at every step: sending the
//! upstream request, reading the response, and writing it to the client.

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use hyper::rt::Executor;
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};

/// A stream, or the connection itself.
type Part = Pin<Box<dyn Future<Output = ()>>>;

/// The executor of a connection. Holds the new streams that have not been polled yet.
#[derive(Clone, Default)]
pub(crate) struct Opened(Rc<RefCell<Vec<Part>>>);

impl<F: Future<Output = ()> + 'static> Executor<F> for Opened {
    fn execute(&self, stream: F) {
        self.0.borrow_mut().push(Box::pin(stream));
    }
}

/// A connection and its streams. Completes when the connection does.
pub(crate) struct WithStreams<C> {
    connection: Rc<RefCell<Pin<Box<C>>>>,
    ended: Rc<Cell<bool>>,
    opened: Opened,
    parts: FuturesUnordered<Part>,
}

impl<C: Future + 'static> WithStreams<C> {
    /// `opened` must be the connection's executor.
    pub(crate) fn new(connection: C, opened: Opened) -> Self {
        let connection = Rc::new(RefCell::new(Box::pin(connection)));
        let ended = Rc::new(Cell::new(false));
        let (driven, end) = (connection.clone(), ended.clone());
        let drive: Part = Box::pin(async move {
            poll_fn(|cx| driven.borrow_mut().as_mut().poll(cx).map(drop)).await;
            end.set(true);
        });
        Self { connection, ended, opened, parts: FuturesUnordered::from_iter([drive]) }
    }

    /// Calls a function on the connection.
    pub(crate) fn tell(&self, what: impl FnOnce(Pin<&mut C>)) {
        what(self.connection.borrow_mut().as_mut());
    }
}

impl<C> Future for WithStreams<C> {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            let opened = self.opened.0.take();
            self.parts.extend(opened);
            let polled = self.parts.poll_next_unpin(cx);
            if self.ended.get() {
                return Poll::Ready(());
            }
            if polled.is_pending() && self.opened.0.borrow().is_empty() {
                return Poll::Pending;
            }
        }
    }
}

impl<C> Drop for WithStreams<C> {
    fn drop(&mut self) {
        // Breaks a reference cycle: a stream holds the executor that holds the stream.
        drop(self.opened.0.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection that opens a stream, which opens another one, and completes after `polls`
    /// polls.
    fn connection(opened: &Opened, ran: &Rc<Cell<u32>>, polls: u32) -> impl Future + use<> {
        let (opened, ran, mut left) = (opened.clone(), ran.clone(), polls);
        poll_fn(move |_| {
            left -= 1;
            let (inner, ran) = (opened.clone(), ran.clone());
            opened.execute(async move {
                ran.set(ran.get() + 1);
                inner.execute(async move { ran.set(ran.get() + 1) });
            });
            if left == 0 { Poll::Ready(()) } else { Poll::Pending }
        })
    }

    #[test]
    fn streams_run_immediately_while_the_connection_is_open() {
        let (opened, ran) = (Opened::default(), Rc::default());
        let mut all = WithStreams::new(connection(&opened, &ran, 2), opened);
        let mut cx = Context::from_waker(std::task::Waker::noop());
        assert!(Pin::new(&mut all).poll(&mut cx).is_pending());
        assert_eq!(ran.get(), 2);
    }

    #[test]
    fn streams_are_dropped_with_the_connection() {
        let (opened, ran) = (Opened::default(), Rc::default());
        let mut all = WithStreams::new(connection(&opened, &ran, 1), opened);
        let mut cx = Context::from_waker(std::task::Waker::noop());
        assert!(Pin::new(&mut all).poll(&mut cx).is_ready());
        drop(all);
        assert_eq!((ran.get(), Rc::strong_count(&ran)), (0, 1));
    }
}
