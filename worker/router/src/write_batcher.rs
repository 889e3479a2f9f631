//! Batches the small writes of a busy thread's connections.
//!
//! The kernel's send path and the router's code evict each other from the CPU caches. A busy thread
//! therefore first processes all ready connections and then sends for all of them. No write waits
//! for a timer or for work that has not arrived yet. A lightly loaded thread would gain nothing, so
//! it sends immediately.

use parking_lot::Mutex;
use socket2::SockRef;
use std::future::poll_fn;
use std::io;
use std::io::IoSlice;
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_util::task::AbortOnDropHandle;

/// Maximum number of bytes that a connection buffers: headers and a short body. Larger writes are
/// not worth copying.
const BUFFER_MAX: usize = 4 << 10;
/// Maximum number of connections per batch. The first one waits while all the others are processed.
const BATCH_MAX: usize = 64;
/// A thread counts as busy from this many writes per event loop iteration.
const BUSY_WRITES: usize = 6;

/// Only one thread uses it. The lock is needed because hyper requires connections to be `Send`.
type Shared<T> = Arc<Mutex<T>>;

/// The connections of a thread that have buffered writes.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteBatcher(Shared<Batch>);

#[derive(Debug, Default)]
struct Batch {
    sockets: Vec<Shared<Socket>>,
    /// Number of writes in the current event loop iteration, and in the previous one.
    writes: usize,
    writes_before: usize,
}

impl WriteBatcher {
    /// Wraps a connection so that its writes are batched.
    pub(crate) fn attach(&self, stream: TcpStream) -> Batched {
        let socket =
            Socket { stream, unsent: Vec::new(), backlog: None, writer: None, broken: None };
        Batched { socket: Arc::new(Mutex::new(socket)), batcher: self.clone() }
    }

    /// Called when the thread runs out of work and parks.
    pub(crate) fn end_round(&self) {
        let mut batch = self.0.lock();
        batch.writes_before = std::mem::take(&mut batch.writes);
    }

    fn add(&self, socket: &Shared<Socket>) {
        let mut batch = self.0.lock();
        batch.writes = batch.writes.saturating_add(1);
        if batch.writes.max(batch.writes_before) < BUSY_WRITES {
            return send(socket);
        }
        batch.sockets.push(Arc::clone(socket));
        if batch.sockets.len() >= BATCH_MAX {
            batch.send();
        } else if batch.sockets.len() == 1 {
            let batch = Arc::clone(&self.0);
            // This task runs after all tasks that are currently ready.
            tokio::spawn(async move { batch.lock().send() });
        }
    }
}

impl Batch {
    fn send(&mut self) {
        self.sockets.drain(..).for_each(|socket| send(&socket));
    }
}

/// Sends a connection's buffered bytes, now or once the socket is writable.
fn send(shared: &Shared<Socket>) {
    let mut socket = shared.lock();
    if socket.try_send().is_pending() {
        let shared = Arc::clone(shared);
        let backlog = tokio::spawn(poll_fn(move |cx| shared.lock().poll_send(cx)));
        socket.backlog = Some(AbortOnDropHandle::new(backlog));
    }
}

#[derive(Debug)]
struct Socket {
    stream: TcpStream,
    /// While this is not empty, the socket is in a batch, has a backlog task, or has failed.
    unsent: Vec<u8>,
    /// Task that sends the bytes that did not fit into the socket buffer.
    backlog: Option<AbortOnDropHandle<()>>,
    /// Woken once everything is sent.
    writer: Option<Waker>,
    broken: Option<io::ErrorKind>,
}

impl Socket {
    /// Sends as much as the socket accepts now. Does not register a waker for the rest.
    fn try_send(&mut self) -> Poll<()> {
        while !self.unsent.is_empty() && self.broken.is_none() {
            match self.stream.try_write(&self.unsent) {
                Ok(count) => drop(self.unsent.drain(..count)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Poll::Pending,
                Err(error) => self.fail(&error),
            }
        }
        self.backlog = None;
        if let Some(writer) = self.writer.take() {
            writer.wake();
        }
        Poll::Ready(())
    }

    fn fail(&mut self, error: &io::Error) {
        self.broken = Some(error.kind());
        // The writer may now be waiting only for a response, so wake it through the read side. This
        // fails if the connection is already closed.
        let _ = SockRef::from(&self.stream).shutdown(Shutdown::Both);
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while self.try_send().is_pending() {
            if let Err(error) = ready!(self.stream.poll_write_ready(cx)) {
                self.fail(&error);
            }
        }
        Poll::Ready(())
    }

    /// Waits until the buffer is empty.
    fn poll_empty(&mut self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        if self.try_send().is_pending() {
            self.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(self.broken.map_or(Ok(()), |kind| Err(kind.into())))
    }
}

/// A connection with batched writes. Accepted bytes are sent without a flush, just like those in
/// the kernel's buffer.
#[derive(Debug)]
pub(crate) struct Batched {
    socket: Shared<Socket>,
    batcher: WriteBatcher,
}

impl Batched {
    /// Returns true if the peer has neither sent data nor closed the connection. Otherwise a byte
    /// may be consumed. Makes no system call unless the socket is readable.
    pub(crate) fn is_quiet(&self) -> bool {
        let read = self.socket.lock().stream.try_read(&mut [0]);
        read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Discards the unsent bytes and returns their number.
    pub(crate) fn discard_unsent(&mut self) -> usize {
        std::mem::take(&mut self.socket.lock().unsent).len()
    }
}

impl AsyncRead for Batched {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket.lock().stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Batched {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let length: usize = bufs.iter().map(|buf| buf.len()).sum();
        let mut socket = self.socket.lock();
        if socket.unsent.len() + length > BUFFER_MAX || socket.broken.is_some() {
            ready!(socket.poll_empty(cx))?;
            return Pin::new(&mut socket.stream).poll_write_vectored(cx, bufs);
        }
        let first = socket.unsent.is_empty();
        for buf in bufs {
            socket.unsent.extend_from_slice(buf);
        }
        drop(socket);
        if first {
            self.batcher.add(&self.socket);
        }
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut socket = self.socket.lock();
        ready!(socket.poll_empty(cx))?;
        Pin::new(&mut socket.stream).poll_shutdown(cx)
    }
}

impl Drop for Batched {
    fn drop(&mut self) {
        let mut socket = self.socket.lock();
        // Callers that need delivery shut down first. A peer that stops reading must not keep the
        // file descriptor open.
        let _sent = socket.try_send();
        socket.unsent.clear();
        socket.backlog = None;
    }
}

#[cfg(test)]
#[path = "write_batcher_tests.rs"]
mod tests;
