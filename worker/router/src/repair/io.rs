//! Puts the repair between a connection and its reader.

use bytes::{Buf, Bytes, BytesMut};
use std::io;
use std::io::IoSlice;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Follows the messages of a connection.
pub(crate) trait Messages {
    /// Consumes the bytes that need no repair, and returns their number. It stops before headers
    /// that are incomplete or irregular.
    fn pass(&mut self, bytes: &[u8]) -> usize;

    /// Replaces the bytes at which `pass` stopped. Returns how many it consumed and their
    /// replacement; `None` if it needs more.
    fn repair(&mut self, bytes: &[u8]) -> Option<(usize, Vec<u8>)>;
}

/// Number of bytes after which incomplete headers are examined again, although they have not ended.
/// Doing so after every read would let a peer that sends single bytes cause quadratic work.
const RECHECK: usize = 4 << 10;

/// A connection whose incoming messages are repaired. Regular ones are not copied.
#[derive(Debug)]
pub(crate) struct Repaired<I, M> {
    io: I,
    messages: M,
    /// Bytes for the reader.
    ready: Bytes,
    /// Bytes that were received after those.
    held: BytesMut,
    /// How many of the held bytes were found to be incomplete headers.
    incomplete: usize,
}

impl<I, M: Messages> Repaired<I, M> {
    pub(crate) fn new(io: I, messages: M) -> Self {
        Self { io, messages, ready: Bytes::new(), held: BytesMut::new(), incomplete: 0 }
    }

    /// Works off some of the held bytes. Returns false if that needs more of them.
    fn release(&mut self) -> bool {
        if self.held.is_empty() {
            return false;
        }
        self.incomplete = 0;
        let passed = self.messages.pass(&self.held);
        if passed > 0 {
            self.ready = self.held.split_to(passed).freeze();
        } else if let Some((consumed, replacement)) = self.messages.repair(&self.held) {
            self.held.advance(consumed);
            self.ready = replacement.into();
        } else {
            self.incomplete = self.held.len();
        }
        self.incomplete == 0
    }

    /// Holds more bytes, and notes whether they leave the headers incomplete.
    fn hold(&mut self, bytes: &[u8]) {
        let before = self.held.len();
        self.held.extend_from_slice(bytes);
        let new = self.held.get(before.saturating_sub(2)..).unwrap_or_default();
        let ends = new.windows(2).any(|pair| matches!(pair, b"\n\n" | b"\n\r"))
            || before / RECHECK != self.held.len() / RECHECK;
        self.incomplete = if before == 0 || ends { 0 } else { self.held.len() };
    }
}

impl<I: AsyncRead + Unpin, M: Messages + Unpin> AsyncRead for Repaired<I, M> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        loop {
            if !this.ready.is_empty() {
                let part = this.ready.len().min(buf.remaining());
                buf.put_slice(&this.ready.split_to(part));
                return Poll::Ready(Ok(()));
            }
            if this.incomplete == 0 && this.release() {
                continue;
            }
            let before = buf.filled().len();
            ready!(Pin::new(&mut this.io).poll_read(cx, buf))?;
            let new = buf.filled().get(before..).unwrap_or_default();
            let passed = if this.held.is_empty() { this.messages.pass(new) } else { 0 };
            if passed == new.len() {
                return Poll::Ready(Ok(()));
            }
            this.hold(new.get(passed..).unwrap_or_default());
            buf.set_filled(before + passed);
            if passed > 0 {
                return Poll::Ready(Ok(()));
            }
        }
    }
}

impl<I: AsyncWrite + Unpin, M: Unpin> AsyncWrite for Repaired<I, M> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, bufs)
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
