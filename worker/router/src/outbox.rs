//! Sends the small writes of a busy thread's connections in batches.
//!
//! The kernel's code for sending pushes the router's out of the processor's caches, and the other way round. So a
//! busy thread first works on the connections that are ready, and then sends for all of them. Nothing waits for a timer,
//! or for work that has not arrived yet. A thread with little to do would save nothing, and sends at once.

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

/// Most bytes that a connection keeps back: a head with a short body. More are not worth the copy.
const SMALL: usize = 4 << 10;
/// Most connections of a batch. The first one waits for the work on all others.
const BATCH: usize = 64;
/// Writes between two waits for the kernel from which on a thread is busy.
const BUSY: usize = 6;

/// Only one thread uses it. It has a lock because hyper wants connections that can be sent to others.
type Shared<T> = Arc<Mutex<T>>;

/// The connections of a thread that have something to send.
#[derive(Clone, Debug, Default)]
pub(crate) struct Outbox(Shared<Batch>);

#[derive(Debug, Default)]
struct Batch {
    sockets: Vec<Shared<Socket>>,
    /// Writes since the thread has waited for the kernel, and in the round before.
    writes: usize,
    writes_before: usize,
}

impl Outbox {
    /// Lets a connection write through it.
    pub(crate) fn attach(&self, stream: TcpStream) -> Batched {
        let socket =
            Socket { stream, unsent: Vec::new(), backlog: None, writer: None, broken: None };
        Batched { socket: Arc::new(Mutex::new(socket)), outbox: self.clone() }
    }

    /// Takes note that the thread has done all it can, and waits for the kernel.
    pub(crate) fn end_round(&self) {
        let mut batch = self.0.lock();
        batch.writes_before = std::mem::take(&mut batch.writes);
    }

    fn add(&self, socket: &Shared<Socket>) {
        let mut batch = self.0.lock();
        batch.writes = batch.writes.saturating_add(1);
        if batch.writes.max(batch.writes_before) < BUSY {
            return send(socket);
        }
        batch.sockets.push(Arc::clone(socket));
        if batch.sockets.len() >= BATCH {
            batch.send();
        } else if batch.sockets.len() == 1 {
            let batch = Arc::clone(&self.0);
            // Its turn comes after the tasks that are ready now.
            tokio::spawn(async move { batch.lock().send() });
        }
    }
}

impl Batch {
    fn send(&mut self) {
        self.sockets.drain(..).for_each(|socket| send(&socket));
    }
}

/// Sends what a connection has kept back, now or when the kernel has room for it.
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
    /// While there are any, it is in the outbox, has a backlog, or is broken.
    unsent: Vec<u8>,
    /// Sends what the kernel had no room for.
    backlog: Option<AbortOnDropHandle<()>>,
    /// Waits until all is sent.
    writer: Option<Waker>,
    broken: Option<io::ErrorKind>,
}

impl Socket {
    /// Sends as much as the kernel takes now. Nobody is told when it takes more.
    fn try_send(&mut self) -> Poll<()> {
        while !self.unsent.is_empty() && self.broken.is_none() {
            match self.stream.try_write(&self.unsent) {
                Ok(count) => drop(self.unsent.drain(..count)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Poll::Pending,
                Err(error) => self.break_off(&error),
            }
        }
        self.backlog = None;
        if let Some(writer) = self.writer.take() {
            writer.wake();
        }
        Poll::Ready(())
    }

    fn break_off(&mut self, error: &io::Error) {
        self.broken = Some(error.kind());
        // The writer may only wait for an answer by now. This fails if the connection has ended anyway.
        let _ = SockRef::from(&self.stream).shutdown(Shutdown::Both);
    }

    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        while self.try_send().is_pending() {
            if let Err(error) = ready!(self.stream.poll_write_ready(cx)) {
                self.break_off(&error);
            }
        }
        Poll::Ready(())
    }

    /// Lets the writer wait until nothing is kept back.
    fn poll_empty(&mut self, cx: &Context<'_>) -> Poll<io::Result<()>> {
        if self.try_send().is_pending() {
            self.writer = Some(cx.waker().clone());
            return Poll::Pending;
        }
        Poll::Ready(self.broken.map_or(Ok(()), |kind| Err(kind.into())))
    }
}

/// A connection that writes through an outbox. What it has taken leaves without a flush, as from the kernel's buffer.
#[derive(Debug)]
pub(crate) struct Batched {
    socket: Shared<Socket>,
    outbox: Outbox,
}

impl Batched {
    /// Returns true if the other side has neither sent something nor closed the connection; otherwise a byte may be
    /// lost. Without a system call, unless something has happened.
    pub(crate) fn is_quiet(&self) -> bool {
        let read = self.socket.lock().stream.try_read(&mut [0]);
        read.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock)
    }

    /// Forgets the bytes that have not left yet, and returns their number.
    pub(crate) fn take_back(&mut self) -> usize {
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
        if socket.unsent.len() + length > SMALL || socket.broken.is_some() {
            ready!(socket.poll_empty(cx))?;
            return Pin::new(&mut socket.stream).poll_write_vectored(cx, bufs);
        }
        let first = socket.unsent.is_empty();
        for buf in bufs {
            socket.unsent.extend_from_slice(buf);
        }
        drop(socket);
        if first {
            self.outbox.add(&self.socket);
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
        // Who wants to be sure shuts down first. A peer that takes nothing must not keep the descriptor.
        let _sent = socket.try_send();
        socket.unsent.clear();
        socket.backlog = None;
    }
}

#[cfg(test)]
#[path = "outbox_tests.rs"]
mod tests;
