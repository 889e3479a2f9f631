//! Counts the bytes on a client connection, and detects HTTP/2 by its preface.

use bytes::{Bytes, BytesMut};
use std::io;
use std::io::IoSlice;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// The HTTP/2 client connection preface (RFC 9113, 3.4).
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// Size of the first read, in bytes: most requests fit.
const FIRST_READ: usize = 2048;

/// The byte counters of a connection. Only one thread writes them; they are atomic because hyper
/// requires connections to be `Send`.
#[derive(Debug, Default)]
pub(crate) struct Traffic {
    read: AtomicU64,
    written: AtomicU64,
    blocked: AtomicBool,
}

impl Traffic {
    /// Returns the bytes read from the client.
    pub(crate) fn read(&self) -> u64 {
        self.read.load(Relaxed)
    }

    /// Returns the bytes written to the client.
    pub(crate) fn written(&self) -> u64 {
        self.written.load(Relaxed)
    }

    /// Returns true if the last write blocked.
    pub(crate) fn blocked(&self) -> bool {
        self.blocked.load(Relaxed)
    }

    fn add(counter: &AtomicU64, bytes: usize) {
        // Only this thread writes: no need for an atomic addition.
        counter.store(counter.load(Relaxed) + bytes as u64, Relaxed);
    }

    fn wrote(&self, polled: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        self.blocked.store(polled.is_pending(), Relaxed);
        if let Poll::Ready(Ok(bytes)) = &polled {
            Self::add(&self.written, *bytes);
        }
        polled
    }
}

/// A client connection that counts its traffic.
#[derive(Debug)]
pub(crate) struct MeteredIo<I> {
    io: I,
    /// Bytes that were read to detect the protocol.
    first: Bytes,
    traffic: Arc<Traffic>,
}

impl<I> MeteredIo<I> {
    pub(crate) fn new(io: I) -> Self {
        Self { io, first: Bytes::new(), traffic: Arc::default() }
    }

    pub(crate) fn traffic(&self) -> Arc<Traffic> {
        self.traffic.clone()
    }
}

impl<I: AsyncRead + Unpin> MeteredIo<I> {
    /// Returns true if the client starts with HTTP/2 without negotiation (prior knowledge).
    pub(crate) async fn starts_with_http2(&mut self) -> io::Result<bool> {
        let mut seen = BytesMut::with_capacity(FIRST_READ);
        while seen.len() < PREFACE.len() && PREFACE.starts_with(&seen) {
            if self.io.read_buf(&mut seen).await? == 0 {
                break;
            }
        }
        let http2 = seen.starts_with(PREFACE);
        self.first = seen.freeze();
        Ok(http2)
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for MeteredIo<I> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.first.is_empty() {
            let part = self.first.len().min(buf.remaining());
            buf.put_slice(&self.first.split_to(part));
            Traffic::add(&self.traffic.read, part);
            return Poll::Ready(Ok(()));
        }
        let before = buf.remaining();
        ready!(Pin::new(&mut self.io).poll_read(cx, buf))?;
        Traffic::add(&self.traffic.read, before - buf.remaining());
        Poll::Ready(Ok(()))
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for MeteredIo<I> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write(cx, buf);
        self.traffic.wrote(polled)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let polled = Pin::new(&mut self.io).poll_write_vectored(cx, bufs);
        self.traffic.wrote(polled)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn recognized(sent: &'static [u8]) -> (bool, Vec<u8>) {
        let mut wire = MeteredIo::new(sent);
        let http2 = wire.starts_with_http2().await.unwrap();
        let mut read = Vec::new();
        wire.read_to_end(&mut read).await.unwrap();
        (http2, read)
    }

    #[tokio::test]
    async fn http2_is_recognized_and_no_byte_is_lost() {
        let http2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\nframes";
        assert_eq!(recognized(http2).await, (true, http2.to_vec()));
        for other in [&b"PRI * HTTP/1.1\r\n\r\n"[..], b"P", b"", b"GET / HTTP/1.1\r\n"] {
            assert_eq!(recognized(other).await, (false, other.to_vec()));
        }
    }
}
