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
type LocalFuture = Pin<Box<dyn Future<Output = ()>>>;

/// The executor of a connection. Holds the new streams that have not been polled yet.
#[derive(Clone, Default)]
pub(crate) struct StreamExecutor(Rc<RefCell<Vec<LocalFuture>>>);

impl<F: Future<Output = ()> + 'static> Executor<F> for StreamExecutor {
    fn execute(&self, stream: F) {
        self.0.borrow_mut().push(Box::pin(stream));
    }
}

/// A connection and its streams. Completes when the connection does.
pub(crate) struct WithStreams<C> {
    connection: Rc<RefCell<Pin<Box<C>>>>,
    ended: Rc<Cell<bool>>,
    executor: StreamExecutor,
    futures: FuturesUnordered<LocalFuture>,
}

impl<C: Future + 'static> WithStreams<C> {
    /// `executor` must be the connection's executor.
    pub(crate) fn new(connection: C, executor: StreamExecutor) -> Self {
        let connection = Rc::new(RefCell::new(Box::pin(connection)));
        let ended = Rc::new(Cell::new(false));
        let (driven, end) = (connection.clone(), ended.clone());
        let drive: LocalFuture = Box::pin(async move {
            poll_fn(|cx| driven.borrow_mut().as_mut().poll(cx).map(drop)).await;
            end.set(true);
        });
        Self { connection, ended, executor, futures: FuturesUnordered::from_iter([drive]) }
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
            let executor = self.executor.0.take();
            self.futures.extend(executor);
            let polled = self.futures.poll_next_unpin(cx);
            if self.ended.get() {
                return Poll::Ready(());
            }
            if polled.is_pending() && self.executor.0.borrow().is_empty() {
                return Poll::Pending;
            }
        }
    }
}

impl<C> Drop for WithStreams<C> {
    fn drop(&mut self) {
        // Breaks a reference cycle: a stream holds the executor that holds the stream.
        drop(self.executor.0.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A connection that opens a stream, which opens another one, and completes after `polls`
    /// polls.
    fn connection(
        executor: &StreamExecutor,
        ran: &Rc<Cell<u32>>,
        polls: u32,
    ) -> impl Future + use<> {
        let (executor, ran, mut left) = (executor.clone(), ran.clone(), polls);
        poll_fn(move |_| {
            left -= 1;
            let (inner, ran) = (executor.clone(), ran.clone());
            executor.execute(async move {
                ran.set(ran.get() + 1);
                inner.execute(async move { ran.set(ran.get() + 1) });
            });
            if left == 0 { Poll::Ready(()) } else { Poll::Pending }
        })
    }

    #[test]
    fn streams_run_immediately_while_the_connection_is_open() {
        let (executor, ran) = (StreamExecutor::default(), Rc::default());
        let mut all = WithStreams::new(connection(&executor, &ran, 2), executor);
        let mut cx = Context::from_waker(std::task::Waker::noop());
        assert!(Pin::new(&mut all).poll(&mut cx).is_pending());
        assert_eq!(ran.get(), 2);
    }

    #[test]
    fn streams_are_dropped_with_the_connection() {
        let (executor, ran) = (StreamExecutor::default(), Rc::default());
        let mut all = WithStreams::new(connection(&executor, &ran, 1), executor);
        let mut cx = Context::from_waker(std::task::Waker::noop());
        assert!(Pin::new(&mut all).poll(&mut cx).is_ready());
        drop(all);
        assert_eq!((ran.get(), Rc::strong_count(&ran)), (0, 1));
    }
}
